#!/bin/bash
# etcd37.sh: builds the etcd of etcd37/ (3.7) unless it is there already; prints the program's path:
#   ETCD=$(tests/bench/etcd37.sh) tests/bench/compare.sh
# Needs the Go module proxy the first time.
set -euo pipefail

here=$(cd "$(dirname "$0")" && pwd)
program=$(cd "$here/../.." && pwd)/build/etcd37/etcd
(cd "$here/etcd37" && "$here/../go.sh" build -mod=readonly -trimpath -o "$program" .) >&2
echo "$program"
