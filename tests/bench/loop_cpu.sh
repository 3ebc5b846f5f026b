#!/bin/bash
# loop_cpu.sh PROGRAM: CPU time that etcdd's loop spends on a request of each kind, as a Markdown
# table. All connections, raft and apply share this one thread, so a machine with many cores does at
# most 1,000,000 / (us a request) of them a second.
#
# Environment (defaults in brackets)
#   BENCH            etcdd-bench [that of build/release]
#   SECONDS_PER_ROW  [2]
#   BENCH_DIR        where the data directory is made [/var/tmp]
set -euo pipefail

here=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=tests/bench/servers.sh
source "$here/servers.sh"
: "${BENCH:=$here/../../build/release/cmd/etcdd-bench/etcdd-bench}" "${BENCH_DIR:=/var/tmp}"
: "${SECONDS_PER_ROW:=2}"
if [ $# != 1 ]; then
  sed -n '2,/^set/{/^#/p}' "$0" >&2
  exit 1
fi

work=$(mktemp -d -p "$BENCH_DIR" etcdd-loop.XXXXXX)
trap 'stop_servers; rm -rf "$work"' EXIT
trap 'exit 130' INT TERM

# Nanoseconds on a CPU: of the main thread, which is the loop, and of all.
loop_ns() { cut -d' ' -f1 "/proc/$SERVER_PID/task/$SERVER_PID/schedstat"; }
all_ns() {
  cat /proc/"$SERVER_PID"/task/*/schedstat | awk '{ sum += $1 } END { printf "%.0f\n", sum }'
}

# row NAME WORD...
row() {
  local name=$1 report loop all
  shift
  loop=$(loop_ns) all=$(all_ns)
  report=$("$BENCH" "$@" --seconds "$SECONDS_PER_ROW" --warmup 0 --endpoint "$ENDPOINT" --json)
  loop=$(($(loop_ns) - loop)) all=$(($(all_ns) - all))
  awk -v name="$name" -v loop="$loop" -v all="$all" -v rate="$(field rate "$report")" \
    -v seconds="$(field seconds "$report")" 'BEGIN {
      ops = rate * seconds
    printf "| %s | %.2f | %.2f | %.0f |\n", name, loop / ops / 1000, all / ops / 1000,
      1e9 * ops / loop }'
}

start_server "$1" "$work/data"
"$BENCH" load --keys 100000 --endpoint "$ENDPOINT" --json >"$work/load"
echo "| request | loop, us | all threads, us | a second at most |"
echo "|---|---|---|---|"
many=(--connections 8 --outstanding 1000)
row "put, 256 bytes" --op put "${many[@]}"
row "txn: compare and put" --op txn "${many[@]}"
row "linearizable get" --op range "${many[@]}"
row "serializable get" --op range --serializable "${many[@]}"
row "range of 1000 keys" --op range1000 --outstanding 16
row "count of up to 100,000 keys" --op count "${many[@]}"
row "lease grant" --op lease-grant "${many[@]}"
row "lease grant or revocation, by turns" --op lease "${many[@]}"
row "lease renewal" --op lease-keepalive --streams 64 --outstanding 1000
row "event to one of 1000 watches" --op watch --watchers 1000 --streams 8 --outstanding 8
row "deletion" --op delete --keys 100000 "${many[@]}"
"$BENCH" load --keys 5000 --value-size 10000 --endpoint "$ENDPOINT" --json >"$work/load"
row "put, 10 KB" --op put --keys 5000 --value-size 10000 --outstanding 256
row "page of 500 keys of 10 KB" --op page --keys 5000 --outstanding 8
row "the same by RangeStream" --op page-stream --keys 5000 --outstanding 8
