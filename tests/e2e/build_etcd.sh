#!/bin/bash
# build_etcd.sh RELEASE [PROGRAM]: builds etcd, etcdctl or etcdutl of a release from its module,
# unless it is there already; prints the program's path:
#   tests/e2e/build_etcd.sh 3.6.17
#   tests/e2e/build_etcd.sh 3.7.4 etcdctl
# Needs the Go module proxy the first time. Go checks the modules against its checksum database.
set -euo pipefail

release=${1:?the release of etcd, such as 3.6.17}
name=${2:-etcd}
package=go.etcd.io/etcd/${name/%etcd/server}/v3
root=$(cd "$(dirname "$0")/../.." && pwd)
go=$root/tests/go.sh
program=$root/build/etcd-$release/$name
# Tests run side by side: one builds, and the others wait for it.
mkdir -p "$(dirname "$program")"
exec 9>"$program.lock"
flock 9
if [ -x "$program" ]; then
  echo "$program"
  exit
fi
module=$(mktemp -d)
trap 'rm -rf "$module"' EXIT
cd "$module"
if ! "$go" mod init program 2>go.log || ! "$go" get "$package@v$release" 2>go.log; then
  tail -n 5 go.log >&2
  exit 1
fi
"$go" build -o "$program.new" "$package" >&2
mv "$program.new" "$program"
echo "$program"
