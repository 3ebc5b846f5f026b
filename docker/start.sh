#!/bin/sh
# What the image runs when no command is given: a single member that other containers reach. ETCD_*
# variables change it as they change any member; only what none of them says is filled in here.
set -eu

refuse() {
  echo "etcdd-start: $*" >&2
  exit 1
}

# is_on NAME: whether that variable says yes, in one of the ways that Bitnami's image knows.
is_on() {
  case $(printenv "$1") in
    1 | [Yy][Ee][Ss] | [Tt][Rr][Uu][Ee]) ;;
    *) return 1 ;;
  esac
}

# default_data_dir VOLUME: etcd's image keeps its data in NAME.etcd there, and ours at the top.
default_data_dir() {
  for dir in "$1" "$1/${ETCD_NAME:-default}.etcd"; do
    if [ -d "$dir/member/snap" ]; then
      echo "$dir"
      return
    fi
  done
  for dir in "$1"/* /etcd-data; do
    # A directory that this user cannot enter may hold data too.
    if [ -d "$dir/member/snap" ] || { [ "${dir%.etcd}" != "$dir" ] && [ ! -x "$dir" ]; }; then
      refuse "the data in $dir would be ignored. Set ETCD_DATA_DIR to it, or move it away."
    fi
  done
  echo "$1"
}

# Settings of Bitnami's image that the member would ignore. Their defaults pass.
for name in ETCD_START_FROM_SNAPSHOT ETCD_DISASTER_RECOVERY; do
  ! is_on $name || refuse "$name is not supported. Use etcdutl snapshot restore, or" \
    "ETCD_BACKUP_URL with ETCD_BACKUP_RESTORE_IF_EMPTY."
done
! is_on ETCD_ON_K8S || refuse "ETCD_ON_K8S is not supported. Use etcdd's Helm chart."
for name in $(env | sed -n 's/^\([A-Z0-9_]*\)=..*/\1/p'); do
  case $name in
    ETCD_CFG_*) refuse "$name is not supported. Set ETCD_${name#ETCD_CFG_}." ;;
    ETCD_CONF_FILE) refuse "$name is not supported. Set ETCD_CONFIG_FILE." ;;
    # That image reads each of its variables from a file, if NAME_FILE is set.
    ALLOW_NONE_AUTHENTICATION_FILE | ETCD_NAME_FILE | ETCD_LOG_LEVEL_FILE | ETCD_*_URLS_FILE | \
      ETCD_INITIAL_CLUSTER*_FILE | ETCD_*AUTO_TLS_FILE | ETCD_CLIENT_CERT_AUTH_FILE | \
      ETCD_*_FILE_FILE | ETCD_START_FROM_SNAPSHOT_FILE | ETCD_DISASTER_RECOVERY_FILE | \
      ETCD_ON_K8S_FILE)
      refuse "$name is not supported. Set ${name%_FILE}."
      ;;
  esac
done
# Bitnami's image needs a password unless that variable is on. Its users have a volume there.
if { [ -n "${ALLOW_NONE_AUTHENTICATION:-}" ] || [ -d /bitnami/etcd ]; } &&
  ! is_on ALLOW_NONE_AUTHENTICATION &&
  [ -z "${ETCD_ROOT_PASSWORD:-}${ETCD_ROOT_PASSWORD_FILE:-}" ]; then
  refuse "the member has no password. Set ETCD_ROOT_PASSWORD, or ALLOW_NONE_AUTHENTICATION=yes" \
    "to start without one."
fi

if [ -z "${ETCD_CONFIG_FILE:-}" ]; then
  file=/opt/bitnami/etcd/conf/etcd.yaml
  [ ! -e $file ] || refuse "$file would be ignored. Set ETCD_CONFIG_FILE to it."
  # Where Bitnami's image has its volume, if there is one.
  data=/var/lib/etcd
  [ ! -d /bitnami/etcd ] || data=/bitnami/etcd/data
  [ -n "${ETCD_DATA_DIR:-}" ] || ETCD_DATA_DIR=$(default_data_dir $data)
  export ETCD_DATA_DIR
  export ETCD_LISTEN_CLIENT_URLS="${ETCD_LISTEN_CLIENT_URLS:-http://0.0.0.0:2379}"
  export ETCD_ADVERTISE_CLIENT_URLS="${ETCD_ADVERTISE_CLIENT_URLS:-http://127.0.0.1:2379}"
fi
exec etcd
