# Targets of cmd/etcdd-bench/; see README.md there.
etcdd_library(
  NAME etcdd_bench_client
  SOURCES
    client.cc
    histogram.cc
    journal.cc
    keepalive_load.cc
    messages.cc
    process_stats.cc
    report.cc
    request_source.cc
    run.cc
    unary_load.cc
    values.cc
    verify.cc
    watch_load.cc
  HEADERS
    client.h
    histogram.h
    journal.h
    keepalive_load.h
    messages.h
    options.h
    process_stats.h
    report.h
    run.h
    unary_load.h
    values.h
    watch_load.h
  DEPENDS
    etcdd_base etcdd_grpc_link etcdd_os etcdd_proto etcdd_tls
    absl::flat_hash_map
    absl::status
    absl::statusor
    absl::str_format
    absl::strings)
add_subdirectory(kubernetes)
etcdd_binary(NAME etcdd-bench SOURCES main.cc DEPENDS etcdd_bench_kubernetes etcdd_cli11)
target_link_libraries(etcdd-bench PRIVATE etcdd_cpu_check)
