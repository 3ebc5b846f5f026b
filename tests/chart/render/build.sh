#!/bin/bash
# build.sh: builds the renderer of this folder unless it is there already; prints its path.
# Needs the Go module proxy the first time.
set -euo pipefail

here=$(cd "$(dirname "$0")" && pwd)
program=$(cd "$here/../../.." && pwd)/build/chart/render
cd "$here"
# Helm imports all of Kubernetes' types. They compile sooner without optimisation.
../../go.sh build -mod=readonly -gcflags='k8s.io/...=-N -l -dwarf=false' -o "$program" . >&2
echo "$program"
