#!/bin/bash
# root.sh FOLDER: fills the folder with the files of the image, except etcdd's own. It runs in a
# container of Debian 12 or 13, and copies whole packages so that scanners and licenses stay right.
set -euo pipefail

root=$1
# A shell with the usual tools for probes, `kubectl cp` and init containers; what S3 needs.
packages=(base-files bash ca-certificates coreutils dash findutils grep gzip hostname libc-bin
          libcurl4t64 libgcc-s1 mawk openssl openssl-provider-legacy sed tar tzdata tzdata-legacy)

# libcurl uses the image's OpenSSL, so the image has Debian 13's packages, as the binaries do.
# add_source SUFFIX MIRROR: without MIRROR, it takes the base image's.
add_source() {
  local mirror=${2:-$(sed -nE "s/^(bookworm|trixie)$1 //p" <<<"$base_sources" | head -n 1)}
  if [ -n "$mirror" ]; then
    echo "deb $mirror trixie$1 main" >>/etc/apt/sources.list
  else
    echo "warning: no mirror is known for trixie$1, so the image lacks its packages and fixes." \
      "Set ETCDD_DEBIAN_MIRROR and ETCDD_DEBIAN_SECURITY_MIRROR." >&2
  fi
}
# shellcheck disable=SC2016  # apt expands these
base_sources=$(apt-get indextargets --no-release-info --format '$(RELEASE) $(REPO_URI)')
rm -f /etc/apt/sources.list /etc/apt/sources.list.d/*
add_source '' "${ETCDD_DEBIAN_MIRROR-}"
add_source -security "${ETCDD_DEBIAN_SECURITY_MIRROR-}"
export DEBIAN_FRONTEND=noninteractive
apt-get update -qq
apt-get dist-upgrade -y -qq --no-install-recommends -o Dpkg::Options::=--force-confnew
apt-get install -y -qq --no-install-recommends "${packages[@]}"

# The packages of the libraries that these load. ldd fails for scripts.
libraries=$(dpkg-query -L "${packages[@]}" | grep -E '/s?bin/|\.so\.' |
  { xargs ldd 2>/dev/null || true; } | sed -n 's|^\s*\(\S*\) => /.*|*/\1|p' | sort -u)
mapfile -t packages < <({
  printf '%s\n' "${packages[@]}" gcc-14-base  # it has the license of libgcc
  xargs dpkg-query -S <<<"$libraries" | cut -d: -f1
} | sort -u)

mkdir -p "$root"/usr/{bin,sbin,lib,lib64,local/bin} "$root/var/lib/dpkg"
ln -s usr/{bin,sbin,lib,lib64} "$root"
{
  dpkg-query -L "${packages[@]}" | awk '
    /^\/(\.|bin|sbin|lib|lib64|dev|proc|sys)$/ || !/^\// || /\/gconv\// { next }
    /^\/usr\/share\/(bug|doc-base|info|lintian|locale|man|zoneinfo\/right)\// { next }
    !/^\/usr\/share\/doc\/[^\/]*\// || /\/copyright$/'
  find /etc/{group,nsswitch.conf,passwd,profile,ssl/certs} /var/{lock,run}
} | sort -u | while read -r file; do
  # The base image leaves some files of its packages out.
  if [ -f "$file" ] || [ -L "$file" ]; then
    echo "$file"
  elif [ -d "$file" ]; then
    install -d -m "$(stat -c %a "$file")" "$root$file"
  fi
done >/tmp/files
xargs -d '\n' cp --no-dereference --parents --target-directory "$root" </tmp/files
dpkg-query --status "${packages[@]}" >"$root/var/lib/dpkg/status"

cd "$root"
ldconfig -r .
ln -s mawk usr/bin/awk
echo 'etcdd:x:2379:2379:etcdd:/var/lib/etcd:/usr/sbin/nologin' >>etc/passwd
echo 'etcdd:x:2379:' >>etc/group
# Group 0 is that of root without capabilities, and of users that the image does not know.
install -d -o 2379 -g 0 -m 770 var/lib/etcd var/lib/etcd-peers var/backups/etcd
# Where earlier images had the data.
ln -s etcd var/lib/etcdd
