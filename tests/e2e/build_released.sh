#!/bin/bash
# build_released.sh COMMIT: prints the path of the etcdd that was released at this commit.
# The program is unpacked from ETCDD_RELEASED/COMMIT/etcdd.xz if that exists and runs here;
# ETCDD_RELEASED is shared/released beside the checkout by default. Otherwise it is built from git's
# history, which takes some minutes, once.
set -euo pipefail

commit=${1:?the commit of a release, such as 6f185a9}
root=$(cd "$(dirname "$0")/../.." && pwd)
packed=${ETCDD_RELEASED:-$root/../shared/released}/$commit/etcdd.xz
folder=$root/build/etcdd-$commit
mkdir -p "$folder"
# Tests run side by side: one builds, and the others wait for it.
exec 9>"$folder/lock"
flock 9

unpack() {
  [ -f "$packed" ] && xz -dc "$packed" >"$folder/new" && chmod +x "$folder/new" &&
    "$folder/new" --version >/dev/null 2>&1
}

build() {
  echo "build_released.sh: $packed is missing or does not run; building $commit from git" >&2
  if ! git -C "$root" cat-file -e "$commit^{commit}" 2>/dev/null; then
    echo "build_released.sh: this clone lacks $commit; run 'git fetch --unshallow'" >&2
    exit 1
  fi
  rm -rf "$folder/source"
  mkdir "$folder/source"
  git -C "$root" archive "$commit" | tar -x -C "$folder/source"
  # Releases after 1.1.0 download their libraries.
  [ ! -f "$folder/source/packaging/libraries.py" ] || make -C "$folder/source" deps >&2
  # A newer compiler warns of more than that release knew.
  (cd "$folder/source" && cmake --preset release -DCMAKE_CXX_FLAGS=-w &&
    cmake --build --preset release --target etcdd -j "$(nproc)") >&2
  mv "$folder/source/build/release/cmd/etcdd/etcdd" "$folder/new"
  rm -rf "$folder/source"
}

if [ ! -x "$folder/etcdd" ]; then
  unpack || build
  mv "$folder/new" "$folder/etcdd"
fi
echo "$folder/etcdd"
