# A cluster of three members on one machine; docker/README.md tells how to use it. The image brings
# the health check (/readyz every five seconds).
x-member: &member
  image: ${ETCDD_IMAGE:-etcdd}
  build:
    context: ..
    dockerfile: docker/Dockerfile
    args:
      BASE_IMAGE: ${BASE_IMAGE:-debian:bookworm-slim}
      JOBS: ${JOBS:-}
  # compose-member.sh: gives a new cluster a peer secret, and turns its peer URLs into https://.
  command: [etcdd-compose-member]
  # The owner of /var/lib/etcd in the image, and so of a new volume there.
  user: "2379:2379"
  restart: unless-stopped
  # Time to hand over leadership and to flush the store.
  stop_grace_period: 30s
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  logging:
    driver: json-file
    options: {max-size: 10m, max-file: "3"}

x-environment: &environment
  ETCD_DATA_DIR: /var/lib/etcd
  ETCD_ENABLE_CONSOLE: "true"
  # If history fills the quota or the memory, the oldest goes, but never the last five minutes.
  ETCD_AUTO_COMPACTION_MIN_RETENTION: 5m
  # One volume for all three.
  ETCD_BACKUP_URL: file:///var/backups/etcd
  # If all three members are empty and the archive is not, they wait, unless this is true.
  ETCD_BACKUP_RESTORE_IF_EMPTY: ${ETCDD_RESTORE:-false}
  ETCD_LISTEN_CLIENT_URLS: http://0.0.0.0:2379
  ETCD_LISTEN_PEER_URLS: http://0.0.0.0:2380
  # A member finds out by itself whether to found the cluster, to restart or to replace itself.
  ETCD_INITIAL_CLUSTER_STATE: auto
  ETCD_INITIAL_CLUSTER_TOKEN: ${COMPOSE_PROJECT_NAME}
  # Names that exist on the network `peers` only: who is cut off it reaches no other member.
  ETCD_INITIAL_CLUSTER: "etcdd1=http://etcdd1.peers:2380,\
    etcdd2=http://etcdd2.peers:2380,\
    etcdd3=http://etcdd3.peers:2380"

services:
  etcdd1:
    <<: *member
    container_name: ${COMPOSE_PROJECT_NAME}1
    environment:
      <<: *environment
      ETCD_NAME: etcdd1
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http://etcdd1.peers:2380
      ETCD_ADVERTISE_CLIENT_URLS: http://127.0.0.1:${ETCDD_PORT1:-2379}
    ports: ["127.0.0.1:${ETCDD_PORT1:-2379}:2379"]
    volumes: ["data1:/var/lib/etcd", "backups:/var/backups/etcd", "secret:/var/lib/etcd-peers"]
    networks:
      clients:
      peers: {aliases: [etcdd1.peers]}

  etcdd2:
    <<: *member
    container_name: ${COMPOSE_PROJECT_NAME}2
    environment:
      <<: *environment
      ETCD_NAME: etcdd2
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http://etcdd2.peers:2380
      ETCD_ADVERTISE_CLIENT_URLS: http://127.0.0.1:${ETCDD_PORT2:-22379}
    ports: ["127.0.0.1:${ETCDD_PORT2:-22379}:2379"]
    volumes: ["data2:/var/lib/etcd", "backups:/var/backups/etcd", "secret:/var/lib/etcd-peers"]
    networks:
      clients:
      peers: {aliases: [etcdd2.peers]}

  etcdd3:
    <<: *member
    container_name: ${COMPOSE_PROJECT_NAME}3
    environment:
      <<: *environment
      ETCD_NAME: etcdd3
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http://etcdd3.peers:2380
      ETCD_ADVERTISE_CLIENT_URLS: http://127.0.0.1:${ETCDD_PORT3:-32379}
    ports: ["127.0.0.1:${ETCDD_PORT3:-32379}:2379"]
    volumes: ["data3:/var/lib/etcd", "backups:/var/backups/etcd", "secret:/var/lib/etcd-peers"]
    networks:
      clients:
      peers: {aliases: [etcdd3.peers]}

networks:
  # The published ports.
  clients:
  # Between members, and no way out of it.
  peers:
    internal: true

volumes:
  data1:
  data2:
  data3:
  backups:
  secret:
