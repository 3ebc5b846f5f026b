#!/bin/bash
# Starts a member of compose.yaml. A new cluster gets a random peer secret and https:// peer URLs.
# Volumes of a cluster without a secret keep their peer URLs. The members record which case applies
# in a shared volume, because one that has lost its own volume cannot tell.
set -euo pipefail

readonly SHARED=/var/lib/etcd-peers
readonly SECRET=$SHARED/peer.secret
readonly NO_SECRET=$SHARED/no-secret
# Keeps TLS on if the shared volume is lost.
readonly USES_SECRET=$ETCD_DATA_DIR/fixtures/uses-peer-secret

all_are_empty() {
  local member
  for member in ${ETCD_INITIAL_CLUSTER//,/ }; do
    [[ -e $SHARED/${member%%=*}.empty ]] || return 1
  done
}

# Members run this at the same time, and the first link wins.
create_secret() {
  local draft
  draft=$(mktemp -p $SHARED)
  openssl rand -hex 32 >"$draft"
  sync "$draft"
  ln "$draft" $SECRET 2>/dev/null || [[ -e $SECRET ]]
  rm "$draft"
}

# An override file has its own peer TLS.
[[ $ETCD_LISTEN_PEER_URLS != *https://* ]] || exec etcd

trap 'exit 0' TERM INT
until [[ -e $SECRET || -e $NO_SECRET ]]; do
  if [[ -e $USES_SECRET ]]; then
    create_secret
  elif [[ -d $ETCD_DATA_DIR/member ]]; then
    touch $NO_SECRET
  else
    touch "$SHARED/$ETCD_NAME.empty"
    if all_are_empty; then
      create_secret
    else
      echo "this member is empty, and waits for the others: run docker compose up -d" >&2
      sleep 1
    fi
  fi
done

if [[ ! -e $SECRET ]]; then
  echo "this cluster was created without a peer secret, and keeps its http:// peer URLs" >&2
  exec etcd
fi
if [[ -d $ETCD_DATA_DIR/member && ! -e $USES_SECRET ]]; then
  echo "this data was not created with the peer secret. If its peer URLs are http://, remove the" \
    "volume 'secret'. If they are https://, create the empty file $USES_SECRET" >&2
  exit 1
fi
mkdir -p "${USES_SECRET%/*}"
touch "$USES_SECRET"
sync $SHARED "$USES_SECRET"
export ETCD_PEER_TLS_SECRET_FILE=$SECRET
for name in ETCD_LISTEN_PEER_URLS ETCD_INITIAL_ADVERTISE_PEER_URLS ETCD_INITIAL_CLUSTER; do
  export "$name=${!name//http:/https:}"
done
exec etcd
