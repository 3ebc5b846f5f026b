#!/bin/bash
# build.sh: builds the checker of this folder unless it is there already; prints its path.
# Needs the Go module proxy the first time.
set -euo pipefail

here=$(cd "$(dirname "$0")" && pwd)
program=$(cd "$here/../../../.." && pwd)/build/robustness/checker
cd "$here"
# go.mod has the versions that etcd 3.7 uses, so Go's cache has most packages.
../../../go.sh build -mod=readonly -o "$program" . >&2
echo "$program"
