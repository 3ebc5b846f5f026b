#!/bin/sh
# Installs the member in this folder as the systemd service etcdd. Run it as root on its machine:
#
#   sh install.sh [PACKAGE.deb]
#
# Leave out the package if the service is installed already. You can run the script again at any
# time. It overwrites no secret, and restarts the member only for new settings or a new program.
set -eu

folder=$(dirname -- "$0")
package=${1-}
settings=/etc/default/etcdd
# Two copies of $settings. One shows whether someone has edited that file. The other is written
# last, so the run after an interrupted one still restarts the member.
installed=/etc/etcdd/.installed.env
started=/etc/etcdd/.started.env
secrets='server.key peer.secret backup.key backup.credentials'

fail() {
  printf 'Error: %s\n' "$*" >&2
  exit 1
}

# Minimal systems lack cmp.
same() { [ -e "$1" ] && [ -e "$2" ] && [ "$(sha256sum <"$1")" = "$(sha256sum <"$2")" ]; }

setting() { sed -n "s/^$1=//p" "$folder/etcdd.env" | tail -n 1 | sed "s/^['\"]\(.*\)['\"]\$/\1/"; }

# Prints 0 if the member does not run.
member_process() { systemctl show --value --property MainPID etcdd; }

check_folder() {
  for file in etcdd.env ca.crt server.crt $secrets; do
    case $file in
      backup.*) grep -q "^[A-Z_]*=/etc/etcdd/$file" "$folder/etcdd.env" || continue ;;
    esac
    [ -s "$folder/$file" ] || fail "$folder/$file is missing or empty. Copy the whole folder again."
  done
}

check_address() {
  address=$(setting ETCD_LISTEN_PEER_URLS | sed 's|,.*||; s|.*//||; s|:[0-9]*$||' | tr -d '[]')
  case $address in 0.0.0.0 | :: | 127.*) return ;; esac
  found=$(ip -o address show to "$address" 2>/dev/null) || return 0 # ip may be missing
  [ -n "$found" ] || fail "this machine does not have the address $address of $name." \
    "Install the folder that was written for this machine."
}

check_nothing_is_lost() {
  for file in $secrets; do
    if [ -e "$folder/$file" ] && [ -e "/etc/etcdd/$file" ]; then
      same "$folder/$file" "/etc/etcdd/$file" ||
        fail "/etc/etcdd/$file differs from $folder/$file, and this script overwrites no secret." \
          "Check that this is the right folder. To replace the installed file, move it away."
    fi
  done
  # The package's own file has only comments.
  if grep -qs '^[[:space:]]*[^#;[:space:]]' $settings; then
    same $settings $installed || same $settings "$folder/etcdd.env" ||
      fail "$settings has settings that this script did not install." \
        "Add those that you need to etcdd.env, and move $settings away."
  fi
}

check_no_etcd_runs() {
  # The package etcd-is-etcdd gives our own service that name.
  [ "$(systemctl show --value --property Id etcd)" != etcdd.service ] || return 0
  if systemctl is-active etcd >/dev/null 2>&1 || systemctl is-enabled etcd >/dev/null 2>&1 ||
    grep -sqx etcd /proc/[0-9]*/comm; then
    fail "etcd runs on this machine or starts at boot. A new member would take its ports" \
      "without its data. Follow docs/migration.md to keep the data, or run:" \
      "systemctl disable --now etcd"
  fi
}

check_ports_are_free() {
  [ "$(member_process)" = 0 ] || return 0
  for variable in ETCD_LISTEN_CLIENT_URLS ETCD_LISTEN_PEER_URLS; do
    port=$(setting $variable | sed -n 's|,.*||; s|.*:\([0-9][0-9]*\)$|\1|p')
    # 0A is the state LISTEN.
    ! grep -sqE ":$(printf %04X "${port:-0}") 0+:0000 0A" /proc/net/tcp /proc/net/tcp6 ||
      fail "another program listens on port $port, and the member would take that port when it" \
        "pauses. Remove that program, or give init --client-port and --peer-port."
  done
}

