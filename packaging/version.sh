#!/bin/sh
# version.sh: prints the version of these sources, and the time of their commit in Unix seconds.
#
#   1.0.0                   the commit has the tag v1.0.0
#   1.0.0+1a2b3c4d          any other commit
#   1.0.0+1a2b3c4d.dirty    with changes that are not committed
#   1.0.0+unknown           neither a clone nor the result of `git archive`
#
# ETCDD_SOURCE_STAMP replaces the output: a container gets it from the clone outside.
set -eu
cd "$(dirname "$0")/.."
if [ -n "${ETCDD_SOURCE_STAMP:-}" ]; then
  echo "$ETCDD_SOURCE_STAMP"
  exit
fi
release=$(sed -n 's/^project(etcdd VERSION \([0-9.]*\).*/\1/p' CMakeLists.txt)

# `git archive` fills these in (.gitattributes).
commit='$Format:%H$' time='$Format:%ct$' tags='$Format:%(describe:tags,match=v[0-9]*)$'
dirty=
case $commit in
  *Format*)
    if [ ! -e .git ] || ! commit=$(git rev-parse HEAD); then
      echo "$release+unknown 0"
      exit
    fi
    time=$(git log -1 --no-show-signature --format=%ct)
    tags=$(git tag --points-at HEAD --list "v$release")
    [ -z "$(git --no-optional-locks status --porcelain --untracked-files=no)" ] || dirty=.dirty
    ;;
esac
if [ "$tags" = "v$release" ] && [ -z "$dirty" ]; then
  echo "$release $time"
else
  printf '%s+%.8s%s %s\n' "$release" "$commit" "$dirty" "$time"
fi
