#!/bin/bash
# compare.sh VERDICTS [-seed N] [-count N] [-first N]: see README.md.
# Ends with 77 without a Go, in the PATH or in /usr/local/go/bin, as new as etcd 3.7's.
set -euo pipefail

here=$(cd "$(dirname "$0")" && pwd)
verdicts=$(realpath "$1")
shift
wanted=$(sed -n 's/^go //p' "$here/go/go.mod")
PATH=$PATH:/usr/local/go/bin
found=$(go env GOVERSION 2>/dev/null) || found=none
if [ "$found" = none ] || ! printf '%s\n' "$wanted" "${found#go}" | sort -CV; then
  echo "skipped: the comparison needs Go $wanted or later; found: $found"
  exit 77
fi
cd "$here/go"
exec go run -trimpath . -verdicts "$verdicts" "$@"
