#!/usr/bin/env bash
# with_glibc.sh SERVER DIRECTORY COMMAND...: runs COMMAND, which starts SERVER and writes only to
# DIRECTORY. Alpine and RHEL 8 cannot load SERVER; there COMMAND runs in a Debian container that
# shares this machine's network and process ids.
set -euo pipefail

server=$1 directory=$2
shift 2
if "$server" --version >/dev/null 2>&1; then
  exec "$@"
fi
image=$("$(dirname "$0")/../docker/base-image.sh")
(umask 077 && mkdir -p "$directory")
options=(--security-opt label=disable --workdir "$PWD" --volume "$PWD:$PWD:ro"
         --volume "$(realpath "$directory"):$(cd "$directory" && pwd)")
# In a rootless container, root is the calling user.
if [ "$(docker run --rm "${options[@]}" "$image" stat -c %u "$PWD")" = "$(id -u)" ]; then
  options+=(--user "$(id -u):$(id -g)")
fi
for name in "${!ETCD@}"; do
  options+=(--env "$name")
done
echo "This system cannot run $server, which needs glibc 2.34. It runs in a container." >&2
exec docker run --rm --network host --pid host "${options[@]}" "$image" "$@"
