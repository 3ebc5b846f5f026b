#!/bin/sh
# What `etcddutl cluster restore` runs on a machine, beside the functions of remote.sh. It needs
# nothing of the machine's etcddutl that 1.5.0 lacks.
#
# The restored data is built in the stage, a directory on the data disk. Once the choice is
# recorded, the name of a file there tells how far the switch has come. Each phase can be repeated,
# in both directions.
#
#   ready      the old data is in place
#   marking    the same, and the member may have the mark that keeps it from starting
#   emptying   the old data is in the member's directory and in member.replaced.N
#   filling    the new data is in the stage and in the member's directory
#   unmarking  the new data is in place, and may still have the mark
#   switched   the new data is in place
#
# In `emptying` and `filling` the member has the mark. Otherwise someone has replaced its data.

: "${settings:?}" "${folder:?}" "${uploads:?}"
restore_record=/etc/etcdd/.restore
# Exists from the end of a restore until the next one begins.
restore_ended=/etc/etcdd/.restore-ended
stage_link=/etc/etcdd/.restore-stage

is_volume() { [ -d "$1" ] && { [ -L "$1" ] || mountpoint -q -- "$1"; }; }

# with_data DATA_DIR WAL_DIR FUNCTION ARGUMENT...; an empty directory stands for the default.
with_data() {
  data=${1:-/var/lib/etcdd}
  data=${data%/}
  member=$data/member
  wal=${2:-$member/wal}
  wal=${wal%/}
  unfinished=$member/snap/member.unfinished
  # A rename works only within the database's volume.
  home=$data
  for each in "$member" "$member/snap" "$member"/snap/etcdd.db*; do
    if is_volume "$each"; then home=$each; fi
  done
  stage=$home/member.restore
  shift 2
  "$@"
}

