#!/bin/bash
# link_statically.sh OBJCOPY COMPILER ARGUMENT...: runs a link command with each shared library
# replaced by its static archive, except those of glibc and libgcc. CMake cannot choose per binary,
# and static archives for all tests would make each of their links take seconds.
set -euo pipefail

objcopy=$1 compiler=$2
shift 2
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT

arguments=() archives=()
add() {
  local name
  for name; do archives+=("$("$compiler" "-print-file-name=lib$name.a")"); done
}

# A shared library loads what it needs. An archive does not, so that is named here.
add_library() {
  case $1 in
    grpc)
      add grpc address_sorting upb cares re2 ssl crypto z
      archives+=("$(dirname "${archives[-1]}")"/libabsl_*.a)
      ;;
    rocksdb)
      # mvcc/backend/rocks_options.cc replaces this function.
      add rocksdb
      "$objcopy" --weaken-symbol=_ZN7rocksdb6crc32c6ExtendEjPKcm "${archives[-1]}" \
        "$scratch/librocksdb.a"
      archives[-1]=$scratch/librocksdb.a
      add snappy lz4 bz2 zstd z
      ;;
    protobuf) add protobuf z ;;
    jemalloc) add jemalloc_pic ;;
    *) add "$1" ;;
  esac
}

previous=
for argument; do
  case $argument in
    -lc | -ldl | -lm | -lpthread | -lresolv | -lrt) arguments+=("$argument") ;;
    -l*) add_library "${argument#-l}" ;;
    /*/lib*.so | /*/lib*.so.*)
      name=${argument##*/lib}
      add_library "${name%%.so*}"
      ;;
    *) arguments+=("$argument") ;;
  esac
  [ "$previous" != -o ] || output=$argument
  previous=$argument
done

# The binary exports none of these libraries, so the system's libcurl keeps its own OpenSSL. The
# exception is jemalloc's malloc: the linker exports whatever replaces a function of glibc.
"$compiler" "${arguments[@]}" -Wl,--start-group "${archives[@]}" -Wl,--end-group \
  -static-libstdc++ -shared-libgcc -Wl,--gc-sections "-Wl,-Map=$output.map"
