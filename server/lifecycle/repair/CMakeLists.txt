etcdd_library(
  NAME etcdd_repair
  SOURCES added_again.cc damage_note.cc damage_watch.cc hidden_files.cc snapshot_receiver.cc
          member_log.cc owner.cc rejoin.cc repair.cc
  HEADERS added_again.h damage_note.h damage_watch.h hidden_files.h log_rate_limiter.h
          member_log.h owner.h rejoin.h repair.h snapshot_receiver.h
  DEPENDS absl::status absl::statusor etcdd_backend etcdd_config etcdd_consensus etcdd_snap
  PRIVATE_DEPENDS etcdd_membership etcdd_proto etcdd_member etcdd_wal)
