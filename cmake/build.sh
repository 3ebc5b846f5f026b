#!/bin/bash
# build.sh PRESET OPTION...: configures the preset, and builds it with these options of
# `cmake --build`. The variables STATIC and WERROR are those of the Makefile.
set -euo pipefail

preset=$1
shift

# Two builds in one folder would overwrite each other's files. `make run` has one in the background.
mkdir -p build
exec 9>>"build/$preset.lock"
if ! flock --nonblock 9; then
  echo "waiting for another build in build/$preset"
  flock 9
fi

options=("-DETCDD_WERROR=$WERROR" "-DETCDD_STATIC=$STATIC")
# CMake remembers where it found each library, so it starts afresh if their source has changed.
grep -sqx "ETCDD_FIRST_STATIC:STRING=$STATIC" "build/$preset/CMakeCache.txt" || options+=(--fresh)
if ! said=$(cmake --preset "$preset" "${options[@]}" 2>&1); then
  echo "$said"
  exit 1
fi
# Of CMake's other output, only the warnings matter.
sed -n '/^CMake Warning/,/^$/p' <<<"$said" >&2
exec cmake --build --preset "$preset" "$@"
