#!/bin/bash
# lists.sh SERVER...: lists of large values, and what a lone get and put wait meanwhile, as a
# Markdown table. SERVER is NAME=PROGRAM, such as etcd=/usr/bin/etcd; the servers are measured by
# turns.
#
# Environment (defaults in brackets)
#   BENCH             etcdd-bench [that of build/release]
#   SECONDS_PER_ROW   [2]
#   VALUES            sizes of the values in bytes; each server holds 50 MB of them
#                     [1000 10000 100000]
#   LISTS             sizes of the replies in MB; "50-stream": by RangeStream, as etcd 3.7 has it
#                     [1 5 20 50 50-stream]
#   CLIENTS           that list all the time [4]
#   BENCH_DIR         where data directories are made [/var/tmp]
set -euo pipefail

here=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=tests/bench/servers.sh
source "$here/servers.sh"
: "${BENCH:=$here/../../build/release/cmd/etcdd-bench/etcdd-bench}" "${BENCH_DIR:=/var/tmp}"
: "${SECONDS_PER_ROW:=2}" "${CLIENTS:=4}"
: "${VALUES:=1000 10000 100000}" "${LISTS:=1 5 20 50 50-stream}"
if [ $# = 0 ]; then
  sed -n '2,/^set/{/^#/p}' "$0" >&2
  exit 1
fi

work=$(mktemp -d -p "$BENCH_DIR" etcdd-lists.XXXXXX)
trap 'stop_servers; rm -rf "$work"' EXIT
trap 'exit 130' INT TERM

# lone OP: one client with one request at a time, while the lists go on.
lone() {
  "$BENCH" --op "$1" --connections 1 --outstanding 1 --keys 1 --warmup 0 --seconds 600 \
    --stop-with-pid "$lister" --endpoint "$ENDPOINT" --json
}
milliseconds() { awk -v us="$1" 'BEGIN { printf "%.1f", us / 1000 }'; }

# row NAME VALUE_BYTES LIST. The lists run alone first: the CPU time of the server would include the
# lone clients' requests.
row() {
  local mb=${3%-stream} keys=$((50000000 / $2)) operation waits="" list
  local lists=("$BENCH" --op "page${3#"$mb"}" --page-keys $((mb * 1000000 / $2)) --keys "$keys"
    --connections "$CLIENTS" --outstanding "$CLIENTS" --seconds "$SECONDS_PER_ROW" --warmup 0.2
    --endpoint "$ENDPOINT" --server-pid "$SERVER_PID" --json)
  list=$("${lists[@]}") || true  # errors are in the reports
  "${lists[@]}" >"$work/list" &
  lister=$!
  local loners=()
  for operation in range put; do
    lone "$operation" >"$work/$operation" &
    loners+=("$!")
  done
  wait "$lister" "${loners[@]}" || true
  local errors=$(($(field errors "$list") + $(field errors "$(cat "$work/list")")))
  for operation in range put; do
    local one
    one=$(cat "$work/$operation")
    errors=$((errors + $(field errors "$one")))
    waits+=" $(milliseconds "$(field p99_us "$one")") / $(milliseconds "$(field max_us "$one")") |"
  done
  awk -v name="$1" -v value="$2" -v list="$3" -v mb="$mb" -v waits="$waits" \
    -v rate="$(field rate "$list")" -v cpu="$(field server_cpu_s "$list")" \
    -v count="$(field ops "$list")" -v errors="$errors" 'BEGIN {
      printf "| %s MB, %d x %.0f KB | %s | %.1f | %.2f |%s %d |\n", list, mb * 1e6 / value,
        value / 1000, name, rate, (count ? cpu * 1000 / (count * mb) : 0), waits, errors }'
}

echo "| list | server | lists/s | server CPU s a GB | get p99 / longest ms |" \
  "put p99 / longest ms | errors |"
echo "|---|---|---|---|---|---|---|"
for value in $VALUES; do
  declare -A pids=() endpoints=()
  for server in "$@"; do
    name=${server%%=*}
    start_server "${server#*=}" "$work/$name"
    pids[$name]=$SERVER_PID endpoints[$name]=$ENDPOINT
    "$BENCH" load --keys $((50000000 / value)) --value-size "$value" --outstanding 16 \
      --endpoint "$ENDPOINT" --json >"$work/load"
  done
  for list in $LISTS; do
    for server in "$@"; do
      name=${server%%=*} SERVER_PID=${pids[${server%%=*}]} ENDPOINT=${endpoints[${server%%=*}]}
      row "$name" "$value" "$list"
    done
  done
  stop_servers
  for server in "$@"; do rm -rf "${work:?}/${server%%=*}"; done
done