find_phase() {
  phase=
  [ -e $restore_record ] && [ -e "$stage/id.$(head -n 1 $restore_record)" ] || return 0
  for each in "$stage"/phase.*; do
    [ ! -e "$each" ] || phase=${each##*.}
  done
}

enter_phase() {
  mv -T "$stage/phase.$phase" "$stage/phase.$1"
  sync "$stage"
  phase=$1
}

# with_wal_files DIRECTORY COMMAND... The operator may keep other files on the WAL's disk.
with_wal_files() {
  from=$1
  shift
  for each in "$from"/*.wal "$from"/*.wal.broken "$from"/*.kept; do
    [ ! -f "$each" ] || set -- "$@" "$each"
  done
  "$@"
}

has_wal() { ls "$1"/*.wal >/dev/null 2>&1; }

# Each start of the member changes this.
fingerprint() {
  with_wal_files "$wal" stat -c '%F %n %s %y' "$member"/snap/*.snap "$member"/snap/etcdd.db*/* \
    "$member"/snap/etcdd.db*/etcdd.db*/* 2>/dev/null | sed -n '/^regular/p' | sha256sum
}

# BusyBox may print no nanoseconds.
print_time() { date -u +%Y-%m-%dT%H:%M:%S.%NZ | sed 's/\.[^0-9]*Z$/Z/'; }

# Prints a line for each fact, as `probe` does.
restore_facts() {
  [ ! -e $restore_ended ] || echo ended
  [ -e $restore_record ] || return 0
  find_phase
  echo "phase $phase"
  [ ! -e "$member/snap/etcdd.restored" ] || echo unserved
  [ ! -e "$unfinished" ] || echo unfinished
  if [ -n "$phase" ] && [ -s "$stage/stopped" ]; then
    [ "$(fingerprint)" = "$(cat "$stage/stopped")" ] && echo unchanged || echo changed
  fi
  case $phase in filling | unmarking | switched)
    [ ! -e "$stage/had-data" ] || has_wal "$home/$(cat "$stage/aside")/wal" || echo lost-old-data
    ;;
  esac
}

free_mib() { echo $(($(stat -f -c '%a * %S' -- "$1") >> 20)); }

memory_mib() { echo $(($(sed -n "s/^$1: *\([0-9]*\).*/\1/p" /proc/meminfo) >> 10)); }

clamp() { echo $(($1 < $2 ? $2 : $1 > $3 ? $3 : $1)); }

# find_reserves runs|stopped. A member needs 96 MiB to work as usual, and much less to start.
find_reserves() {
  disk_reserve=16 memory_reserve=0
  if [ "$1" = runs ]; then
    disk_reserve=$(clamp $(($(stat -f -c '%b * %S' -- "$home") / 10 >> 20)) 96 256)
    memory_reserve=$(clamp $(($(memory_mib MemTotal) / 10)) 64 512)
  fi
  if [ -d "$wal" ] && ! is_same_disk "$wal" "$home"; then
    # The old WAL is kept with the old data.
    kept=$(with_wal_files "$wal" du -cm /dev/null 2>/dev/null | tail -n 1 | cut -f 1)
    disk_reserve=$((disk_reserve + kept))
  fi
}

is_same_disk() { [ "$(stat -Lc %d -- "$1")" = "$(stat -Lc %d -- "$2")" ]; }

# The workstation advises by these exit codes; see restore_record.cc.
no_space=81
no_memory=82

# If the build must end, prints why, and fails with the code for that.
shortage() {
  if [ "$(free_mib "$home")" -lt "$disk_reserve" ]; then
    echo "not enough disk space for a second copy of the data: $home has $free_before MiB free," \
      "and $disk_reserve MiB of that must stay free"
    return $no_space
  elif [ "$(memory_mib MemAvailable)" -lt "$memory_reserve" ]; then
    echo "not enough memory to build the data beside the running member"
    return $no_memory
  elif ! has_session; then
    echo "the workstation has gone"
    return 1
  fi
}

refuse() {
  echo "Error: $*"
  return 1
}

# As systemd and `etcddutl restore` do, it gives a new data directory to the service's user.
make_data_dir() {
  [ -d "$data" ] || install -d -m 700 -- "$data"
  [ "$(stat -Lc %u -- "$data")" != 0 ] || chown etcdd:etcdd -- "$data"
}

# make_dir PATH: if it is root's, it gets the owner of the data directory.
make_dir() {
  if [ ! -d "$1" ]; then
    [ -d "${1%/*}/" ] || make_dir "${1%/*}"
    mkdir -m 700 -- "$1"
    sync "${1%/*}/"
  fi
  # Another user's link may lead anywhere.
  [ "$(stat -c %u -- "$1")" != 0 ] || chown --reference="$data" -- "$1"
}

make_stage() {
  make_data_dir
  ln -sfT -- "$stage" $stage_link
  make_dir "$stage"
}

# As a member does at its start; see missing_mount.cc. The disk would hide the restored data later.
check_disks_are_mounted() {
  points=$({
    findmnt --fstab --noheadings --list --output TARGET || true # it fails without entries
    sed -n 's/^ *Where *= *//p' "${units:?}"/*.mount
  } 2>/dev/null) || true
  while read -r point; do
    [ -n "${point%/}" ] || continue
    point=$(realpath -ms -- "$point")
    for place in "$member/snap" "$wal"; do
      real=$(realpath -m -- "$place")
      case $place/ in "$point"/*) ;; *) case $real/ in "$point"/*) ;; *) continue ;; esac ;; esac
      top=$(realpath -m -- "$point")
      # The directory may be on a disk of its own below that point.
      while [ "${real#"$top"/}" != "$real" ] && ! mountpoint -q -- "$real"; do real=${real%/*}; done
      if mountpoint -q -- "$real" || mountpoint -q -- "$top"; then continue; fi
      # A member that has its data starts, whatever an outdated entry says.
      if has_wal "$wal" && old_revision | grep -qE '"revision":([2-9]|1[0-9])'; then continue; fi
      refuse "$place has no data, and $point is in /etc/fstab or a mount unit but is not" \
        "mounted. Mount that disk. If it is gone for good, remove that entry"
    done
  done <<END
$points
END
}

# prepare_disk runs|stopped. A killed `etcddutl restore` leaves member.new.
prepare_disk() {
  [ "$1" = runs ] || check_disks_are_mounted
  rm -rf -- "$home/member.new"
  make_data_dir
}

# check_upload runs|stopped MIB
check_upload() {
  prepare_disk "$1"
  find_reserves "$1"
  is_same_disk "${uploads%/*}" "$home" || is_same_disk "${uploads%/*}" "$wal" 2>/dev/null ||
    disk_reserve=0
  free=$(free_mib "${uploads%/*}")
  [ "$free" -ge $(($2 + disk_reserve)) ] ||
    refuse "not enough disk space for the snapshot file: ${uploads%/*} has $free MiB free, and" \
      "needs $(($2 + disk_reserve)) MiB" || return $no_space
}

# check_start FILE...: whether the running member would start again. Its settings name the files.
check_start() {
  "$(path_of etcdd)" --version >/dev/null || refuse "its etcdd does not run"
  case $(systemctl is-enabled etcdd 2>/dev/null) in masked*) refuse "its service is masked" ;; esac
  for path in $(print_unusable "$@"); do
    refuse "it would not start again, because the user etcdd cannot use $(echo "$path" | base64 -d)"
  done
  copy_settings
  for file in /etc/etcdd/*; do [ ! -f "$file" ] || ln -sf "$file" "$folder"; done
  run_tool init verify --dir "$folder" >/dev/null
  rm -rf "$folder"
}

copy_settings() {
  install -d -m 700 "$folder"
  cat "$settings" >"$folder/etcdd.env"
}

# The bump must exceed the revisions of the old data. `etcddutl restore` looks for that under
# these names.
link_old_data() {
  number=0
  for each in "$member" "$data"/member.* "$member"/member.* "$home"/member.*; do
    case $each in "$member" | */member.replac* | */member.removed | */member.etcd)
      number=$((number + 1))
      [ ! -d "$each" ] || ln -sT -- "$each" "$stage/new/member.replaced.$number"
      ;;
    esac
  done
}

# The build writes only to the stage, but the switch writes here too.
check_other_disks() {
  for each in "$member" "$member/snap"; do
    [ ! -d "$each" ] || [ -w "$each" ] || refuse "cannot write to $each"
  done
  place=$wal
  while [ ! -d "$place" ]; do place=$(dirname -- "$place"); done
  trial=$place/.restore-trial
  rm -f -- "$trial" 2>/dev/null || true
  fault=$(dd if=/dev/zero of="$trial" bs=4096 count=1 conv=excl,fsync status=none 2>&1) ||
    fault=${fault:-dd has failed}
  rm -f -- "$trial" 2>/dev/null || true
  [ -z "$fault" ] || refuse "cannot write to $place: ${fault##*: }"
}

# drop_login_variables ARGUMENT...: the member's own archive is read as the member reads it. A login
# gets the proxy of /etc/environment, and a service does not. If systemd sets such variables for the
# service, or for another archive, those of the login are the best guess.
drop_login_variables() {
  for each; do
    case $each in -*) ;; *://*) return 0 ;; esac
  done
  {
    systemctl show-environment || true
    systemctl show --property Environment,EnvironmentFiles etcdd | grep -v "Files=$settings "
  } 2>/dev/null | grep -qiE '_proxy=|AWS_|^EnvironmentFiles=.' && return
  for each in $(env | sed -nE 's/^(AWS_\w*|\w*_proxy|\w*_PROXY)=.*/\1/p'); do unset "$each"; done
  HOME=~etcdd
}

# build_copy runs|stopped ARGUMENT...
build_copy() {
  case $(run_tool version) in *'etcddutl version: '0.* | *'etcddutl version: '1.[0-4].*)
    remedy="Stop its member, and run \`etcddutl cluster apply --package FILE\` first"
    refuse "its etcddutl is older than 1.5.0. $remedy"
    ;;
  esac
  discard_copy
  prepare_disk "$1"
  find_reserves "$1"
  shift
  free_before=$(free_mib "$home")
  cause=$(shortage) || cause_code=$?
  [ -z "$cause" ] || refuse "$cause" || return "$cause_code"
  check_other_disks
  make_stage
  make_dir "$stage/new"
  link_old_data
  copy_settings
  [ ! -d "$uploads" ] || cd "$uploads" || return
  (
    # If the memory runs out all the same, the kernel ends this process and not the member.
    { echo 1000 >/proc/self/oom_score_adj; } 2>/dev/null || true
    drop_login_variables "$@"
    exec nice -n 5 "$(path_of etcddutl)" restore --env-file "$folder/etcdd.env" -w json --yes \
      --data-dir "$stage/new" --wal-dir "$stage/new/member/wal" "$@"
  ) &
  builder=$!
  while kill -0 $builder 2>/dev/null && [ -z "$cause" ]; do
    sleep 0.1
    cause=$(shortage) || cause_code=$?
  done
  [ -z "$cause" ] || kill -KILL $builder 2>/dev/null || true
  wait $builder && [ -z "$cause" ] && return
  discard_copy
  [ -n "$cause" ] || return 1
  refuse "$cause" || return "$cause_code"
}

drop_revision_doubt() {
  rm -f "$stage/new/member/snap/etcdd.revisions"
  sync "$stage/new/member/snap"
}

# The revision of the stopped member's data.
old_revision() { run_tool snapshot status --env-file "$settings" -w json 2>/dev/null; }

# Without its phase, a stage that is half deleted counts as no copy.
# A data disk may come from another machine, so its stage may have no link.
discard_copy() {
  for old_stage in "${stage-}" "$(readlink $stage_link)"; do
    [ -d "$old_stage" ] || continue
    rm -f "$old_stage"/phase.*
    sync "$old_stage"
    rm -rf "$old_stage"
  done
  rm -f $stage_link
}

# A copy outlives its run only if its choice is recorded.
discard_unrecorded_copy() {
  stage=$(readlink $stage_link) || return 0
  find_phase
  [ -n "$phase" ] || discard_copy
}

begin_restore() { rm -f $restore_ended; }

# record_restore ID TEXT.
record_restore() {
  rm -rf "$uploads"
  make_stage
  number=1
  while [ -e "$home/member.replaced.$number" ]; do number=$((number + 1)); done
  echo "member.replaced.$number" >"$stage/aside"
  [ ! -e "$unfinished" ] || touch "$stage/was-unfinished"
  ! has_wal "$wal" || touch "$stage/had-data"
  touch "$stage/id.$1" "$stage/phase.ready"
  sync "$stage/aside" "$stage" "$home"
  record $restore_record "$2"
}

stop_for_restore() {
  stop_member
  fingerprint >"$stage/stopped.new"
  sync "$stage/stopped.new"
  mv -f "$stage/stopped.new" "$stage/stopped"
  sync "$stage"
}

# can_rename FILE DIRECTORY. If not, mv would copy without a sync. A link fails for the same causes,
# such as two mounts of one file system.
can_rename() {
  rm -f -- "$2/.restore-trial"
  ln -T -- "$1" "$2/.restore-trial" 2>/dev/null && rm -f -- "$2/.restore-trial"
}

# move_files TO FILE...
move_files() {
  target=$1
  shift
  [ $# != 0 ] || return 0
  make_dir "$target"
  if can_rename "$1" "$target"; then
    mv -f -t "$target" -- "$@"
    sync "$target"
  else
    # Only a whole copy gets the name, because the way back replaces the original with it.
    part=$target/.restore-trial
    for file; do
      cp -p --remove-destination -- "$file" "$part" || { rm -f -- "$part" && return 1; }
      sync "$part"
      mv -f -- "$part" "$target/${file##*/}"
    done
    sync "$target"
    rm -f -- "$@"
  fi
  sync "${1%/*}"
}

# move_tree FROM TO. Volumes stay where they are, and so does data that was set aside.
move_tree() (
  from=$1 to=$2
  [ -d "$from" ] || exit 0
  make_dir "$to"
  set --
  for each in "$from"/*; do
    case ${each##*/} in lost+found | member.*) continue ;; esac
    if [ "$each" = "$wal" ] || [ ! -e "$each" ]; then
      continue
    elif [ -d "$each" ]; then
      move_tree "$each" "$to/${each##*/}"
    else
      set -- "$@" "$each"
    fi
  done
  move_files "$to" "$@"
  is_volume "$from" || rmdir -- "$from" 2>/dev/null || true
)

