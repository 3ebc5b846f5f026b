#!/bin/sh
# What the image runs when no command is given: a single member that other containers reach. ETCD_*
# variables change it as they change any member; only what none of them says is filled in here.
set -eu

if [ -n "${ETCD_ROOT_PASSWORD:-}${ETCD_ROOT_PASSWORD_FILE:-}" ]; then
  echo "etcdd-start: this image does not set ETCD_ROOT_PASSWORD or ETCD_ROOT_PASSWORD_FILE, and" \
    "would serve without a password. Leave them out, start the member, and run:" \
    "etcdctl user add root; etcdctl auth enable" >&2
  exit 1
fi
if [ -z "${ETCD_CONFIG_FILE:-}" ]; then
  # Where Bitnami's image has its volume, if there is one.
  data=/var/lib/etcd
  [ ! -d /bitnami/etcd ] || data=/bitnami/etcd/data
  export ETCD_DATA_DIR="${ETCD_DATA_DIR:-$data}"
  export ETCD_LISTEN_CLIENT_URLS="${ETCD_LISTEN_CLIENT_URLS:-http://0.0.0.0:2379}"
  export ETCD_ADVERTISE_CLIENT_URLS="${ETCD_ADVERTISE_CLIENT_URLS:-http://127.0.0.1:2379}"
fi
exec etcd
