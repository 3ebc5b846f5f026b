etcdd_library(
  NAME etcdd_lifecycle
  SOURCES damage_report.cc leftover_watch.cc member_run.cc member_start.cc
          promotion.cc restart_loop.cc start_decision.cc
          failover/command.cc failover/failover.cc failover/revision_bump.cc
          failover/rivals.cc failover/sources.cc start_survey.cc
          interrupted_install.cc listed_peers.cc meeting_watch.cc options.cc peer_history.cc
          storage.cc
  HEADERS damage_report.h leftover_watch.h member_run.h member_start.h
          promotion.h restart_loop.h run_parts.h start_decision.h
          failover/command.h failover/failover.h failover/revision_bump.h
          failover/rivals.h failover/sources.h start_survey.h
          interrupted_install.h listed_peers.h meeting_watch.h options.h peer_history.h storage.h
  DEPENDS absl::status absl::statusor etcdd_config etcdd_repair etcdd_member etcdd_snap
  PRIVATE_DEPENDS etcdd_wal)
