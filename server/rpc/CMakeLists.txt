# What a request is to us, free of any transport; all that a front end needs.
etcdd_library(NAME etcdd_rpc_call
  HEADERS call.h call_trace.h proxied_connection.h
  DEPENDS etcdd_auth_info etcdd_base absl::any_invocable absl::status absl::time)

# The table of methods, which the gateway and the proxy read too.
etcdd_library(NAME etcdd_rpc_methods
  SOURCES api_services.cc methods.cc
  HEADERS api_services.h methods.h
  DEPENDS absl::span protobuf::libprotobuf
  PRIVATE_DEPENDS absl::strings etcdd_base etcdd_proto)

etcdd_library(NAME etcdd_request_keys
  SOURCES request_keys.cc
  HEADERS request_keys.h
  DEPENDS absl::function_ref etcdd_rpc_methods
  PRIVATE_DEPENDS etcdd_base etcdd_proto)

etcdd_library(NAME etcdd_retry_pacer
  SOURCES retry_pacer.cc
  HEADERS retry_pacer.h
  DEPENDS absl::time)

etcdd_library(NAME etcdd_watch_refusal
  SOURCES watch_refusal.cc
  HEADERS watch_refusal.h
  DEPENDS absl::status etcdd_rpc_call
  PRIVATE_DEPENDS absl::strings etcdd_base)

etcdd_library(NAME etcdd_rpc
  SOURCES
    auth_service.cc
    cluster_service.cc
    dispatch.cc
    duplicate_keys.cc
    election_service.cc
    authorizer.cc
    authorized_stream.cc
    keepalive_stream.cc
    kv_service.cc
    lease_service.cc
    lock_service.cc
    maintenance_service.cc
    quorum_wait.cc
    permissions.cc
    range_chunks.cc
    range_stream.cc
    reflection_service.cc
    request.cc
    request_stats.cc
    services.cc
    snapshot_stream.cc
    txn_cost.cc
    usage_service.cc
    validation.cc
    watch_service.cc
    wide_txn_queue.cc
    call_load.cc
    client_refusals.cc
    top_service.cc
    overview_service.cc
  HEADERS
    auditor.h
    call_load.h
    caller.h
    client_versions.h
    client_refusals.h
    recent_table.h
    contend.h
    dispatch.h
    duplicate_keys.h
    authorizer.h
    authorized_stream.h
    keepalive_stream.h
    quorum_wait.h
    permissions.h
    range_chunks.h
    range_stream.h
    reflection_service.h
    request.h
    request_stats.h
    services.h
    snapshot_stream.h
    txn_cost.h
    validation.h
    wide_txn_queue.h
  DEPENDS
    absl::btree absl::status absl::strings etcdd_member etcdd_rpc_call etcdd_rpc_methods etcdd_watch
    etcdd_request_keys etcdd_retry_pacer
  PRIVATE_DEPENDS etcdd_backup_stream etcdd_concurrency etcdd_proto etcdd_watch_refusal)
