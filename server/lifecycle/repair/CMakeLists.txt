etcdd_library(
  NAME etcdd_repair
  SOURCES damage_note.cc damage_watch.cc hidden_files.cc snapshot_receiver.cc
          member_log.cc old_files.cc owner.cc repair.cc
  HEADERS damage_note.h damage_watch.h hidden_files.h
          member_log.h old_files.h owner.h repair.h snapshot_receiver.h
  DEPENDS absl::status absl::statusor etcdd_backend etcdd_config etcdd_consensus etcdd_joining
          etcdd_snap
  PRIVATE_DEPENDS etcdd_membership etcdd_proto etcdd_member etcdd_wal)