# move_wal FROM TO
move_wal() {
  rm -f -- "$1"/[01].tmp # spare files without entries
  with_wal_files "$1" move_files "$2"
}

move_out() {
  move_wal "$wal" "$1/wal"
  move_tree "$member" "$1"
}

move_in() {
  move_wal "$1/wal" "$wal"
  rmdir -- "$1/wal" 2>/dev/null || true
  move_tree "$1" "$member"
}

put_mark() {
  make_dir "$member/snap"
  [ -e "$unfinished" ] || install -m 644 /dev/null "$unfinished"
  sync "$member/snap"
}

remove_mark() {
  rm -f "$unfinished"
  [ ! -d "$member/snap" ] || sync "$member/snap"
}

# The machine may have changed since the workstation has read it.
check_data_may_move() {
  process=$(systemctl show --value --property MainPID etcdd)
  [ "${process:-0}" = 0 ] || refuse "its member runs, so its data stays in place. Stop it first"
  # Someone may have started it without systemd.
  find /proc/[0-9]*/fd -maxdepth 1 -lname '*/etcdd.lock' 2>/dev/null | while read -r each; do
    [ -z "$(find -L "$each" -samefile "$member/etcdd.lock" 2>/dev/null)" ] ||
      refuse "another process uses $data: stop the member first"
  done
  case $phase in emptying | filling)
    [ -e "$unfinished" ] || refuse "someone has replaced its data during the restore"
    ;;
  esac
}

