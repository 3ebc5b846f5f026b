#!/usr/bin/env bash
# Runs a cluster of three etcdd processes on the loopback interface until Ctrl-C:
#
#   local_cluster.sh PROGRAM DIRECTORY
#
# Data and logs are kept in DIRECTORY and used again by the next start. A member that ends, as by
# kill -9, is left so: the script tells why, and how to bring it back. One whose data is gone comes
# back once it was replaced in the cluster (docs/membership.md). Exit codes: 0 after Ctrl-C or
# SIGTERM, 1 when a member does not come up or all have ended.
# ETCDD_CLIENT_PORTS, ETCDD_PEER_PORTS: three numbers each.
set -euo pipefail

program=$(realpath "$1")
mkdir -p "$2"
directory=$(realpath "$2")
read -ra client_ports <<<"${ETCDD_CLIENT_PORTS:-2379 22379 32379}"
read -ra peer_ports <<<"${ETCDD_PEER_PORTS:-2380 22380 32380}"
readonly READY='ready to serve client requests'
readonly START_SECONDS=60

initial_cluster=
for i in 0 1 2; do
  initial_cluster+=${initial_cluster:+,}etcdd$((i + 1))=http://127.0.0.1:${peer_ports[i]}
done

# has_data I: whether member I was ever started.
has_data() {
  compgen -G "$directory/etcdd$(($1 + 1))/member/wal/*.wal" >/dev/null
}

# start I: begins member I; its log begins anew. In a session of its own: Ctrl-C reaches this script
# alone, which then stops each member once.
start() {
  local name=etcdd$(($1 + 1)) client=http://127.0.0.1:${client_ports[$1]}
  local peer=http://127.0.0.1:${peer_ports[$1]}
  : >"$directory/$name.log"
  setsid "$program" --name "$name" --data-dir "$directory/$name" \
    --listen-client-urls "$client" --advertise-client-urls "$client" \
    --listen-peer-urls "$peer" --initial-advertise-peer-urls "$peer" \
    --initial-cluster "$initial_cluster" --initial-cluster-token local \
    --initial-cluster-state "$state" --enable-console \
    >>"$directory/$name.log" 2>&1 </dev/null &
  pids[$1]=$!
}

stop() {
  trap '' INT TERM
  {
    kill "${pids[@]}" || true
    wait || true
  } 2>/dev/null
}

# complaints I: the last lines of member I's log that are more than information, readable.
complaints() {
  grep -v '^{"level":"info"' "$directory/etcdd$(($1 + 1)).log" | tail -n 2 |
    sed 's/^{"level":"\([a-z]*\)".*"msg":"\([^"]*\)",*\(.*\)}$/  \1: \2 \3/' || true
}

# Waits until every member that was started serves.
await_ready() {
  local end=$((SECONDS + START_SECONDS)) i log
  for i in "${!pids[@]}"; do
    log=$directory/etcdd$((i + 1)).log
    until grep -qs "$READY" "$log"; do
      if ! kill -0 "${pids[i]}" 2>/dev/null || ((SECONDS >= end)); then
        echo "etcdd$((i + 1)) does not come up; its last complaints in $log:" >&2
        complaints "$i" >&2
        stop
        exit 1
      fi
      sleep 0.1
    done
  done
}

# Says which members end, until none is left. What goes to /dev/null, here and above, is the shell's
# own words on processes that were killed.
attend() {
  local i code
  while ((${#pids[@]} > 0)); do
    wait -n "${pids[@]}" 2>/dev/null || true
    for i in "${!pids[@]}"; do
      kill -0 "${pids[i]}" 2>/dev/null && continue
      code=0
      wait "${pids[i]}" 2>/dev/null || code=$?
      echo "etcdd$((i + 1)) ended with code $code; it comes back with: kill -USR1 $$"
      ((code > 128)) || complaints "$i"
      unset "pids[i]"
    done
  done
}

# On SIGUSR1.
bring_back() {
  local i
  for i in 0 1 2; do
    [[ -n ${pids[i]:-} ]] && kill -0 "${pids[i]}" 2>/dev/null && continue
    echo "etcdd$((i + 1)) starts again"
    start "$i"
  done
}

pids=()
trap 'echo; echo stopping; stop; exit 0' INT TERM
# Who has data first: whoever has none asks the others what is to become of it.
state=new
for i in 0 1 2; do
  if has_data "$i"; then start "$i"; fi
done
if ((${#pids[@]} > 0)); then
  await_ready
  state=existing
fi
for i in 0 1 2; do
  if [[ -z ${pids[i]:-} ]]; then start "$i"; fi
done
if [[ $state == new ]]; then await_ready; fi
state=existing
trap bring_back USR1
endpoints=$(printf '127.0.0.1:%s,' "${client_ports[@]}")
cat <<TEXT
Three members serve; Ctrl-C stops them. Logs and data are in $2.
The console is at http://127.0.0.1:${client_ports[0]}/console/
  export ETCDCTL_ENDPOINTS=${endpoints%,}
  etcdctl endpoint status -w table
  kill -9 ${pids[0]}         # etcdd1; etcdd2 is ${pids[1]}, etcdd3 ${pids[2]}
  kill -USR1 $$      # brings back who has ended
TEXT
attend
echo "no member is left" >&2
exit 1
