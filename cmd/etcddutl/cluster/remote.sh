#!/bin/sh
# What `etcddutl cluster` runs on a machine. A shell of root reads this text, restore.sh,
# survey.sh and session.sh from ssh, and then one request at a time.

PATH=$PATH:/usr/local/bin
export LC_ALL=C TZ=UTC0
settings=/etc/default/etcdd
# Secrets stay below /etc/etcdd. Packages and snapshots may be too large for that file system.
folder=/etc/etcdd/.staged
uploads=/var/lib/etcdd-upload
package_record=/etc/etcdd/.package
units=/etc/systemd/system
start_guard=$units/etcdd.service.d/start-only-if-enabled.conf

# The workstation reads the settings, and passes their values as arguments.
print_settings() { [ ! -e $settings ] || echo "settings $(base64 -w 0 $settings)"; }

# as_member COMMAND... A drop-in may give the service another user, or more groups.
as_member() (
  unit=$(systemctl show --property User,Group,SupplementaryGroups etcdd) || true
  of_unit() { printf '%s\n' "$unit" | sed -n "s/^$1=//p" | grep .; }
  user=$(of_unit User || echo etcdd)
  groups=$({ id -G "$user" && of_unit SupplementaryGroups; } | paste -s -d ' ' | tr ' ' ,)
  exec setpriv --reuid "$user" --regid "$(of_unit Group || echo etcdd)" --groups "$groups" "$@"
)

# path_of PROGRAM. The package's unit runs the one in /usr/bin, and the tarball's unit the one in
# /usr/local/bin, even if PATH leads to another or to none.
path_of() {
  if [ -e /var/lib/dpkg/info/etcdd.md5sums ] && [ -x "/usr/bin/$1" ] &&
    ! systemctl show --property ExecStart etcdd | grep -q /usr/local/bin/etcdd; then
    echo "/usr/bin/$1"
  elif [ -x "/usr/local/bin/$1" ]; then
    echo "/usr/local/bin/$1"
  else
    command -v "$1"
  fi
}

run_tool() { "$(path_of etcddutl || echo etcddutl)" "$@"; }

# metrics URL
metrics() {
  socket=$(echo "$1" | tr -d '[]' |
    sed -n 's|,.*||; s|^http://\(.*\):\([0-9]*\)$|/dev/tcp/\1/\2|p')
  # shellcheck disable=SC2016
  timeout 5 bash -c 'exec 3<>"$0" && printf "GET /metrics HTTP/1.0\r\n\r\n" >&3 && cat <&3' \
    "$socket" 2>/dev/null
}

program_stamp() { stat -Lc '%i %s %Y' "$(path_of etcdd)"; }

# print_copies NAME: the path and settings of that folder, if scp has left it in a home directory.
# One that lies beside ca is a part of the operator's directory.
print_copies() {
  for copy in "./$1" ~root/"$1"; do
    [ ! -e "${copy%/*}/ca" ] && [ -e "$copy/install.sh" ] && [ -f "$copy/etcdd.env" ] &&
      echo "copy:$(printf %s "$copy" | base64 -w 0)" \
        "$(head -c 65536 "$copy/etcdd.env" | base64 -w 0)"
  done
}

# print_environment /proc/PID: a hash of each NAME=VALUE, since a value may be a secret.
print_environment() {
  # shellcheck disable=SC2016
  bash -c 'while IFS= read -r -d "" each; do
      echo "variable:$(printf %s "$each" | sha256sum | cut -c 1-64)"
    done' <"$1/environ"
}

