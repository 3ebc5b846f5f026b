#!/bin/bash
# go.sh ARGUMENTS: runs a Go that is new enough to build etcd 3.7.
# It takes the one in /usr/local/go or in the PATH. An older one, from 1.21 on, fetches a newer
# toolchain by itself; Debian 13's can do that, and Debian 12's cannot.
set -euo pipefail

wanted=$(sed -n 's/^go //p' "$(dirname "$0")/bench/etcd37/go.mod")
PATH=/usr/local/go/bin:$PATH
export GOTOOLCHAIN=local
found=$(cd / && go env GOVERSION 2>/dev/null) || found=go0
is_at_least() { printf '%s\n' "$1" "${found#go}" | sort -CV; }

if ! is_at_least 1.21; then
  echo "go.sh: these tests need Go 1.21 or later; install it into /usr/local/go" >&2
  exit 1
fi
is_at_least "$wanted" || GOTOOLCHAIN=go1.27.3
exec go "$@"
