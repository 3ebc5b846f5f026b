#!/bin/bash
# build_versitygw.sh: builds versitygw, a server with the API of S3, from its module, unless it is
# there already; prints the program's path.
# Needs the Go module proxy the first time. Go checks the modules against its checksum database.
set -euo pipefail

release=1.8.0
root=$(cd "$(dirname "$0")/../.." && pwd)
folder=$root/build/versitygw-$release
# Tests run side by side: one builds, and the others wait for it.
mkdir -p "$folder"
exec 9>"$folder/lock"
flock 9
if [ ! -x "$folder/versitygw" ]; then
  cd "$folder"
  # It serves a few requests of tests, so it is built without optimisation, which is faster.
  GOBIN=$folder/new "$root/tests/go.sh" install -gcflags='github.com/...=-N -l -dwarf=false' \
    "github.com/versity/versitygw/cmd/versitygw@v$release" >&2
  mv new/versitygw versitygw
fi
echo "$folder/versitygw"
