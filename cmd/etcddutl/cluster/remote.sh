#!/bin/sh
# What `etcddutl cluster` runs on a machine. A shell of root reads this text from ssh, and then one
# request at a time. Each reply ends with a line that has $mark and the exit code.

PATH=$PATH:/usr/local/bin
export LC_ALL=C
settings=/etc/default/etcdd
# Secrets stay below /etc/etcdd. Packages and snapshots may be too large for that file system.
folder=/etc/etcdd/.staged
uploads=/var/lib/etcdd-upload
package_record=/etc/etcdd/.package
restore_record=/etc/etcdd/.restore

reply() { printf '\n%s %s\n' "${mark:?}" "$1"; }

# A request writes to a variable, so it runs to its end even if the connection is lost.
call() {
  output=$( (set -e && "$@") 2>&1 </dev/null 9<&-)
  code=$?
  printf %s "$output"
  reply $code
}

# Like call, for a request that changes nothing. If it hangs, as on a dead disk, this shell still
# ends with the connection, and frees the lock.
look() { (exec 9<&- && call "$@") & }

clean_up() {
  rm -rf $folder $uploads
  rmdir /etc/etcdd 2>/dev/null || true
}

# lock SECONDS. This shell holds the lock until it ends. Every machine has that directory.
# A power cut may have left the files of an earlier run.
lock() {
  exec 9</etc/default
  flock -w "$1" 9 && clean_up && trap clean_up EXIT && trap exit HUP INT PIPE TERM
  reply $?
}

# receive folder|uploads NAME BYTES. The bytes follow the first reply.
receive() {
  [ "$1" = folder ] && place=$folder || place=$uploads
  [ -d /etc/etcdd ] || install -d -m 755 /etc/etcdd
  install -d -m 700 "$place"
  reply 0
  # After a failure, the shell must not read the remaining bytes as commands.
  head -c "$3" >"$place/$2" && [ "$(stat -c %s "$place/$2")" = "$3" ] || exit
  reply 0
}

setting() {
  sed -n "s/[[:space:]]*\$//; s/^$1=//p" $settings 2>/dev/null |
    sed -n "s/^['\"]\(.*\)['\"]\$/\1/; \$p"
}

# metrics URL
metrics() {
  socket=$(echo "$1" | tr -d '[]' |
    sed -n 's|,.*||; s|^http://\(.*\):\([0-9]*\)$|/dev/tcp/\1/\2|p')
  # shellcheck disable=SC2016
  timeout 5 bash -c 'exec 3<>"$0" && printf "GET /metrics HTTP/1.0\r\n\r\n" >&3 && cat <&3' \
    "$socket" 2>/dev/null
}

program_stamp() { stat -Lc '%i %s %Y' "$(command -v etcdd)"; }

# copies NAME: the member's folders that scp has left in a home directory. One that lies beside ca
# is a part of the operator's directory.
copies() {
  token=$(setting ETCD_INITIAL_CLUSTER_TOKEN)
  for home in . ~root; do
    [ ! -e "$home/ca" ] && [ -e "$home/$1/install.sh" ] &&
      grep -qsF "TOKEN=${token:-none}" "$home/$1/etcdd.env" && echo "$home/$1"
  done
  true
}

# probe NAME: prints a line "KEY VALUE" for each fact. No secret file leaves the machine.
probe() {
  set +e
  exec 2>/dev/null
  systemctl cat etcdd >/dev/null &&
    echo "version $(etcdd --version | sed -n 's/^etcdd Version: //p')"
  echo "state $(systemctl is-active etcdd)"
  echo "substate $(systemctl show --value --property SubState etcdd)"
  running=/proc/$(systemctl show --value --property MainPID etcdd)/exe
  path=$(readlink "$running")
  [ "$path" = "${path% (deleted)}" ] ||
    [ "$(sha256sum <"$running")" = "$(sha256sum <"${path% (deleted)}")" ] || echo new-program
  sed -n "s/^\([0-9a-f]*\) $(program_stamp)\$/package \1/p" $package_record
  data=$(setting ETCD_DATA_DIR) wal=$(setting ETCD_WAL_DIR)
  ls "${wal:-${data:-/var/lib/etcdd}/member/wal}"/*.wal >/dev/null && echo data
  # In a container, root may lack the right to read the link.
  if [ -d "${running%/exe}" ]; then
    # Without settings, the package's cluster of one has its metrics on the client port.
    url=$(setting ETCD_LISTEN_METRICS_URLS)
    metrics "${url:-http://127.0.0.1:2379}" |
      sed -n 's/^etcd_server_has_leader 1$/leader/p
        s/^etcd_debugging_mvcc_current_revision/revision/p'
  fi
  grep -qE '^[^#;]*(ETCD_(INITIAL_CLUSTER|LISTEN_(CLIENT|PEER)_URLS|CONFIG_FILE)=|--config-file)' \
    /etc/systemd/system/etcdd.service.d/*.conf && echo drop-in
  [ -z "$(copies "$1")" ] || echo copy
  [ ! -e $settings ] || echo "settings $(base64 -w 0 $settings)"
  cd /etc/etcdd || return 0
  for file in .installed.env .started.env .new-secrets .restore .applied.log membership.log \
    clients.crl; do
    [ ! -e $file ] || echo "$file $(base64 -w 0 $file)"
  done
  sha256sum -- * | sed 's/^\([0-9a-f]*\)  \(.*\)/hash:\2 \1/'
  tr -d ' \t\r' <peer.secret | while read -r line || [ -n "$line" ]; do
    echo "secret:$(printf %s "$line" | sha256sum | cut -c 1-64)"
  done
  true
}

last_error() {
  set +e
  exec 2>/dev/null
  systemctl show --value --property StatusText etcdd
  journalctl -u etcdd -n 200 | grep -E '"level":"(error|fatal|panic)"' | tail -n 1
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

# The member goes on with its settings, so the new files must fit those.
update_files() {
  cp /etc/etcdd/.started.env $folder/etcdd.env
  install_member '' '' ETCDD_NO_RESTART=yes
}

# The settings go last, because they show whose the other files are.
delete_copies() {
  copies "$1" | while read -r copy; do
    (cd "$copy" && rm -f peer.secret backup.key backup.credentials server.key etcdd.env)
  done
}

# So does the unit's copy of them. Old data would keep the machine from joining a cluster again.
retire() {
  stop_member
  etcddutl set-aside --env-file $settings --yes || true
  delete_copies "$1"
  rm -rf /etc/etcdd/*
  rm -f $settings
  rm -rf /etc/etcdd
}

# It must stay stopped even if the machine reboots.
stop_member() { systemctl disable --now etcdd; }

start_member() {
  systemctl enable etcdd
  systemctl start --no-block etcdd
}

# restore ARGUMENT...
restore() {
  if ! etcddutl restore --help | grep -q -e --dry-run; then
    echo "Error: its etcddutl is older than 1.3.0, and cannot try a restore. Upgrade it first"
    return 1
  fi
  [ ! -d $uploads ] || cd $uploads
  etcddutl restore --env-file $settings -w json "$@"
}

# record FILE TEXT
record() {
  printf %s "$2" >"$1.new"
  sync "$1.new"
  mv -f "$1.new" "$1"
  sync /etc/etcdd
}

record_changes() { record /etc/etcdd/membership.log "$1"; }
record_applied() { record /etc/etcdd/.applied.log "$1"; }
record_restore() { record $restore_record "$1"; }

forget_restore() {
  rm -f $restore_record
  sync /etc/etcdd
}
