#!/bin/sh
# packages.sh FILE: the Debian packages that FILE lists, a line each. Of `A|B`, Debian 12 has A and
# later releases have B. `A [amd64]` is for that architecture only.
set -eu
if grep -q '^VERSION_ID="12"' /etc/os-release; then
  choice='s/|.*//'
else
  choice='s/.*|//'
fi
sed -e '/^#/d' -e "s/ \[$(dpkg --print-architecture)]$//" -e '/]$/d' -e "$choice" "$1"
