#!/bin/bash
# build_released.sh COMMIT [PROGRAM]: prints the path of a program that was released at this commit.
# PROGRAM is etcdd, the default, or etcddutl.
# The program is unpacked from ETCDD_RELEASED/COMMIT/PROGRAM.xz if that exists and runs here;
# ETCDD_RELEASED is shared/released beside the checkout by default. Otherwise it is built from git's
# history, which takes some minutes, once.
set -euo pipefail

commit=${1:?the commit of a release, such as 6f185a9}
program=${2:-etcdd}
root=$(cd "$(dirname "$0")/../.." && pwd)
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
  rm -rf "$folder/source"
  mkdir "$folder/source"
  git -C "$root" archive "$commit" | tar -x -C "$folder/source"
  # Releases after 1.1.0 download their libraries.
  [ ! -f "$folder/source/packaging/libraries.py" ] || make -C "$folder/source" deps >&2
  # A newer compiler warns of more than that release knew.
  (cd "$folder/source" && cmake --preset release -DCMAKE_CXX_FLAGS=-w &&
    cmake --build --preset release --target etcdd "$program" -j "$("$root/packaging/jobs.sh")") >&2
  # The tool shares most sources with the server, so its build keeps the server too.
  for name in etcdd "$program"; do
    [ -x "$folder/$name" ] || mv "$folder/source/build/release/cmd/$name/$name" "$folder/$name"
  done
  rm -rf "$folder/source"
}

if [ ! -x "$folder/$program" ]; then
  unpack || build
fi
echo "$folder/$program"
