# Targets of server/backup/; see README.md there.
etcdd_library(NAME etcdd_backup_stream
  SOURCES sha256.cc
  HEADERS backup_stream.h sha256.h
  DEPENDS etcdd_backend etcdd_bolt etcdd_mvcc absl::statusor
  PRIVATE_DEPENDS etcdd_base OpenSSL::Crypto)

# Work on data directories, while no member runs.
etcdd_library(NAME etcdd_backup
  SOURCES interop/etcd_members.cc interop/import_etcd.cc interop/newer_etcd.cc
    interop/receive_database.cc apply_wal.cc backup_file.cc check_dir.cc damaged_log.cc
    damaged_store.cc data_dir_draft.cc new_members.cc offline.cc progress.cc restore.cc salvage.cc
    salvage_loss.cc
  HEADERS interop/etcd_members.h interop/import_etcd.h interop/newer_etcd.h
    interop/receive_database.h apply_wal.h backup_file.h check_dir.h damaged_log.h damaged_store.h
    data_dir_draft.h offline.h progress.h restore.h salvage.h salvage_loss.h
  DEPENDS etcdd_backup_stream etcdd_bolt etcdd_config etcdd_datadir etcdd_membership
    absl::status absl::statusor absl::strings
  PRIVATE_DEPENDS etcdd_apply_wire etcdd_consensus etcdd_mvcc etcdd_proto etcdd_rocks_backend
    etcdd_member etcdd_snap etcdd_wal OpenSSL::Crypto)
