#!/bin/sh
# Installs the member in this folder as the systemd service etcdd. Run it as root on its machine:
#
#   sh install.sh [PACKAGE.deb | TARBALL.tar.gz]
#
# Leave out the package if the service is installed already. You can run the script again at any
# time. It restarts the member only for new settings, secrets or a new program. If that fails, it
# puts the earlier files back. It reads these variables:
#
#   ETCDD_WAIT_SECONDS=N       how long a member may take to serve again
#   ETCDD_ALLOW_DOWNTIME=yes   restart a voter that the quorum needs because another one is down
#   ETCDD_START=yes            also start a member that was stopped
#   ETCDD_START=no             leave a member that does not run stopped and disabled, even a new one
#   ETCDD_NO_RESTART=yes       install only the files that a running member reloads
#   ETCDD_BESIDE_ETCD=yes      with ETCDD_START=no: install although this machine runs etcd
set -eu

folder=$(dirname -- "$0")
package=${1-}
settings=/etc/default/etcdd
# Two copies of $settings. One shows this script and the unit whether that file has changed. The
# other is written last, so the run after an interrupted one still restarts the member.
installed=/etc/etcdd/.installed.env
started=/etc/etcdd/.started.env
# Exists from a change of $secrets until the member has restarted.
new_secrets=/etc/etcdd/.new-secrets
units=/etc/systemd/system
# `etcddutl cluster` leaves this drop-in when it stops a member.
start_guard=$units/etcdd.service.d/start-only-if-enabled.conf
secrets='peer.secret backup.key'
reloaded_files='adopted.env backup.credentials ca.crt clients.crl membership.log server.key
  server.crt'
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

tool_path() { path_of etcddutl || echo etcddutl; }

run_tool() { "$(tool_path)" "$@"; }

is_too_old() { case $1 in 0.* | 1.[0-4].*) ;; *) return 1 ;; esac }

# Fails if the machine has no etcddutl that runs.
tool_version() { run_tool version | sed -n 's/^etcddutl version: //p' | grep .; }

check_tool() {
  version=$(tool_version) ||
    fail "$(tool_path) does not run. Install a package or tarball that fits this machine."
  ! is_too_old "$version" ||
    fail "etcddutl is older than 1.5.0, which is too old for this script. Give it a newer" \
      "package. Upgrade a running cluster to 1.5.0 first (docs/upgrades.md)."
}

check_package_is_not_too_old() {
  case $package in
    *.tar.gz) given=$(tar -tzf "$package" 2>/dev/null | sed -n 's/^etcdd-v\([0-9.]*\).*/\1/p; q') ;;
    *) given=$(dpkg-deb --field -- "$package" Version 2>/dev/null) || true ;;
  esac
  ! is_too_old "$given" || fail "the package has etcdd $given, which is too old for this script." \
    "Give 1.5.0 or later."
}

# etcddutl reads the settings files: that of `cluster apply`, or else this machine's.
read_values() {
  values=${ETCDD_VALUES-}
  if [ -z "$values" ] && version=$(tool_version 2>/dev/null) && ! is_too_old "$version"; then
    values=$(run_tool init verify --values --dir "$folder")
  fi
  [ -n "$values" ] || check_lines
}

# setting VARIABLE [FILE]. Without $values, the script is run by hand on a machine that has no
# etcddutl yet, or one that is too old. The checks must come before the package, so only then
# sed and grep read the files. They know only lines of the form that init writes.
setting() {
  file_of_value=${2-$folder/etcdd.env}
  if [ -n "$values" ]; then
    printf '%s\n' "$values" | sed -n "s/^${file_of_value##*/} $1 //p"
  else
    sed -n "s/[[:space:]]*\$//; s/^$1=//p" "$file_of_value" |
      sed -n "s/^['\"]\(.*\)['\"]\$/\1/; \$p"
  fi
}

