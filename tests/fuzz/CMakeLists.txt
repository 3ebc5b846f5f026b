# One program for all targets; see README.md. With the preset `fuzz` libFuzzer drives it; with
# the other sanitizer presets it replays the corpora.

# Parsers whose libraries would bring RocksDB, gRPC and the whole member into a build for fuzzing.
set(parsers
    ${PROJECT_SOURCE_DIR}/cmd/etcddutl/cluster/last_seen.cc
    ${PROJECT_SOURCE_DIR}/cmd/etcddutl/cluster/probe.cc
    ${PROJECT_SOURCE_DIR}/cmd/etcddutl/cluster/remote_shell.cc
    ${PROJECT_SOURCE_DIR}/cmd/etcddutl/cluster/restore_record.cc
    ${PROJECT_SOURCE_DIR}/cmd/etcddutl/environment_file.cc
    ${PROJECT_SOURCE_DIR}/cmd/etcddutl/init/certificates.cc
    ${PROJECT_SOURCE_DIR}/cmd/etcddutl/init/directory.cc
    ${PROJECT_SOURCE_DIR}/cmd/etcddutl/init/file_hashes.cc
    ${PROJECT_SOURCE_DIR}/cmd/etcddutl/init/members.cc
    ${PROJECT_SOURCE_DIR}/cmd/etcddutl/init/membership_log.cc
    ${PROJECT_SOURCE_DIR}/cmd/etcddutl/init/record.cc
    ${PROJECT_SOURCE_DIR}/cmd/etcddutl/init/scripts.cc
    ${PROJECT_SOURCE_DIR}/cmd/etcddutl/init/settings.cc
    ${PROJECT_SOURCE_DIR}/cmd/etcddutl/restore_warning.cc
    ${PROJECT_SOURCE_DIR}/cmd/etcddutl/terminal.cc
    ${PROJECT_SOURCE_DIR}/mvcc/backend/rocks_manifest.cc
    ${PROJECT_SOURCE_DIR}/server/backup/progress.cc
    ${PROJECT_SOURCE_DIR}/server/backup/replay/compressed_file.cc
    ${PROJECT_SOURCE_DIR}/server/discovery/dns_resolver.cc
    ${PROJECT_SOURCE_DIR}/server/discovery/srv.cc
    ${PROJECT_SOURCE_DIR}/server/datadir/damage_note.cc
    ${PROJECT_SOURCE_DIR}/server/datadir/failover_record.cc
    ${PROJECT_SOURCE_DIR}/server/datadir/reuse_note.cc
    ${PROJECT_SOURCE_DIR}/server/datadir/yield_mark.cc
    ${PROJECT_SOURCE_DIR}/server/http/target.cc
    ${PROJECT_SOURCE_DIR}/server/member/lease_exchange.cc
    ${PROJECT_SOURCE_DIR}/server/rpc/txn_cost.cc
    ${PROJECT_SOURCE_DIR}/server/upkeep/history_samples.cc)

# It alone depends on whether libFuzzer is there.
set_source_files_properties(driver.cc PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
etcdd_binary(
  NAME fuzzer
  SOURCES
    bench_client_fuzz.cc certificate_fuzz.cc client_fuzz.cc config_fuzz.cc jwt_fuzz.cc
    stored_fuzz.cc text_fuzz.cc wire_fuzz.cc
    bolt_fuzz.cc gateway_json_fuzz.cc grpc_message_fuzz.cc http1_session_fuzz.cc
    http2_session_fuzz.cc image_fuzz.cc peer_page_fuzz.cc peer_stream_fuzz.cc
    driver.cc wal_record_fuzz.cc websocket_fuzz.cc objects_fuzz.cc tracing_fuzz.cc archive_fuzz.cc
    init_fuzz.cc secrets_fuzz.cc start_fuzz.cc cluster_fuzz.cc
    ${parsers}
  DEPENDS
    GTest::gtest  # so it is compiled like a test, without optimisation
    etcdd_memory_store
    etcdd_mem_backend etcdd_raft
    etcdd_apply_wire etcdd_auth etcdd_bench_client etcdd_bolt_fixture etcdd_flags etcdd_json
    etcdd_membership etcdd_mvcc etcdd_proto etcdd_snap etcdd_transport etcdd_wal net_test_support
    etcdd_archive etcdd_objects etcdd_span PkgConfig::libzstd resolv)
target_include_directories(fuzzer PRIVATE ${PROJECT_BINARY_DIR}/cmd/etcddutl/embedded)
target_sources(fuzzer PRIVATE audit_fuzz.cc)
target_link_libraries(fuzzer PRIVATE etcdd_audit_file etcdd_request_keys etcdd_top)

if(ETCDD_SANITIZE MATCHES "fuzzer")
  set_source_files_properties(driver.cc PROPERTIES COMPILE_DEFINITIONS ETCDD_LIBFUZZER
                              SKIP_PRECOMPILE_HEADERS ON)
  target_link_options(fuzzer PRIVATE -fsanitize=fuzzer)
  # Generated code is not ours to check, and takes minutes to build with sanitizers.
  target_compile_options(etcdd_proto PRIVATE -fno-sanitize=all -O0 -g0)
elseif(NOT ETCDD_SANITIZE)
  set_target_properties(fuzzer PROPERTIES EXCLUDE_FROM_ALL ON)
else()
  add_test(NAME fuzz_corpora COMMAND fuzzer ${CMAKE_CURRENT_SOURCE_DIR}/testdata)
  set_tests_properties(fuzz_corpora PROPERTIES LABELS fast TIMEOUT 300)
  add_dependencies(fast_tests fuzzer)
endif()
