# Targets of server/backup/replay/; see README.md there.
etcdd_library(NAME etcdd_replay
  SOURCES base_load.cc cancellable_backend.cc check_files.cc rebuild.cc recovery_target.cc
    read_chain.cc replayer.cc restore_member.cc time_target.cc timeline_choice.cc verify.cc
    recovery_plan.cc compressed_file.cc timeline_order.cc next_revision.cc
  HEADERS base_load.h cancellable_backend.h check_files.h rebuild.h recovery_target.h
    read_chain.h replay_options.h replayer.h restore_member.h time_target.h
    timeline_choice.h verify.h recovery_plan.h compressed_file.h timeline_order.h next_revision.h
  DEPENDS etcdd_archive etcdd_backup etcdd_bolt etcdd_member etcdd_objects
  PRIVATE_DEPENDS etcdd_backup_stream etcdd_rocks_backend PkgConfig::libzstd)