# Prints nothing unless the backup goes to a directory.
backup_directory() {
  url=$(setting ETCD_BACKUP_URL)
  case $url in
    file:///home/* | file:///root/* | file:///tmp/* | file:///var/tmp/* | file:///usr/* | \
      file:///etc/* | file:///boot/*)
      fail "the service's sandbox cannot write to ${url#file://}. Mount the share elsewhere, such" \
        "as below /mnt, and change ETCD_BACKUP_URL in each etcdd.env."
      ;;
    file:///*%*) env printf '%b\n' "$(printf %s "${url#file://}" | sed 's/%/\\x/g')" ;;
    file:///*) printf '%s\n' "${url#file://}" ;;
  esac
}

check_backup_directory() {
  # It creates nothing: on an unmounted share, the backup would go to the member's own disk.
  setpriv --reuid etcdd --regid etcdd --init-groups test -w "$backup" ||
    fail "the user etcdd (ID $(id -u etcdd)) cannot write to $backup. Mount the share," \
      "and create that directory with this owner. The ID must be the same on all machines."
}

# The rename keeps a running member from reading a partly written file.
put() {
  install -m 640 -o root -g etcdd -- "$folder/$1" "$2.new"
  sync "$2.new"
  mv -f "$2.new" "$2"
  sync "$(dirname "$2")"
}

[ "$(id -u)" = 0 ] || fail "only root can install a member. Run the script with sudo."
[ $# -le 1 ] || fail "the script takes one package, and got $#. Name the one to install."
had_service=true
systemctl cat etcdd >/dev/null 2>&1 || had_service=false
if [ -n "$package" ]; then
  [ -f "$package" ] || fail "there is no file $package. Copy the package to this machine."
elif ! $had_service; then
  fail "the service etcdd is not installed. Name the Debian package after this script," \
    "or install the tarball's service first."
fi
check_folder
name=$(setting ETCD_NAME)
check_address
check_nothing_is_lost
[ -e $started ] || check_no_etcd_runs
[ -e $started ] || check_ports_are_free
backup=$(backup_directory)

# A backup on a share needs one user ID on all machines. If 379 is taken, systemd picks another.
id etcdd >/dev/null 2>&1 || systemd-sysusers --inline 'u etcdd 379 "etcdd" /var/lib/etcdd'
# A renewal must work while the share is away.
[ -e $started ] || [ -z "$backup" ] || check_backup_directory

install -d -m 755 /etc/default
[ -d /etc/etcdd ] || install -d -m 755 /etc/etcdd
for file in $secrets ca.crt server.crt; do
  [ ! -e "$folder/$file" ] || put "$file" "/etc/etcdd/$file"
done
restart=false
if ! { same "$folder/etcdd.env" $started && same $settings $started; }; then
  restart=true
fi
put etcdd.env $settings
put etcdd.env $installed
systemctl daemon-reload

# The package comes after the settings, so it never starts a cluster of one without TLS. With
# --force-confold, dpkg keeps the settings and asks no question.
if [ -n "$package" ]; then
  export ETCDD_DO_NOT_START=yes
  DEBIAN_FRONTEND=noninteractive apt-get install --yes -o Dpkg::Options::=--force-confold \
    "$(realpath -- "$package")"
fi

case $(readlink "/proc/$(member_process)/exe") in *' (deleted)') restart=true ;; esac

if [ ! -e $started ] || ! $had_service; then
  [ ! -d /var/lib/etcdd/member ] ||
    echo "Note: /var/lib/etcdd has data. If $name does not join, see: systemctl status etcdd"
  systemctl enable etcdd
  # A first start must not wait, because the cluster forms only when all members run.
  systemctl restart --no-block etcdd
elif [ "$(systemctl is-active etcdd)" = inactive ]; then
  # It may be a voter of the old site after a failover.
  echo "Note: $name was stopped, and stays so. To start it, run: systemctl enable --now etcdd"
elif $restart; then
  # This waits, so that a loop over the machines stops one member at a time.
  echo "Restarting $name, because its settings or its program have changed."
  systemctl restart etcdd
fi
put etcdd.env $started
echo "Installed $name. To read its log, run: journalctl -u etcdd"
