#!/bin/sh
# What `etcddutl cluster adopt` reads on a machine, beside the functions of remote.sh. It changes
# nothing, and needs no program of etcdd. Each line is "KEY VALUE"; survey.cc reads them.

encoded() { base64 -w 0 && echo; }

# as_owner COMMAND... In a container, root may lack the right to look into another user's process.
as_owner() { setpriv --reuid "$user" --regid "$group" --clear-groups "$@"; }

# status_of /proc/PID FIELD
status_of() { sed -n "s/^$2:\s*//p" "$1/status"; }

# Whether a stop of the unit ends only the server, and at most a shell that has started it.
has_unit_to_itself() {
  main=$(systemctl show --value --property MainPID -- "$unit")
  [ "/proc/$main" != "$process" ] || return 0
  [ "$(status_of "$process" PPid)" = "$main" ] &&
    head -z -n 1 "/proc/$main/cmdline" | grep -qz 'sh$' &&
    [ "$(grep -lsF -- "$control_group" /proc/[0-9]*/cgroup | wc -l)" = 2 ]
}

find_server() {
  set +e
  exec 2>/dev/null
  [ ! -e /etc/kubernetes/manifests/etcd.yaml ] || echo static-pod
  count=0
  names=$(grep -lsxE 'etcdd?' /proc/[0-9]*/comm)
  for each in $names; do
    each=${each%/comm}
    case $(tr '\0' '\n' <"$each/cmdline" | sed -n 2p) in
      gateway | grpc-proxy | --version) continue ;;
    esac
    # A process in a container of its own has a second ID.
    if [ "$(status_of "$each" NSpid | wc -w)" = "$(status_of /proc/self NSpid | wc -w)" ]; then
      count=$((count + 1)) process=$each
    else
      grep -q kubepods "$each/cgroup" && echo pod || echo container
    fi
  done
  echo "servers $count"
  [ $count = 1 ] || return 0
  user=$(status_of "$process" Uid | cut -f 1) group=$(status_of "$process" Gid | cut -f 1)
  echo "user $user"
  echo "group $group"
  echo "groups $(status_of "$process" Groups)"
  control_group=$(sed -n 's/^[0-9]*:name=systemd://p; s/^0:://p' "$process/cgroup" | grep -v '^/$' |
    tail -n 1)
  unit=${control_group##*/}
  echo "control-group $control_group"
  case $unit in *.service) ;; *) return 0 ;; esac
  has_unit_to_itself || { echo shared-unit && return; }
  echo "arguments $(encoded <"$process/cmdline")"
  echo "environment $({ cat "$process/environ" || as_owner cat "$process/environ"; } | encoded)"
  echo "program $({ readlink "$process/exe" || as_owner readlink "$process/exe"; } | encoded)"
  echo "directory $({ readlink "$process/cwd" || as_owner readlink "$process/cwd"; } | encoded)"
  echo "version $(as_owner timeout 10 "$process/exe" --version | encoded)"
  systemctl show --property DynamicUser,RootDirectory,RootImage,NetworkNamespacePath,IPAddressDeny \
    --property RequiredBy,BoundBy,ConsistsOf -- "$unit" | sed 's/=/ /'
  ! grep -qs ^IPAddressDeny= "${units:?}"/etcdd.service.d/*.conf || echo etcdd-filters-addresses
  # 0A is the state LISTEN.
  sed -n 's/^ *[0-9]*: [0-9A-F]*:\(....\) 0*:0000 0A.*/port:\1/p' /proc/net/tcp /proc/net/tcp6
  print_settings
}

# print_file PATH: nothing if there is none.
print_file() { [ ! -e "$1" ] || { printf 'file ' && encoded <"$1"; }; }

# Two mounts of one file system have one device, and two subvolumes of Btrfs have one mount.
place_of() { stat -Lc '%d %m' -- "$1"; }

# inspect_data DATA_DIR WAL_DIR FILE...
inspect_data() {
  set +e
  exec 2>/dev/null
  data=$1 wal=${2:-$1/member/wal}
  target=/var/lib/etcdd
  [ -e $target ] || target=/var/lib
  can_move=yes
  for each in "$data" "$data/member" "$data/member/snap" "$data/member/wal"; do
    [ -e "$each" ] || continue
    if [ -L "$each" ] || [ "$(place_of "$each")" != "$(place_of $target)" ]; then can_move=no; fi
  done
  echo "can-move $can_move"
  [ ! -f "$data/member/snap/db" ] || [ -L "$data/member/snap/db" ] || echo database
  [ -z "$(ls -A /var/lib/etcdd/member)" ] || [ "$data" = /var/lib/etcdd ] || echo other-member
  [ ! -e "$data/member/member.etcd" ] || echo earlier-switch
  echo "used $(du -cLsb -- "$data/member/snap" "$wal" | tail -n 1 | cut -f 1)"
  echo "free $(stat -f -c '%a %S' -- "$data/member/snap")"
  ! grep -qs 'rm -rf /var/lib/etcd\b' /var/lib/dpkg/info/etcd*.postrm --exclude='etcdd*' ||
    echo "purged $(realpath -m /var/lib/etcd | encoded)"
  number=0
  for each; do
    echo "path:$number $(realpath -e -- "$each" | encoded)"
    number=$((number + 1))
  done
}

# probe_switch UNIT: what `probe` does not tell of a machine that came from etcd.
probe_switch() {
  set +e
  exec 2>/dev/null
  run_tool cluster machine --help | grep -q -e --record && echo can-switch
  [ ! -e /etc/etcdd/.uncompared ] || echo uncompared
  [ ! -e /etc/etcdd/.switch ] || echo ".switch $(encoded </etc/etcdd/.switch)"
  # `init remove` and `init add` make a folder that knows nothing of the machine's etcd.
  unit=${1:-$(sed -n 's/^UNIT=//p' /etc/etcdd/adopted.env)}
  [ "${unit:-etcdd.service}" != etcdd.service ] || return 0
  systemctl show --property LoadState,ActiveState,SubState,Job -- "$unit" | sed 's/=/ /'
}
