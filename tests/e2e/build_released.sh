#!/bin/bash
# build_released.sh [PROGRAM]: prints the path of a program of the previous release, which is the
# last COMMIT in testdata/released_commits.txt. PROGRAM is etcdd, the default, or etcddutl.
# The program is unpacked from ETCDD_RELEASED/COMMIT/PROGRAM.xz if that exists and runs here;
# ETCDD_RELEASED is shared/released beside the checkout by default. Otherwise both programs are
# built from git's history, which takes some minutes, once.
set -euo pipefail

program=${1:-etcdd}
if [[ $# -gt 1 || ! $program =~ ^(etcdd|etcddutl)$ ]]; then
  echo "usage: build_released.sh [etcdd|etcddutl]" >&2
  exit 2
fi
root=$(cd "$(dirname "$0")/../.." && pwd)
commit=$(tail -n 1 "$root/tests/e2e/testdata/released_commits.txt")
packed=${ETCDD_RELEASED:-$root/../shared/released}/$commit/$program.xz
folder=$root/build/etcdd-$commit
mkdir -p "$folder"
# Tests run side by side: one builds, and the others wait for it.
exec 9>"$folder/lock"
flock 9

unpack() {
  [ -f "$packed" ] && xz -dc "$packed" >"$folder/new" && chmod +x "$folder/new" &&
    "$folder/new" --help >/dev/null 2>&1 && mv "$folder/new" "$folder/$program"
}

build() {
  echo "build_released.sh: $packed is missing or does not run; building $commit from git" >&2
  if ! git -C "$root" cat-file -e "$commit^{commit}" 2>/dev/null; then
    echo "build_released.sh: this clone lacks $commit; run 'git fetch --unshallow'" >&2
    exit 1
  fi
  local source=$folder/source
  rm -rf "$source"
  mkdir -p "$source/build"
  git -C "$root" archive "$commit" | tar -x -C "$source"
  # With these, `make deps` downloads only if that release lists other libraries.
  [ ! -d "$root/build/libraries" ] || cp -a "$root/build/libraries" "$source/build"
  make -C "$source" deps >&2
  (cd "$source" && cmake --preset release -DBUILD_TESTING=OFF &&
    cmake --build --preset release --target etcdd etcddutl -j "$("$root/packaging/jobs.sh")") >&2
  for name in etcdd etcddutl; do
    [ -x "$folder/$name" ] || mv "$source/build/release/cmd/$name/$name" "$folder/$name"
  done
  rm -rf "$source"
}

if [ ! -x "$folder/$program" ]; then
  unpack || build
fi
echo "$folder/$program"
