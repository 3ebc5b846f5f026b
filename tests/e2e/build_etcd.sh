#!/bin/bash
# build_etcd.sh RELEASE [PROGRAM]: builds etcd, etcdctl or etcdutl of a release from its module,
# unless it is there already; prints the program's path:
#   tests/e2e/build_etcd.sh 3.6.17
#   tests/e2e/build_etcd.sh 3.7.4 etcdctl
# Needs Go, in the PATH or in /usr/local/go/bin, and the Go module proxy the first time. Go checks
# the modules against its public checksum database. Exit code 77: not possible here.
set -euo pipefail

release=${1:?the release of etcd, such as 3.6.17}
name=${2:-etcd}
package=go.etcd.io/etcd/${name/%etcd/server}/v3
program=$(cd "$(dirname "$0")/../.." && pwd)/build/etcd-$release/$name
# Tests run side by side: one builds, and the others wait for it.
mkdir -p "$(dirname "$program")"
exec 9>"$program.lock"
flock 9
if [ -x "$program" ]; then
  echo "$program"
  exit
fi
PATH=$PATH:/usr/local/go/bin
if ! command -v go >/dev/null; then
  echo "build_etcd.sh: Go is not installed" >&2
  exit 77
fi
module=$(mktemp -d)
trap 'rm -rf "$module"' EXIT
cd "$module"
export GOTOOLCHAIN=local
go mod init program 2>go.log
if ! go get "$package@v$release" 2>go.log; then
  tail -n 5 go.log >&2
  exit 77
fi
go build -trimpath -o "$program.new" "$package" >&2 || exit 77
mv "$program.new" "$program"
echo "$program"
