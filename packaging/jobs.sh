#!/bin/sh
# jobs.sh [ROOT]: prints how many jobs this machine can run at once. Each needs a CPU and 1.5 GiB:
# a compiler takes about 1 GiB, and a test runs beside it. ROOT is the parent of proc and sys.
set -eu
root=${1:-}
jobs=$(nproc)

# limit_to KIB
limit_to() {
  fitting=$(($1 / (1536 * 1024)))
  [ "$fitting" -ge "$jobs" ] || jobs=$fitting
}

# limit_to_cgroup MOUNT PATH FILE: the limits of the parents apply too.
limit_to_cgroup() {
  if [ -r "$1$2/$3" ] && read -r bytes <"$1$2/$3" && [ "$bytes" != max ]; then
    limit_to $((bytes / 1024))
  fi
  [ -z "$2" ] || limit_to_cgroup "$1" "${2%/*}" "$3"
}

[ ! -r "$root/proc/meminfo" ] || while read -r name kib _; do
  [ "$name" != MemAvailable: ] || limit_to "$kib"
done <"$root/proc/meminfo"

[ ! -r "$root/proc/self/cgroup" ] || while IFS=: read -r _ controller path; do
  case $controller in
    memory) limit_to_cgroup "$root/sys/fs/cgroup/memory" "$path" memory.limit_in_bytes ;;
    '')
      limit_to_cgroup "$root/sys/fs/cgroup" "$path" memory.max
      limit_to_cgroup "$root/sys/fs/cgroup" "$path" memory.high
      ;;
  esac
done <"$root/proc/self/cgroup"

echo $((jobs > 1 ? jobs : 1))
