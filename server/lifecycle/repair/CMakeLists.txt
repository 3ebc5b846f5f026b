etcdd_library(
  NAME etcdd_repair
  SOURCES damage_watch.cc snapshot_receiver.cc old_files.cc repair.cc twin_check.cc
  HEADERS damage_watch.h old_files.h repair.h snapshot_receiver.h twin_check.h
  DEPENDS absl::status absl::statusor etcdd_backend etcdd_config etcdd_consensus etcdd_joining
          etcdd_images etcdd_snap
  PRIVATE_DEPENDS etcdd_membership etcdd_proto etcdd_member etcdd_wal)
