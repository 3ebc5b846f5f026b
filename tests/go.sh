#!/bin/bash
# go.sh [--newest] ARGUMENTS: runs a Go that is new enough to build etcd 3.7 and Kubernetes.
# It takes the one in /usr/local/go or in the PATH. If that is too old, as Debian's are, it only
# fetches a newer toolchain, which is a module like any other. With --newest, every Go before
# that toolchain is too old: that is for a program that users get.
set -euo pipefail

wanted=$(sed -n 's/^go //p' "$(dirname "$0")/ecosystem/control_plane/go.mod")
newest=1.27.5
if [ "${1:-}" = --newest ]; then
  wanted=$newest
  shift
fi
PATH=/usr/local/go/bin:$PATH
export GOTOOLCHAIN=local
if ! found=$(cd / && go env GOVERSION); then
  echo "go.sh: these tests need Go; install the package golang-go" >&2
  exit 1
fi
if ! printf '%s\n' "$wanted" "${found#go}" | sort -CV; then
  toolchain=golang.org/toolchain@v0.0.1-go$newest.linux-$(cd / && go env GOHOSTARCH)
  (cd / && go mod download "$toolchain")
  GOROOT=$(cd / && go env GOMODCACHE)/$toolchain
  chmod -R a+x "$GOROOT/bin" "$GOROOT/pkg/tool"  # a module's archive has no modes
  export GOROOT PATH=$GOROOT/bin:$PATH
fi
# All programs get the same settings, so they share compiled packages in Go's cache. Without debug
# information and with rarer garbage collections, the compiler takes less time for the same code.
export CGO_ENABLED=0 GOGC=400
export GOFLAGS="${GOFLAGS:-} -trimpath -buildvcs=false -gcflags=all=-dwarf=false -ldflags=-s"
exec go "$@"
