#!/bin/sh
# Installs the member in this folder as the systemd service etcdd. Run it as root on its machine:
#
#   sh install.sh [PACKAGE.deb]
#
# Leave out the package if the service is installed already. You can run the script again at any
# time. It restarts the member only for new settings or a new program. If that fails, it puts the
# earlier files back. ETCDD_WAIT_SECONDS says how long a member may take to serve again.
set -eu

folder=$(dirname -- "$0")
package=${1-}
settings=/etc/default/etcdd
# Two copies of $settings. One shows this script and the unit whether that file has changed. The
# other is written last, so the run after an interrupted one still restarts the member.
installed=/etc/etcdd/.installed.env
started=/etc/etcdd/.started.env
secrets='peer.secret backup.key backup.credentials'
tls_files='ca.crt clients.crl server.key server.crt'
wait_seconds=${ETCDD_WAIT_SECONDS:-60}
# A member that did not serve may need the others first. This is only the time to see it exit.
watch_seconds=2

fail() {
  printf 'Error: %s\n' "$*" >&2
  exit 1
}

# Minimal systems lack cmp.
if command -v cmp >/dev/null; then
  same() { cmp -s -- "$1" "$2"; }
else
  same() { [ -e "$1" ] && [ -e "$2" ] && [ "$(sha256sum <"$1")" = "$(sha256sum <"$2")" ]; }
fi

# setting VARIABLE [FILE]
setting() {
  sed -n "s/[[:space:]]*\$//; s/^$1=//p" "${2-$folder/etcdd.env}" |
    sed -n "s/^['\"]\(.*\)['\"]\$/\1/; \$p"
}

# The package's own file has only comments.
has_settings() { grep -qs '^[[:space:]]*[^#;[:space:]]' $settings; }

# Prints 0 if the member does not run.
member_process() { systemctl show --value --property MainPID etcdd; }

check_folder() {
  for file in etcdd.env ca.crt server.crt server.key $secrets; do
    case $file in
      backup.*) grep -q "^[A-Z_]*=/etc/etcdd/$file" "$folder/etcdd.env" || continue ;;
    esac
    [ -s "$folder/$file" ] || fail "$folder/$file is missing or empty. Copy the whole folder again."
  done
}

# verify_folder finds more, but the machine may not have that command yet.
check_lines() {
  value="(\"[^\"\\]*\"|'[^']*'|[^\"'[:space:]].*)?"
  line=$(grep -anE -m 1 "^\s*(export\s|\w+\s*=$value\s+#)" "$folder/etcdd.env") || return 0
  words=${line#*:}
  fail "$folder/etcdd.env: line ${line%%:*} (${words%%=*}): systemd knows neither \`export\` nor" \
    "a comment after a value. Write only VARIABLE=VALUE."
}

verify_folder() {
  if etcddutl init --help 2>/dev/null | grep -q '^ *verify '; then
    etcddutl init verify --dir "$folder"
  else
    echo "Note: the TLS files are not checked, because that needs an etcddutl newer than 1.2.0."
  fi
}

check_address() {
  address=$(setting ETCD_LISTEN_PEER_URLS | sed 's|,.*||; s|.*//||; s|:[0-9]*$||' | tr -d '[]')
  case $address in 0.0.0.0 | :: | 127.*) return ;; esac
  found=$(ip -o address show to "$address" 2>/dev/null) || return 0 # ip may be missing
  [ -n "$found" ] || fail "this machine does not have the address $address of $name." \
    "Install the folder that was written for this machine."
}

check_secret_stays() {
  [ ! -e "$folder/$1" ] || [ ! -e "/etc/etcdd/$1" ] || same "$folder/$1" "/etc/etcdd/$1" ||
    fail "/etc/etcdd/$1 differs from $folder/$1, and this script overwrites no secret." \
      "Check that this is the right folder. If the cluster's directory is lost, do not install a" \
      "new one. docs/tls-cluster.md shows how to rebuild it, and how to change a secret."
}

check_nothing_is_lost() {
  for file in $secrets; do check_secret_stays "$file"; done
  # The same member of the same cluster gets a new key when the CA is rotated.
  if [ ! -e /etc/etcdd/peer.secret ] || [ ! -e $installed ] ||
    [ "$(setting ETCD_NAME $installed)" != "$name" ]; then
    check_secret_stays server.key
  fi
  if has_settings; then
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

# copy SOURCE TARGET
copy() { install -m 640 -o root -g etcdd -- "$1" "$2" && sync "$2"; }

# stage FILE TARGET. All files are written before the first is renamed, so a full disk changes
# nothing, and roll_back needs no space.
stage() {
  [ -e "$folder/$1" ] || return 0
  if same "$folder/$1" "$2" && [ "$(stat -c '%a %U %G' "$2")" = '640 root etcdd' ]; then return; fi
  targets="$targets $2"
  rm -f "$2.earlier"
  copy "$folder/$1" "$2.new"
  [ ! -e "$2" ] || copy "$2" "$2.earlier"
}

# Renames each target's file with that suffix, so a running member reads no partly written file.
switch_to() {
  for target in $targets; do
    [ ! -e "$target.$1" ] || mv -f "$target.$1" "$target"
  done
  sync /etc/etcdd /etc/default
}

put_files() {
  for file in $secrets $tls_files; do stage "$file" "/etc/etcdd/$file"; done
  stage etcdd.env $settings
  stage etcdd.env $installed
  # After an interrupted run, or in an emptied file, the present settings have never worked.
  if [ -e $started ] && ! same $settings $started &&
    { same $settings $installed || ! has_settings; }; then
    targets="$targets $settings $installed"
    copy $started $settings.earlier
    copy $started $installed.earlier
  fi
  switch_to new
}

clean_up() {
  for target in $targets; do rm -f "$target.new" "$target.earlier"; done
}

# With --force-confold, dpkg keeps the settings and asks no question.
install_package() {
  [ -n "$package" ] || return 0
  ETCDD_DO_NOT_START=yes DEBIAN_FRONTEND=noninteractive \
    apt-get install --yes -o Dpkg::Options::=--force-confold "$(realpath -- "$package")"
}

has_exited() {
  case $(systemctl show --value --property SubState etcdd) in
    auto-restart* | failed*) return 0 ;;
    *) return 1 ;;
  esac
}

