#!/bin/bash
# etcd37.sh: builds the etcd of etcd37/ (3.7) unless it is there already; prints the program's path:
#   ETCD=$(tests/bench/etcd37.sh) tests/bench/compare.sh
# etcd37.sh put: the same for etcd37/put, the load generator on etcd's Go client.
# Needs the Go module proxy the first time.
set -euo pipefail

here=$(cd "$(dirname "$0")" && pwd)
program=$(cd "$here/../.." && pwd)/build/etcd37/${1:-etcd}
(cd "$here/etcd37" && "$here/../go.sh" build -mod=readonly -trimpath -o "$program" "./${1:-}") >&2
echo "$program"
