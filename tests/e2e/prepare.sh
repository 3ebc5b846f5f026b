#!/bin/bash
# prepare.sh: builds and fetches what the tests with the labels long, docker and slow need, so that
# no test waits for a compiler. It needs `make deps-test deps-go`, but no build of etcdd, and takes
# seconds when all is there.
set -euo pipefail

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

# The tools come first, because their builds also give the server.
./build_released.sh dd0a5ec8 etcddutl
./build_released.sh 1bfefc37 etcddutl
./build_released.sh 74b16e77 etcddutl
mapfile -t commits <testdata/released_commits.txt
for commit in "${commits[@]}"; do
  ./build_released.sh "$commit"
done
# One after the other: each finds the packages that it shares with the others in Go's cache.
for release in 3.7.4 3.6.17 3.6.4 3.5.36; do
  ./build_etcd.sh "$release"
done
./build_etcd.sh 3.7.4 etcdctl
# Fills Go's cache for the etcdctl of the tarball.
(cd "$root/packaging/etcdctl" && "$root/tests/go.sh" build -o /dev/null go.etcd.io/etcd/etcdctl/v3)
./build_etcd.sh 3.6.4 etcdutl
./build_etcd.sh 3.7.4 etcdutl
../bench/etcd37.sh clients
../bench/etcd37.sh counter
./build_versitygw.sh
otlp_collector/build.sh
robustness/checker/build.sh
../chart/render/build.sh
(cd ../ecosystem && python3 -B -c 'import ground; print(ground.go_test_program("kubernetes"))')
# Without Docker its tests say that they are skipped.
if docker info >/dev/null 2>&1; then
  image
fi
