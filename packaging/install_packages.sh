#!/usr/bin/env bash
# install_packages.sh PACKAGE...: installs those of the Debian packages that are missing, as root or
# through sudo. If it cannot, it prints the commands for an administrator, and fails.
set -euo pipefail

missing=() services=()
for package; do
  [[ $(dpkg-query -W -f='${Status}' "$package" 2>/dev/null) != *'ok installed'* ]] || continue
  missing+=("$package")
  # These start services, the first on etcdd's own ports. The tests need only the programs.
  case $package in etcd-server | patroni | postgresql | prometheus)
    [ ! -d /run/systemd/system ] || services+=("${package%-server}") ;;
  esac
done
[ ${#missing[@]} -gt 0 ] || exit 0

export DEBIAN_FRONTEND=noninteractive
as_root=()
update_lists() {
  if [ "$(id -u)" != 0 ]; then
    command -v sudo >/dev/null || return
    local proxies=http_proxy,https_proxy,ftp_proxy,all_proxy,no_proxy
    as_root=(sudo "--preserve-env=DEBIAN_FRONTEND,$proxies,${proxies^^}")
    # A rule of sudo that names single commands allows no variables.
    "${as_root[@]}" apt-get --version >/dev/null || as_root=(sudo)
  fi
  "${as_root[@]}" apt-get update -qq
}

echo "installing: ${missing[*]}"
if ! update_lists ||
   ! "${as_root[@]}" apt-get install -y -qq --no-install-recommends "${missing[@]}"; then
  exec >&2
  echo "make could not install these packages. It needs root or sudo, and a working apt."
  echo "Run this as root, and then run make again:"
  echo "    apt-get update && apt-get install --no-install-recommends ${missing[*]}"
  [ ${#services[@]} = 0 ] || echo "    systemctl disable --now ${services[*]}"
  exit 1
fi
[ ${#services[@]} = 0 ] || "${as_root[@]}" systemctl disable --now "${services[@]}"
