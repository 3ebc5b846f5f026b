# Targets of server/backup/archive/; see README.md there.
etcdd_library(NAME etcdd_archive
  SOURCES base_file.cc catalog.cc chain_reader.cc header.cc log_file.cc names.cc state_hash.cc
    zstd_stream.cc
  HEADERS base_file.h catalog.h chain_reader.h header.h log_file.h names.h state_hash.h
    zstd_stream.h
  DEPENDS etcdd_base etcdd_membership etcdd_mvcc etcdd_objects etcdd_raft
  PRIVATE_DEPENDS etcdd_apply_wire PkgConfig::libzstd)

etcdd_library(NAME etcdd_shipping
  SOURCES shipping/archiver.cc shipping/base_upload.cc shipping/backup_scheduler.cc
    shipping/marks.cc shipping/merger.cc shipping/restore_test_run.cc shipping/retention.cc
    shipping/wal_archiver.cc shipping/member_source.cc shipping/resume_point_finder.cc
    shipping/earlier_log.cc
  HEADERS shipping/archiver.h shipping/base_upload.h shipping/context.h
    shipping/backup_scheduler.h shipping/earlier_log.h
    shipping/marks.h shipping/member_source.h shipping/merger.h shipping/restore_test_run.h
    shipping/retention.h shipping/wal_archiver.h shipping/source.h shipping/resume_point_finder.h
  DEPENDS etcdd_archive etcdd_backup_stream etcdd_member
  PRIVATE_DEPENDS etcdd_wal)
