#!/usr/bin/env bash
# in_debian.sh RELEASE TARGET...: runs `make TARGET...` on a fresh Debian, in a container.
#
#   packaging/in_debian.sh trixie test package
#   packaging/in_debian.sh bookworm test-arm64 package-arm64
#
# The container cannot change the sources. Its build directory is build/RELEASE, so packages end up
# in build/RELEASE/packages. Tests that need Go, a Docker engine or mounts are skipped there.
set -euo pipefail

if [ $# -lt 2 ]; then
  echo "usage: in_debian.sh bookworm|trixie TARGET..." >&2
  exit 2
fi
release=$1
shift
root=$(cd "$(dirname "$0")/.." && pwd)
image=$("$root/docker/base-image.sh" "$release")
mkdir -p "$root/build/$release"
volumes=(--volume "$root:/src/etcdd:ro" --volume "$root/build/$release:/src/etcdd/build")
# Samples that some tests read.
[ ! -d "$root/../shared" ] || volumes+=(--volume "$root/../shared:/src/shared:ro")
# More options for `docker run`.
read -ra options <<<"${ETCDD_DOCKER_OPTIONS:-}"
# Go downloads its modules over TLS, perhaps through a proxy whose CA only this machine trusts.
trusted=${SSL_CERT_FILE:-/etc/ssl/certs/ca-certificates.crt}
if [ -f "$trusted" ] && [ -r "$trusted" ]; then
  install -m 644 "$trusted" "$root/build/$release/host-ca.crt"
  options=(--env SSL_CERT_FILE=/src/etcdd/build/host-ca.crt "${options[@]}")
fi

# SELinux would deny the container the sources. Their owner, as the container sees it, is the right
# owner of the results under rootless Docker too. git reads another user's clone only if it is told.
exec docker run --rm --init --security-opt label=disable "${volumes[@]}" --workdir /src/etcdd \
  "${options[@]}" --env CCACHE_DIR=/src/etcdd/build/ccache --env DEBIAN_FRONTEND=noninteractive \
  --env XDG_CACHE_HOME=/src/etcdd/build/cache \
  --env ETCDD_SOURCE_STAMP="$("$root/packaging/version.sh")" \
  --env ETCDD_DEBIAN_MIRROR --env ETCDD_DEBIAN_SECURITY_MIRROR \
  --env GOPROXY --env GOSUMDB --env TINI_KILL_PROCESS_GROUP=1 "$image" sh -ec '
    trap "chown -hR --reference=. build" EXIT
    trap "exit 130" INT TERM
    printf "[safe]\ndirectory = /src/etcdd\n" >/etc/gitconfig
    apt-get update -qq
    apt-get install -y -qq --no-install-recommends make
    make "$@"' make "$@"
