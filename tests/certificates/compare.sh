#!/bin/bash
# compare.sh VERDICTS [-seed N] [-count N] [-first N]: see README.md.
set -euo pipefail

here=$(cd "$(dirname "$0")" && pwd)
verdicts=$(realpath "$1")
shift
cd "$here/go"
exec "$here/../go.sh" run -trimpath . -verdicts "$verdicts" "$@"
