# The machine under a start. `etcddutl failover` uses it too.
etcdd_library(
  NAME etcdd_host
  SOURCES archive_start.cc host.cc memory.cc probe_server.cc threads.cc tls.cc
  HEADERS archive_start.h host.h memory.h probe_server.h threads.h tls.h
  DEPENDS etcdd_http etcdd_lifecycle etcdd_net etcdd_process etcdd_transport
  PRIVATE_DEPENDS etcdd_replay)

# The simulator uses it too.
etcdd_library(
  NAME etcdd_daemon_upkeep
  SOURCES history_file.cc upkeep.cc
  HEADERS history_file.h upkeep.h
  DEPENDS etcdd_member
  PRIVATE_DEPENDS etcdd_datadir)

etcdd_library(
  NAME etcdd_daemon
  SOURCES
    backup.cc
    clients.cc
    daemon.cc
    directory_watch.cc
    disk_space.cc
    root_user.cc
    start_line.cc
    take_over.cc
    tracing.cc
    audit_log.cc
    shared_blocks.cc
    space_wait.cc
  HEADERS
    backup.h
    audit_log.h
    clients.h
    daemon.h
    directory_watch.h
    disk_space.h
    root_user.h
    shared_blocks.h
    space_wait.h
    start_line.h
    take_over.h
    tracing.h
  DEPENDS
    absl::status
    etcdd_config
  PRIVATE_DEPENDS
    etcdd_audit
    etcdd_backup
    etcdd_console
    etcdd_daemon_upkeep
    etcdd_discovery
    etcdd_repair
    etcdd_process_health
    etcdd_host
    etcdd_http
    etcdd_lifecycle
    etcdd_member
    etcdd_net
    etcdd_process
    etcdd_replay
    etcdd_rocks_backend
    etcdd_rpc
    etcdd_shipping
    etcdd_snap
    etcdd_span_exporter
    etcdd_tracer
    etcdd_transport
    etcdd_wal)
