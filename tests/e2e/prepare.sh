#!/bin/bash
# prepare.sh long|release|nightly: builds and fetches what the tests of that tier need, so that no
# compiler runs beside a test. A tier needs all that the one before it needs. This takes `make
# deps-test deps-go`, but no build of etcdd, and seconds when all is there.
set -euo pipefail

tier=${1:-}
if ! [[ $tier =~ ^(long|release|nightly)$ ]]; then
  echo "usage: prepare.sh long|release|nightly" >&2
  exit 2
fi
cd "$(dirname "$0")"
root=$(cd ../.. && pwd)
# A second run waits for the first.
mkdir -p "$root/build"
exec 8>"$root/build/prepare.lock"
flock 8

# The stages of the image that hold no program of ours. The tag keeps them in Docker's cache.
image() {
  local base
  base=$("$root/docker/base-image.sh")
  docker build --quiet --target runtime --build-arg BASE_IMAGE="$base" \
    --file "$root/docker/Dockerfile" --tag etcdd-runtime "$root"
}

./build_released.sh etcddutl
./build_released.sh etcdd
# One after the other: each finds the packages that it shares with the others in Go's cache.
./build_etcd.sh 3.7.4
./build_etcd.sh 3.7.4 etcdctl
../bench/etcd37.sh counter
robustness/checker/build.sh
[ "$tier" != long ] || exit 0

./build_etcd.sh 3.6.4
./build_etcd.sh 3.6.4 etcdutl
./build_etcd.sh 3.7.4 etcdutl
# Without Docker its tests say that they are skipped.
if docker info >/dev/null 2>&1; then
  "$root/docker/base-image.sh"
fi
[ "$tier" != release ] || exit 0

for release in 3.7.0 3.7.1 3.6.14 3.6.17 3.5.16 3.5.33 3.5.36; do
  ./build_etcd.sh "$release"
done
# Fills Go's cache for the etcdctl of the tarball.
(cd "$root/packaging/etcdctl" &&
  "$root/tests/go.sh" --newest build -o /dev/null go.etcd.io/etcd/etcdctl/v3)
../bench/etcd37.sh clients
./build_versitygw.sh
otlp_collector/build.sh
../chart/render/build.sh
if docker info >/dev/null 2>&1; then
  image
fi
