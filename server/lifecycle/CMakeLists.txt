etcdd_library(
  NAME etcdd_lifecycle
  SOURCES directory_state.cc disk_loss.cc
          member_run.cc member_run_start.cc options.cc peer_survey.cc
          restart_loop.cc revision_bump.cc start_decision.cc storage.cc
  HEADERS directory_state.h disk_loss.h
          member_run.h options.h peer_survey.h restart_loop.h revision_bump.h
          start_decision.h storage.h
  DEPENDS absl::status absl::statusor etcdd_config etcdd_repair etcdd_member etcdd_snap
  PRIVATE_DEPENDS etcdd_wal)