# The package's own file has only comments.
has_settings() {
  if [ -n "$values" ]; then
    [ "$(setting ONLY_COMMENTS $settings)" != yes ]
  else
    grep -qs '^[[:space:]]*[^#;[:space:]]' $settings
  fi
}

# Prints 0 if the member does not run.
member_process() { systemctl show --value --property MainPID etcdd; }

# check_files FILE...
check_files() {
  for file; do
    [ -s "$folder/$file" ] || fail "$folder/$file is missing or empty. Copy the whole folder again."
  done
}

check_backup_files() {
  for variable in ETCD_BACKUP_KEY_FILE AWS_SHARED_CREDENTIALS_FILE; do
    path=$(setting $variable)
    case $path in /etc/etcdd/backup.key | /etc/etcdd/backup.credentials)
      check_files "${path##*/}"
      ;;
    esac
  done
}

# For a machine without etcddutl's reader. verify_folder finds more.
check_lines() {
  value="(\"[^\"\\]*\"|'[^']*'|[^\"'[:space:]].*)?"
  line=$(grep -anE -m 1 "^\s*(export\s|\w+\s*=$value\s+#)" "$folder/etcdd.env") || return 0
  words=${line#*:}
  fail "$folder/etcdd.env: line ${line%%:*} (${words%%=*}): systemd knows neither \`export\` nor" \
    "a comment after a value. Write only VARIABLE=VALUE."
}

# Such a member has the operator's own certificates, outside of the folder.
is_adopted() { [ -e "$folder/adopted.env" ]; }

verify_folder() {
  (check_tool) || return
  ! is_adopted || run_tool cluster machine allow --settings "$folder/etcdd.env" || return
  run_tool init verify --dir "$folder"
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

# Then the new file is a step of a rotation.
shares_peer_secret() {
  grep -E '^[^#].{31}' "$folder/peer.secret" | grep '[[:alnum:]]' |
    grep -qsFxf - /etc/etcdd/peer.secret
}

check_nothing_is_lost() {
  shares_peer_secret || check_secret_stays peer.secret
  check_secret_stays backup.key
  # The same member of the same cluster gets a new key when the CA is rotated.
  if [ ! -e /etc/etcdd/peer.secret ] || [ ! -e $installed ] ||
    [ "$(setting ETCD_NAME $installed)" != "$name" ]; then
    check_secret_stays server.key
    check_secret_stays backup.credentials
  fi
  if has_settings; then
    same $settings $installed || same $settings "$folder/etcdd.env" ||
      fail "$settings has settings that this script did not install." \
        "Add those that you need to etcdd.env, and move $settings away."
  fi
}

# An editor may have added a byte order mark or carriage returns.
changes_in() { [ ! -e "$1" ] || tr -d '\357\273\277\r' <"$1" | grep . || true; }

check_folder_is_not_older() {
  log=/etc/etcdd/membership.log
  [ -e $log ] || return 0
  case $(changes_in "$folder/membership.log") in "$(changes_in $log)"*) return ;; esac
  fail "$log has a membership change that this folder lacks. Install the folder of the" \
    "newest copy of the directory. If this is it, put that file's lines back into its copy."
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
  case $(setting ETCD_BACKUP_READ_ONLY) in 1 | [tT] | true | True | TRUE) return 0 ;; esac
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

# Only directly below a mount point. On an unmounted share, the backup would go to the local disk.
create_backup_directory() {
  share=$(dirname -- "$backup")
  [ -e "$backup" ] || [ "$share" = / ] || ! mountpoint -q -- "$share" ||
    install -d -m 700 -o etcdd -g etcdd -- "$backup" || true
}

# as_member COMMAND... A drop-in may give the service another user, or more groups.
as_member() (
  unit=$(systemctl show --property User,Group,SupplementaryGroups etcdd) || true
  of_unit() { printf '%s\n' "$unit" | sed -n "s/^$1=//p" | grep .; }
  user=$(of_unit User || echo etcdd)
  groups=$({ id -G "$user" && of_unit SupplementaryGroups; } | paste -s -d ' ' | tr ' ' ,)
  exec setpriv --reuid "$user" --regid "$(of_unit Group || echo etcdd)" --groups "$groups" "$@"
)

can_write() { as_member test -w "$1"; }

# Below a directory that is not the member's, a missing parent may be a share that is not mounted.
can_create() {
  [ ! -e "$1" ] || return
  parent=$(dirname -- "$1")
  ! can_write "$parent" || return 0
  while [ ! -e "$parent" ]; do parent=$(dirname -- "$parent"); done
  [ "$(stat -Lc %U -- "$parent")" = etcdd ] && can_write "$parent"
}

check_backup_directory() {
  can_write "$backup" ||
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
  for file in $secrets $reloaded_files; do stage "$file" "/etc/etcdd/$file"; done
  stage etcdd.env $settings
  stage etcdd.env $installed
  # After an interrupted run, or in an emptied file, the present settings have never worked.
  if [ -e $started ] && ! same $settings $started &&
    { same $settings $installed || ! has_settings; }; then
    targets="$targets $settings $installed"
    copy $started $settings.earlier
    copy $started $installed.earlier
  fi
  ! $has_new_secrets || copy /dev/null $new_secrets
  switch_to new
}

clean_up() {
  for target in $targets; do rm -f "$target.new" "$target.earlier"; done
  [ -z "$unpacked" ] || rm -rf "$unpacked"
}

# put_durably FILE DIRECTORY MODE [OPTION OF mv]. systemd takes an empty unit as masked.
put_durably() {
  place=$2/${1##*/}
  install -D -m "$3" -- "$1" "$place.new"
  sync "$place.new"
  mv -f ${4+"$4"} "$place.new" "$place"
  sync "$2"
}

install_tarball() {
  unpacked=$(mktemp -d /var/tmp/etcdd-XXXXXX)
  tar -xzf "$package" -C "$unpacked" --strip-components 1
  for file in etcdd etcddutl; do put_durably "$unpacked/$file" /usr/local/bin 755; done
  for file in "$unpacked"/systemd/*.conf; do put_durably "$file" /etc/sysusers.d 644; done
  for file in "$unpacked"/systemd/*.service; do
    same "$file" "$units/${file##*/}" || put_durably "$file" $units 644 --backup=numbered
  done
}

# With confold, dpkg keeps the settings and asks no question; with confdef, even if the machine's
# configuration has confnew. After a rollback, dpkg's record has the wrong version, so --reinstall
# is needed.
install_debian_package() (
  export ETCDD_DO_NOT_START=yes NEEDRESTART_SUSPEND=1 DEBIAN_FRONTEND=noninteractive LC_ALL=C
  file=$(realpath -- "$package")
  set -- apt-get install --yes --reinstall --allow-downgrades --no-remove \
    -o Dpkg::Options::=--force-confold,confdef "$file"
  output=$("$@" 2>&1) && code=0 || code=$?
  printf '%s\n' "$output"
  # After a power cut inside dpkg, apt refuses all work. Only its text tells that cause.
  case $code:$output in
    0:*) ;;
    *'dpkg was interrupted'* | *'needs to be reinstalled'*)
      dpkg --force-confold,confdef --unpack "$file" || true
      dpkg --force-confold,confdef --configure -a || true
      "$@"
      ;;
    *)
      # The last lines, which `etcddutl cluster` would quote, do not have dpkg's cause.
      cause=$(printf '%s\n' "$output" | grep -m 1 -A 1 '^dpkg: .*error' | paste -s -d ' ')
      [ -z "$cause" ] || fail "$cause"
      exit "$code"
      ;;
  esac
)

