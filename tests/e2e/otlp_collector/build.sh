#!/bin/bash
# build.sh: builds the collector of this folder unless it is there already; prints its path.
# Needs the Go module proxy the first time.
set -euo pipefail

here=$(cd "$(dirname "$0")" && pwd)
program=$(cd "$here/../../.." && pwd)/build/otlp_collector/otlp_collector
cd "$here"
# Without optimisation, which is faster to build.
CGO_ENABLED=0 ../../go.sh build -mod=readonly -trimpath -buildvcs=false \
  -gcflags='google.golang.org/...=-N -l' -o "$program" . >&2
echo "$program"
