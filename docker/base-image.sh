#!/usr/bin/env bash
# base-image.sh [RELEASE]: prints the name of an image of that release of Debian, or of bookworm,
# for BASE_IMAGE of docker/Dockerfile. That is Debian's own image where a registry is in reach.
# Elsewhere an equivalent is made of Debian's packages, once, with mmdebstrap; `docker rmi
# etcdd-base:bookworm` has it made anew.
set -euo pipefail

readonly RELEASE=${1:-bookworm}
readonly PUBLISHED=debian:$RELEASE-slim
readonly OWN=etcdd-base:$RELEASE
readonly PULL_SECONDS=300

if ! command -v docker >/dev/null; then
  echo "This command needs Docker, because it builds in a Debian container. Install Docker." >&2
  exit 1
fi
if ! error=$(docker version 2>&1 >/dev/null); then
  echo "$error" >&2
  echo "Docker does not answer. Start it, and run this as root or in the group docker." >&2
  exit 1
fi
for image in "$PUBLISHED" "$OWN"; do
  if docker image inspect "$image" >/dev/null 2>&1; then
    echo "$image"
    exit
  fi
done
if timeout "$PULL_SECONDS" docker pull "$PUBLISHED" >&2; then
  echo "$PUBLISHED"
  exit
fi
if ! command -v mmdebstrap >/dev/null; then
  echo "base-image.sh: no registry in reach and no mmdebstrap (Debian package) to do without" >&2
  exit 1
fi
echo "base-image.sh: no registry in reach; making $OWN of Debian's packages" >&2
# A file between the two, so that an image cut short is never imported.
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
# The directories are made merged, which spares the package that merges them, and its perl.
mmdebstrap --variant=apt --components=main \
  --hook-dir=/usr/share/mmdebstrap/hooks/merged-usr --include=usr-is-merged \
  --dpkgopt='path-exclude=/usr/share/doc/*' \
  --dpkgopt='path-include=/usr/share/doc/*/copyright' \
  --dpkgopt='path-exclude=/usr/share/info/*' \
  --dpkgopt='path-exclude=/usr/share/locale/*' \
  --dpkgopt='path-exclude=/usr/share/man/*' \
  "$RELEASE" "$scratch/base.tar" >&2
docker import --change 'CMD ["bash"]' "$scratch/base.tar" "$OWN" >&2
echo "$OWN"