# A service stays active when its cluster loses the quorum. So this asks the member, for longer than
# an election takes. It uses bash, because minimal systems lack curl.
has_no_leader() {
  socket=$(setting ETCD_LISTEN_METRICS_URLS $started | tr -d '[]' |
    sed -n 's|,.*||; s|^http://\(.*\):\([0-9]*\)$|/dev/tcp/\1/\2|p')
  for _ in 1 2 3 4 5; do
    # shellcheck disable=SC2016
    timeout 5 bash -c 'exec 3<>"$0" && printf "GET /metrics HTTP/1.0\r\n\r\n" >&3 && cat <&3' \
      "$socket" 2>/dev/null | grep -qx 'etcd_server_has_leader 0' || return 1
    sleep 1
  done
}

# Fails if the member exits. One that was serving must serve again, so that a loop over the machines
# stops one member at a time.
restart_member() {
  if $was_serving; then
    timeout --foreground "$wait_seconds" systemctl restart etcdd
  else
    systemctl restart --no-block etcdd || return
    timeout --foreground $watch_seconds systemctl start etcdd || { [ $? = 124 ] && ! has_exited; }
  fi
}

# roll_back CAUSE
roll_back() {
  set +e # nobody may be left to read the output
  trap - INT TERM
  cause=$1
  [ "$wait_seconds" -ge 60 ] || wait_seconds=60
  ! has_exited || cause="$name exited at its start"
  journalctl -u etcdd -n 10 >&2 2>/dev/null
  if [ -n "$targets" ]; then
    switch_to earlier
    restart_member && fail "$cause. It runs with its earlier files again. Find the cause with" \
      "\`journalctl -u etcdd\`, and correct the folder."
  fi
  fail "$cause, and it does not serve with its earlier files either. Install no other member" \
    "until it does. See \`systemctl status etcdd\`.${package:+ It may need the earlier package.}"
}

[ "$(id -u)" = 0 ] || fail "only root can install a member. Run the script with sudo."
[ $# -le 1 ] || fail "the script takes one package, and got $#. Name the one to install."
[ "$wait_seconds" -gt 0 ] 2>/dev/null || fail "ETCDD_WAIT_SECONDS must be a positive number."
had_service=true
systemctl cat etcdd >/dev/null 2>&1 || had_service=false
if [ -n "$package" ]; then
  [ -f "$package" ] || fail "there is no file $package. Copy the package to this machine."
elif ! $had_service; then
  fail "the service etcdd is not installed. Name the Debian package after this script," \
    "or install the tarball's service first."
fi
check_folder
check_lines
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
has_new_settings=true
if same "$folder/etcdd.env" $started && same $settings $started; then has_new_settings=false; fi
targets=
trap clean_up EXIT

if $had_service; then
  # The new program must check the folder, because only it knows a new setting.
  install_package
  verify_folder
  put_files
else
  # The package comes after the settings, so it never starts a cluster of one without TLS.
  put_files
  install_package
  verify_folder
fi
# A lost connection must not end the script between a failed restart and the rollback.
trap '' HUP PIPE
systemctl daemon-reload

restart=false
if $has_new_settings || has_exited; then restart=true; fi
case $(readlink "/proc/$(member_process)/exe") in *' (deleted)') restart=true ;; esac

state=$(systemctl is-active etcdd) || true
was_serving=false
if [ ! -e $started ] || ! $had_service; then
  [ ! -d /var/lib/etcdd/member ] ||
    echo "Note: /var/lib/etcdd has data. If $name does not join, see: systemctl status etcdd"
  systemctl enable etcdd
  restart_member || fail "$name exited at its start. Find the cause with: journalctl -u etcdd"
elif [ "$state" = inactive ]; then
  # It may be a voter of the old site after a failover.
  echo "Note: $name was stopped, and stays so. To start it, run: systemctl enable --now etcdd"
elif $restart; then
  if [ "$state" = active ] && ! has_no_leader; then was_serving=true; fi
  echo "Restarting $name, because its settings or its program have changed." || true
  trap 'roll_back "the restart of $name was interrupted"' INT TERM
  restart_member || roll_back "$name did not serve within $wait_seconds s (ETCDD_WAIT_SECONDS)"
  trap - INT TERM
  $was_serving || echo "Note: $name was not serving, so the script has not waited for it."
fi
if $has_new_settings; then
  copy "$folder/etcdd.env" $started.new
  mv -f $started.new $started
  sync /etc/etcdd
fi
echo "Installed $name. To read its log, run: journalctl -u etcdd"
