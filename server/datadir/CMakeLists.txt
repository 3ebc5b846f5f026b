etcdd_library(
  NAME etcdd_datadir
  SOURCES
    bootstrap_id_file.cc
    damage_note.cc
    directory_state.cc
    hidden_files.cc
    member_log.cc
    own_dir.cc
    owner.cc
    set_aside.cc
    failover_record.cc
    lost_disk.cc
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
    own_dir.h
    owner.h
    set_aside.h
  DEPENDS absl::status absl::statusor etcdd_config etcdd_membership etcdd_snap etcdd_start
  PRIVATE_DEPENDS etcdd_apply_wire etcdd_proto etcdd_wal)