# A shell ignores `set -e` in a function on the left of &&, so each step has a line of its own.
switch_data() {
  find_phase
  check_data_may_move
  aside=$home/$(cat "$stage/aside")
  [ "$phase" != ready ] || enter_phase marking
  if [ "$phase" = marking ]; then
    put_mark
    enter_phase emptying
  fi
  if [ "$phase" = emptying ]; then
    move_out "$aside"
    enter_phase filling
  fi
  if [ "$phase" = filling ]; then
    move_in "$stage/new/member"
    # The member keeps its settings, so a leftover --force-new-cluster stays used up.
    [ ! -e "$aside/snap/etcdd.no-force" ] || cp -p "$aside/snap/etcdd.no-force" "$member/snap"
    enter_phase unmarking
  fi
  if [ "$phase" != unmarking ] || [ ! -e "$member/snap/etcdd.restored" ]; then
    refuse "the restored data in $stage is gone"
  fi
  remove_mark
  enter_phase switched
  # A machine without data has nothing to keep.
  rmdir "$aside/snap" "$aside" 2>/dev/null || true
}

switch_back() {
  find_phase
  check_data_may_move
  aside=$home/$(cat "$stage/aside")
  rm -f "$stage/stopped"
  [ "$phase" != switched ] || enter_phase unmarking
  if [ "$phase" = unmarking ]; then
    put_mark
    enter_phase filling
  fi
  if [ "$phase" = filling ]; then
    move_out "$stage/new/member"
    enter_phase emptying
  fi
  if [ "$phase" = emptying ]; then
    move_in "$aside"
    enter_phase marking
  fi
  [ "$phase" = marking ] || refuse "$stage is gone"
  [ -e "$stage/was-unfinished" ] || remove_mark
  enter_phase ready
}

# The last line of the record lets `apply` start the member. A full disk must not delay the start.
start_restored() {
  [ "$(tail -n 1 $restore_record)" = restored ] ||
    { echo restored >>$restore_record && sync $restore_record; } || true
  start_member
}

stop_restored() {
  [ "$(tail -n 1 $restore_record)" != restored ] || truncate -s -9 $restore_record
  sync $restore_record
  stop_member
}

give_up_restore() {
  rm -f $restore_record
  sync /etc/etcdd
  discard_copy
}

forget_restore() {
  touch $restore_ended || true
  give_up_restore
}