install_package() {
  case $package in
    '') ;;
    *.tar.gz) install_tarball ;;
    *) install_debian_package ;;
  esac
}

# warn_of_other_program SCRIPT. Only a running member shows which program a script starts. This is
# no refusal, because the script can start the package's program only once that is installed.
warn_of_other_program() {
  program=$(head -z -n 1 "/proc/$(member_process)/cmdline" 2>/dev/null | tr -d '\0')
  case $program in "$1") return 0 ;; /*/etcdd) ;; *) return 0 ;; esac
  is_program_of_package "$program" ||
    echo "Warning: the package does not replace $program, which $1 has started. Let that script" \
      "start /usr/bin/etcdd. Then restart the members, one at a time."
}

is_program_of_package() {
  case $(readlink -m -- "$1") in /usr/bin/etcdd | /bin/etcdd) ;; *) return 1 ;; esac
}

# With any other, the service would go on with its present program.
check_kind_of_package() {
  case $package in
    '') ;;
    *.tar.gz) [ ! -e /var/lib/dpkg/info/etcdd.md5sums ] ||
      fail "this machine has the Debian package of etcdd. Give a package, not a tarball." ;;
    *)
      ! grep -qs ^ExecStart=/usr/local/ $units/etcdd.service ||
        fail "this machine has etcdd from a tarball. Give a tarball, not a package."
      runs=$(systemctl show --property ExecStart etcdd | grep -oE '[^ =]*/bin/etcdd ' | head -n 1)
      runs=${runs% }
      # A link or a script may lead to the package's program.
      if ! is_program_of_package "${runs:-/usr/bin/etcdd}"; then
        head -c 2 -- "$runs" 2>/dev/null | grep -q '#!' ||
          fail "the service runs $runs, and the package installs /usr/bin/etcdd." \
            "Remove the unit or drop-in that says so; \`systemctl cat etcdd\` shows it."
        warn_of_other_program "$runs"
      fi
      # apt says what is wrong with a file that is no package.
      given=$(dpkg-deb --field -- "$package" Package 2>/dev/null) || return 0
      [ "$given" = etcdd ] || fail "this is the package $given. Give the package etcdd."
      ;;
  esac
}

