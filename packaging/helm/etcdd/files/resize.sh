#!/bin/sh
# resize.sh MEMBERS SECONDS: makes the member list fit, before Helm applies a revision.
# LIVE_MEMBERS is the list of the running revision, or unset if that has none.
# A failure stops Helm, which may be about to repair the cluster. So this fails only if the revision
# may take a member's pod or peer URL away.
live=${LIVE_MEMBERS:-}
[ -n "$live" ] || etcdctl member list || exit 0 # a first installation
case $1 in
  # This only completes or reverts an interrupted resize.
  "$live") etcddutl resize --members="$1" --timeout=10s ;;
  "$live",*) etcddutl resize --members="$1" --timeout="$2s" ;;
  *)
    etcddutl resize --members="$1" --timeout="$2s" && exit
    echo "Helm changes nothing. First repair the cluster, or change its TLS, at the live" \
      "replicaCount. If the release is pending-rollback, roll back to the running revision."
    exit 1
    ;;
esac
exit 0
