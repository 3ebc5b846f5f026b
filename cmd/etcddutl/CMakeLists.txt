# Targets of cmd/etcddutl/.
etcdd_library(
  NAME etcdd_utl
  SOURCES advice.cc lowered_view.cc migrate/migration_plan.cc migrate/migration_run.cc output.cc
    read_commands.cc source.cc terminal.cc write_commands.cc
  HEADERS commands.h lowered_view.h migrate/migration_plan.h migrate/migration_run.h output.h
    source.h terminal.h
  DEPENDS etcdd_backup etcdd_base absl::status absl::statusor absl::strings
  PRIVATE_DEPENDS etcdd_config etcdd_membership etcdd_mvcc etcdd_proto etcdd_raft
    etcdd_rocks_backend etcdd_member etcdd_wal)

etcdd_binary(NAME etcddutl
             SOURCES command_line.cc completion.cc connection.cc foreign_commands.cc main.cc
               migrate/migrate_cluster.cc migrate/migration_facts.cc migrate/tls_advice.cc
               rescue_commands.cc
             DEPENDS etcdd_utl etcdd_config etcdd_healing etcdd_membership etcdd_net etcdd_transport
               etcdd_client etcdd_discovery CLI11::CLI11)

target_sources(etcddutl PRIVATE audit_command.cc top_command.cc top_view.cc)
target_link_libraries(etcddutl PRIVATE etcdd_audit_file etcdd_stubs etcdd_top)
