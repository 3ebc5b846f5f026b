etcdd_library(
  NAME etcdd_lifecycle
  SOURCES member_run.cc options.cc restart_loop.cc storage.cc
  HEADERS member_run.h options.h restart_loop.h storage.h
  DEPENDS absl::status absl::statusor etcdd_config etcdd_repair etcdd_member etcdd_snap
  PRIVATE_DEPENDS etcdd_wal)