# print_unusable FILE...: those that would fail the member's start, each on a line in base64.
# Probe::FilesToStart explains their prefixes.
# shellcheck disable=SC2016
print_unusable() {
  # The member creates missing directories. The file may be on a share that hangs.
  can_write='while [ ! -e "$1" ]; do set -- "$(dirname -- "$1")"; done; [ -w "$1" ]'
  list='for file; do
    path=/${file#*/}
    case $file in
      written:*) timeout -s KILL 3 sh -c "$0" sh "$path" >/dev/null 2>&1 ;;
      may-be-empty:*) [ -r "$path" ] ;;
      *) [ -r "$path" ] && { [ -s "$path" ] || [ ! -f "$path" ]; } ;;
    esac || { printf %s "$path" | base64 -w 0 && echo; }
  done'
  # Before the package is installed, its user does not exist.
  as_member sh -c "$list" "$can_write" "$@" || sh -c "$list" "$can_write" "$@"
}

# probe NAME DATA_DIR WAL_DIR METRICS_URLS ARCHIVE_DIR FILE...: prints a line "KEY VALUE" for each
# fact. No secret file leaves the machine.
probe() {
  set +e
  exec 2>/dev/null
  systemctl cat etcdd >/dev/null &&
    echo "version $("$(path_of etcdd)" --version | sed -n 's/^etcdd Version: //p')"
  case $(systemctl is-enabled etcdd) in
    disabled | linked | indirect | masked* | *-runtime) echo disabled ;;
  esac
  # After a power cut, only dpkg-query knows the last state.
  # shellcheck disable=SC2016
  case $(dpkg-query --show --showformat '${Status}' etcdd) in
    *half-* | *unpacked) echo unfinished-package ;;
  esac
  echo "state $(systemctl is-active etcdd)"
  echo "substate $(systemctl show --value --property SubState etcdd)"
  running=/proc/$(systemctl show --value --property MainPID etcdd)/exe
  path=$(readlink "$running")
  [ "$path" = "${path% (deleted)}" ] ||
    [ "$(sha256sum <"$running")" = "$(sha256sum <"${path% (deleted)}")" ] || echo new-program
  sed -n "s/^\([0-9a-f]*\) $(program_stamp)\$/package \1/p" $package_record
  ls "$3"/*.wal >/dev/null && echo data
  [ ! -e "$2/member/etcdd.version" ] || echo etcdd-data
  for file in failover bootstrap; do
    path=$2/member/snap/etcdd.$file
    [ ! -e "$path" ] || echo "$file $(base64 -w 0 "$path")"
  done
  # A share may hang.
  [ -z "$5" ] || as_member timeout -s KILL 3 test -w "$5" >/dev/null || echo unwritable-archive
  # Someone may have edited the settings, and restarted the member by hand.
  [ "$(sha256sum <$settings)" = "$(sha256sum </etc/etcdd/.started.env)" ] ||
    print_environment "${running%/exe}"
  # In a container, root may lack the right to read the link.
  if [ -d "${running%/exe}" ]; then
    metrics "$4" | sed -nE 's/^etcd_server_has_leader 1$/leader/p
      s/^etcd_server_has_leader 0$/no-leader/p
      s/^etcd_debugging_mvcc_current_revision/revision/p
      s/^etcdd_build_info\{version="(.*)"\} 1$/running-version \1/p'
  fi
  # Drop-ins have the syntax of units, which etcddutl does not read. This takes no value from them.
  grep -qE '^[^#;]*(ETCD_(INITIAL_CLUSTER|LISTEN_(CLIENT|PEER)_URLS|CONFIG_FILE)=|--config-file)' \
    /etc/systemd/system/etcdd.service.d/*.conf && echo drop-in
  print_copies "$1"
  print_settings
  shift 5
  print_unusable "$@" | sed 's/^/missing:/'
  cd /etc/etcdd || return 0
  for file in .installed.env .started.env .new-secrets .restore .applied.log membership.log \
    clients.crl .issued.pem server.crt; do
    [ ! -e $file ] || echo "$file $(base64 -w 0 $file)"
  done
  sha256sum -- * | sed 's/^\([0-9a-f]*\)  \(.*\)/hash:\2 \1/'
  # shellcheck disable=SC2016,SC2035
  as_member sh -c 'for file; do [ -r "$file" ] || echo "unreadable:$file"; done' sh *
  tr -d ' \t\r' <peer.secret | while read -r line || [ -n "$line" ]; do
    echo "secret:$(printf %s "$line" | sha256sum | cut -c 1-64)"
  done
  true
}

# Of the member's last start.
last_error() {
  set +e
  exec 2>/dev/null
  systemctl show --value --property StatusText etcdd
  start=$(systemctl show --value --property InvocationID etcdd)
  [ -z "$start" ] || journalctl -u etcdd -n 200 "_SYSTEMD_INVOCATION_ID=$start" |
    grep -E '"level":"(error|fatal|panic)"' | tail -n 1
  true
}

# install_member PACKAGE HASH VARIABLE=VALUE...; the first two may be empty.
install_member() {
  package=$1 hash=$2
  shift 2
  env "$@" sh $folder/install.sh ${package:+"$uploads/$package"}
  [ -z "$package" ] || echo "$hash $(program_stamp)" >$package_record
  rm -rf $folder
}

# The settings that `cluster adopt` has found become those to which install.sh rolls back.
keep_found_settings() {
  install -d -m 755 /etc/etcdd
  for copy in /etc/etcdd/.installed.env /etc/etcdd/.started.env; do
    install -m 640 -o root -g etcdd $settings $copy.new
    sync $copy.new
    mv -f $copy.new $copy
  done
  sync /etc/etcdd
}

# This file exists from a member's switch until the hashes of all members have been equal.
record_uncompared() { record /etc/etcdd/.uncompared ''; }
forget_uncompared() { rm -f /etc/etcdd/.uncompared; }

# revoke LIST. It needs neither the settings nor a program of etcdd.
revoke() {
  list=/etc/etcdd/clients.crl
  install -m 640 -o root -g etcdd /dev/null $list.new
  record $list "$1"
}

# delete_copies FOLDER... The settings go last, because they show whose the other files are.
delete_copies() {
  for copy; do
    (cd "$copy" && rm -f peer.secret backup.key backup.credentials server.key etcdd.env)
  done
}

# retire FOLDER... Here too the settings go last, and so does the unit's copy of them. Old data
# would keep the machine from joining a cluster again.
retire() {
  # An install may have failed before the unit was there.
  stop_member || ! systemctl cat etcdd >/dev/null 2>&1 || return
  run_tool set-aside --env-file $settings --yes || true
  delete_copies "$@"
  rm -rf /etc/etcdd/*
  rm -f $settings $units/etcdd-allow.* $units/etcdd.service.d/own-certificates.conf
  rm -rf /etc/etcdd
  sync /etc "${settings%/*}" # such a machine is often switched off next
}

# It must stay stopped even if the machine reboots, or if another unit wants it. A full disk must
# not prevent the stop. `systemctl disable` would also delete aliases, and a unit that is a link.
stop_member() {
  mkdir -p "${start_guard%/*}" || true
  cat >$start_guard <<END || true
# etcddutl cluster has stopped this member. To start it anyway: systemctl enable --now etcdd
[Unit]
AssertPathIsSymbolicLink=$units/multi-user.target.wants/etcdd.service
END
  rm -f $units/*.wants/etcdd.service
  sync $start_guard $units/*.wants || true
  systemctl daemon-reload || true
  systemctl stop etcdd
}

enable_member() {
  rm -f $start_guard
  systemctl enable etcdd
  sync "${start_guard%/*}" $units/*.wants 2>/dev/null || true
}

start_member() {
  enable_member
  systemctl start --no-block etcdd
}

# record FILE TEXT
record() {
  printf %s "$2" | cat >"$1.new" # unlike the shell, cat says that the disk is full
  sync "$1.new"
  mv -f "$1.new" "$1"
  sync /etc/etcdd
}

record_changes() { record /etc/etcdd/membership.log "$1"; }
record_clients() { record /etc/etcdd/.issued.pem "$1"; }
record_applied() { record /etc/etcdd/.applied.log "$1"; }
