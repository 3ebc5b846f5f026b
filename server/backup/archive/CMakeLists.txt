# Targets of server/backup/archive/; see README.md there.
etcdd_library(NAME etcdd_archive
  SOURCES base_file.cc catalog.cc chain_reader.cc expiry.cc header.cc local_record.cc
    listing.cc log_file.cc names.cc origin.cc state_hash.cc zstd_stream.cc fault_record.cc
    move_record.cc
  HEADERS base_file.h catalog.h chain_reader.h expiry.h header.h local_record.h log_file.h
    listing.h name_fields.h names.h origin.h state_hash.h zstd_stream.h fault_record.h
    move_record.h
  DEPENDS etcdd_base etcdd_membership etcdd_mvcc etcdd_objects etcdd_raft
  PRIVATE_DEPENDS etcdd_apply_wire PkgConfig::libzstd)

etcdd_library(NAME etcdd_shipping
  SOURCES shipping/archiver.cc shipping/base_upload.cc shipping/backup_scheduler.cc
    shipping/marks.cc shipping/merger.cc shipping/restore_test_run.cc shipping/retention.cc
    shipping/wal_archiver.cc
    shipping/wal_archiver_clock.cc shipping/member_source.cc shipping/resume_point_finder.cc
    shipping/encryption_check.cc shipping/file_checker.cc shipping/log_upload.cc
    shipping/earlier_log.cc shipping/timeline_decision.cc shipping/recovery_check.cc
    shipping/dry_run.cc shipping/placement.cc shipping/recorded_faults.cc shipping/whole_seconds.cc
    shipping/job_plan.cc shipping/upload_plan.cc
  HEADERS shipping/archiver.h shipping/base_upload.h shipping/context.h
    shipping/backup_scheduler.h shipping/encryption_check.h shipping/file_checker.h
    shipping/earlier_log.h shipping/log_upload.h shipping/timeline_decision.h
    shipping/recovery_check.h shipping/dry_run.h shipping/placement.h shipping/recorded_faults.h
    shipping/marks.h shipping/member_source.h shipping/merger.h shipping/restore_test_run.h
    shipping/retention.h shipping/wal_archiver.h shipping/source.h shipping/resume_point_finder.h
    shipping/clock_watch.h
    shipping/whole_seconds.h shipping/job_plan.h shipping/state_machine.h shipping/upload_plan.h
  DEPENDS etcdd_archive etcdd_backup_stream etcdd_member
  PRIVATE_DEPENDS etcdd_replay etcdd_wal)
