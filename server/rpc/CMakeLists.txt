# What a request is to us, free of any transport; all that a front end needs.
etcdd_library(NAME etcdd_rpc_call
  HEADERS call.h
  DEPENDS etcdd_auth_info etcdd_base absl::any_invocable absl::status absl::time)

etcdd_library(NAME etcdd_rpc
  SOURCES
    api_services.cc
    auth_service.cc
    caller.cc
    cluster_service.cc
    dispatch.cc
    election_service.cc
    held_stream.cc
    kv_service.cc
    lease_service.cc
    lock_service.cc
    maintenance_service.cc
    range_stream.cc
    reflection_service.cc
    request_stats.cc
    services.cc
    snapshot_stream.cc
    validation.cc
    watch_service.cc
  HEADERS
    answer.h
    api_services.h
    caller.h
    client_versions.h
    dispatch.h
    held_stream.h
    range_stream.h
    reflection_service.h
    request_stats.h
    services.h
    snapshot_stream.h
    validation.h
  DEPENDS etcdd_rpc_call etcdd_member etcdd_watch absl::btree absl::status absl::strings
  PRIVATE_DEPENDS etcdd_backup_stream etcdd_concurrency etcdd_failpoint etcdd_proto)
