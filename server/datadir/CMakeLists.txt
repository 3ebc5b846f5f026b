etcdd_library(
  NAME etcdd_datadir
  SOURCES
    bootstrap_id_file.cc
    damage_note.cc
    directory_state.cc
    hidden_files.cc
    member_log.cc
    missing_mount.cc
    own_dir.cc
    owner.cc
    reuse_note.cc
    set_aside.cc
    failover_record.cc
    lost_disk.cc
    yield_mark.cc
  HEADERS
    aside_dir.h
    bootstrap_id_file.h
    damage_note.h
    directory_id.h
    directory_state.h
    failover_record.h
    hidden_files.h
    lost_disk.h
    member_log.h
    missing_mount.h
    own_dir.h
    owner.h
    reuse_note.h
    set_aside.h
    yield_mark.h
  DEPENDS absl::status absl::statusor etcdd_config etcdd_membership etcdd_snap etcdd_start
  PRIVATE_DEPENDS etcdd_apply_wire etcdd_proto etcdd_wal)