# keep_program NAME, for roll_back. After an interrupted run, the copy is there already.
keep_program() {
  [ -n "$package" ] && program=$(path_of "$1") || return 0
  targets="$targets $program"
  if has_new_program && [ -e "$program.earlier" ]; then return; fi
  cp -p -- "$program" "$program.new"
  sync "$program.new"
  mv -f "$program.new" "$program.earlier"
}

# `systemctl disable` would also delete aliases, and a unit that is a link.
disable_member() {
  rm -f $units/*.wants/etcdd.service
  systemctl daemon-reload
}

enable_member() {
  if [ -e $start_guard ]; then
    targets="$targets $start_guard"
    mv -f $start_guard $start_guard.earlier
  fi
  systemctl enable etcdd
}

has_new_program() {
  running=/proc/$(member_process)/exe
  if path=$(readlink "$running"); then
    [ "$path" != "${path% (deleted)}" ] && ! same "$running" "${path% (deleted)}"
  else
    # In a container, root may lack the right to read that link. Then every package counts as new.
    [ -d "${running%/exe}" ] && [ -n "$package" ]
  fi
}

has_exited() {
  case $(systemctl show --value --property SubState etcdd) in
    auto-restart* | failed*) return 0 ;;
    *) return 1 ;;
  esac
}

# It uses bash, because minimal systems lack curl.
metrics() {
  socket=$(setting ETCD_LISTEN_METRICS_URLS $started | tr -d '[]' |
    sed -n 's|,.*||; s|^http://\(.*\):\([0-9]*\)$|/dev/tcp/\1/\2|p')
  # shellcheck disable=SC2016
  timeout 5 bash -c 'exec 3<>"$0" && printf "GET /metrics HTTP/1.0\r\n\r\n" >&3 && cat <&3' \
    "$socket" 2>/dev/null
}

# A service stays active when its cluster loses the quorum. So this asks the member, for longer than
# an election takes.
has_no_leader() {
  for _ in 1 2 3 4 5; do
    metrics | grep -qx 'etcd_server_has_leader 0' || return 1
    sleep 1
  done
}

count_samples() { printf '%s\n' "$samples" | grep -c "^$1" || true; }

# The metrics of the connections change at once, but do not tell a voter from a learner. The
# member's diagnosis does, some seconds later.
check_quorum_stays() {
  [ "${ETCDD_ALLOW_DOWNTIME-}" != yes ] && [ -e $started ] || return 0
  for try in 1 2 3 4 5 6 7 8 9 10; do
    samples=$(metrics) || return 0
    [ "$(count_samples 'etcd_server_is_learner 0')" = 1 ] || return 0
    peers=$(($(count_samples 'etcd_network_known_peers{.* 1$') - 1))
    [ "$(count_samples 'etcd_network_active_peers{.* 1$')" -lt $peers ] || return 0
    if [ $try = 10 ] || [ "$(count_samples 'etcdd_condition.*"member_unreachable"')" != 0 ]; then
      [ "$(count_samples 'etcdd_failures_tolerated [1-9]')" = 0 ] || return 0
    fi
    [ "$(count_samples 'etcd_server_has_leader 0')" = 0 ] || ! has_no_leader || return 0
    sleep 1
  done
  fail "a member is down, and the quorum needs $name. Start that member first. To restart $name" \
    "anyway, set ETCDD_ALLOW_DOWNTIME=yes."
}

last_logged_error() {
  journalctl -u etcdd -n 50 2>/dev/null | grep -E '"level":"(warn|error|fatal)"' | tail -n 1
}

# Prints a sentence if the member has logged an error since restart_member.
quote_error() {
  last=$(last_logged_error)
  [ "$last" = "${earlier_error-}" ] || printf %s "${last:+ Its last error: $last}"
}

# Fails if the member exits. One that was serving must serve again, so that a loop over the machines
# stops one member at a time.
restart_member() {
  earlier_error=$(last_logged_error)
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
  quoted=$(quote_error)
  # It may have been stopped to move its data. With the earlier settings, it would start empty.
  if [ "$state" = inactive ] || [ "$state" = failed ]; then
    systemctl stop etcdd
    switch_to earlier
    case $at_boot in disabled | linked | indirect) disable_member ;; esac
    fail "$cause. It has its earlier files again, and stays stopped. Find the cause with" \
      "\`journalctl -u etcdd\`, correct it, and repeat the command.$quoted"
  fi
  if [ -n "$targets" ]; then
    switch_to earlier
    restart_member && rm -f $new_secrets &&
      fail "$cause. It runs with its earlier files again. Find the cause with" \
        "\`journalctl -u etcdd\`, and correct the folder.$quoted"
  fi
  fail "$cause, and it does not serve with its earlier files either. Install no other member" \
    "until it does. See \`systemctl status etcdd\`.$(quote_error)"
}

[ "$(id -u)" = 0 ] || fail "only root can install a member. Run the script with sudo."
[ $# -le 1 ] || fail "the script takes one package, and got $#. Name the one to install."
[ "$wait_seconds" -gt 0 ] 2>/dev/null || fail "ETCDD_WAIT_SECONDS must be a positive number."
had_service=true
systemctl cat etcdd >/dev/null 2>&1 || had_service=false
if [ -n "$package" ]; then
  [ -f "$package" ] || fail "there is no file $package. Copy the package to this machine."
  check_package_is_not_too_old
elif ! $had_service; then
  fail "the service etcdd is not installed. Name the Debian package or the tarball."
else
  check_tool
fi
check_files etcdd.env
is_adopted || check_files ca.crt server.crt server.key
check_files peer.secret
read_values
check_backup_files
name=$(setting ETCD_NAME)
check_address
targets=
unpacked=
trap clean_up EXIT
if [ "${ETCDD_NO_RESTART-}" = yes ]; then
  [ -e $started ] || fail "$name is not installed yet, so leave out ETCDD_NO_RESTART."
  shares_peer_secret || check_secret_stays peer.secret
  check_folder_is_not_older
  verify_folder
  for file in $reloaded_files; do stage "$file" "/etc/etcdd/$file"; done
  switch_to new
  exit
fi
check_nothing_is_lost
check_folder_is_not_older
check_kind_of_package
if [ ! -e $started ] && [ "${ETCDD_BESIDE_ETCD-}:${ETCDD_START-}" != yes:no ]; then
  check_no_etcd_runs
  check_ports_are_free
fi
backup=$(backup_directory)

# A backup on a share needs one user ID on all machines. If 379 is taken, systemd picks another.
id etcdd >/dev/null 2>&1 || systemd-sysusers --inline 'u etcdd 379 "etcdd" /var/lib/etcdd'
# A renewal must work while the share is away.
if [ -n "$backup" ] &&
  [ "$(setting ETCD_BACKUP_URL $started 2>/dev/null)" != "$(setting ETCD_BACKUP_URL)" ]; then
  create_backup_directory
  # A member that moves its archive within a share creates the new directory itself.
  { [ -e $started ] && can_create "$backup"; } || check_backup_directory
fi

install -d -m 755 /etc/default
[ -d /etc/etcdd ] || install -d -m 755 /etc/etcdd
has_new_settings=true
if same "$folder/etcdd.env" $started && same $settings $started; then has_new_settings=false; fi
has_new_secrets=false
absent_secrets=
for file in $secrets; do
  [ -e "/etc/etcdd/$file" ] || absent_secrets="$absent_secrets $file"
  [ ! -e "$folder/$file" ] || same "$folder/$file" "/etc/etcdd/$file" || has_new_secrets=true
done
restart=false
if $has_new_settings || $has_new_secrets || [ -e $new_secrets ] || has_new_program; then
  restart=true
fi
if $restart || [ -n "$package" ]; then check_quorum_stays; fi

if $had_service; then
  keep_program etcdd
  keep_program etcddutl
  # The new program must check the folder, because only it knows a new setting.
  trap 'switch_to earlier; clean_up' EXIT # it may fail after its first program
  install_package
  trap clean_up EXIT
  # A package takes long enough for another voter to fail meanwhile.
  if ! verify_folder || ! ([ -z "$package" ] || check_quorum_stays); then
    switch_to earlier
    exit 1
  fi
  put_files
else
  # The package comes after the settings, so it never starts a cluster of one without TLS.
  put_files
  install_package
  if ! verify_folder; then
    # Otherwise the next run would refuse to overwrite a bad secret.
    for file in $absent_secrets; do rm -f "/etc/etcdd/$file"; done
    exit 1
  fi
fi
# A lost connection must not end the script between a failed restart and the rollback.
trap '' HUP PIPE
systemctl daemon-reload

if has_exited || has_new_program; then restart=true; fi

state=$(systemctl is-active etcdd) || true
# A stop does not end the state `failed`.
if [ "$state" = failed ] && [ -e $start_guard ]; then state=inactive; fi
at_boot=$(systemctl is-enabled etcdd) || true
was_serving=false
if [ "${ETCDD_START-}" = no ] && [ "$(member_process)" = 0 ]; then
  disable_member # the package has enabled it
  systemctl stop etcdd
elif [ ! -e $started ] || ! $had_service; then
  [ ! -d /var/lib/etcdd/member ] ||
    echo "Note: /var/lib/etcdd has data. If $name does not join, see: systemctl status etcdd"
  enable_member
  restart_member ||
    fail "$name exited at its start. Find the cause with: journalctl -u etcdd$(echo; quote_error)"
elif [ "$state" = inactive ] && [ "${ETCDD_START-}" = yes ]; then
  enable_member
  restart_member || roll_back "$name did not start"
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
rm -f $new_secrets
echo "Installed $name. To read its log, run: journalctl -u etcdd"
