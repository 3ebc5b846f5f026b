#!/bin/sh
# resize.sh MEMBERS SECONDS: adds and removes the release's members, before Helm applies a revision.
# LIVE_MEMBERS is the list of the running revision, or unset if that has none.
# POD_DOMAIN follows a pod's name in DNS. Members at other addresses, such as a standby, stay.
# A failure stops Helm, which may be about to repair the cluster. So this fails only if the revision
# may take a member's pod or peer URL away.
members=$1
live=${LIVE_MEMBERS:-}

list() { etcdctl member list --dial-timeout=10s --command-timeout=10s; }

# resize SECONDS
resize() {
  end=$(($(date +%s) + $1))
  until listed=$(list); do
    [ "$(date +%s)" -lt $end ] || return 1
    sleep 1
  done
  # The columns are ID, status, name and peer URLs. A member that never started has no name.
  outside=$(echo "$listed" | awk -F ', ' -v own=".$POD_DOMAIN:" '!index($4, own) {
    for (n = split($4, urls, ","); n; n--) printf ",%s=%s", ($3 == "" ? $1 : $3), urls[n] }')
  etcddutl resize --members="$members$outside" --timeout="$1s"
}

[ -n "$live" ] || list || exit 0 # a first installation
case $members in
  # This only completes or reverts an interrupted resize, so it gives up early on a cluster that is
  # down. But DNS may return the old address of a repaired pod for 30 seconds.
  "$live") resize $(($2 < 45 ? $2 : 45)) ;;
  "$live",*) resize "$2" ;;
  *)
    resize "$2" && exit
    echo "Helm changes nothing. First repair the cluster, or change its TLS, at the live" \
      "replicaCount. If the release is pending-rollback, roll back to the running revision."
    exit 1
    ;;
esac
exit 0
