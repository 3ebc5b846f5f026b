# Targets of tests/bench/; see README.md there.
# g++ 12 sees overflows in std::string that are none, more of them when files are compiled together.
if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
  add_compile_options(-Wno-array-bounds -Wno-stringop-overflow -Wno-stringop-overread)
endif()
etcdd_library(
  NAME bench_canned_server
  SOURCES canned_server.cc
  HEADERS canned_server.h
  DEPENDS etcdd_base etcdd_http2 Threads::Threads)

etcdd_test(
  NAME bench_test
  SOURCES
    histogram_test.cc
    load_test.cc
    messages_test.cc
    report_test.cc
    values_test.cc
    verify_test.cc
  DEPENDS etcdd_bench_client bench_canned_server)
etcdd_test(NAME bench_kubernetes_test SOURCES kubernetes_test.cc DEPENDS etcdd_bench_kubernetes)

# The generator against Debian's etcd, the one server that is surely right (skipped where absent),
# and against ours.
add_test(NAME bench_smoke_etcd
         COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/smoke.sh $<TARGET_FILE:etcdd-bench> etcd)
set_tests_properties(bench_smoke_etcd PROPERTIES LABELS bench-smoke SKIP_RETURN_CODE 77 TIMEOUT 120)
add_test(NAME bench_smoke_etcdd
         COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/smoke.sh $<TARGET_FILE:etcdd-bench>
                 $<TARGET_FILE:etcdd>)
set_tests_properties(bench_smoke_etcdd PROPERTIES LABELS bench-smoke TIMEOUT 120)
add_test(NAME bench_smoke_kubernetes
         COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/kubernetes_smoke_test.py $<TARGET_FILE:etcdd>)
set_tests_properties(bench_smoke_kubernetes PROPERTIES LABELS bench-smoke TIMEOUT 300
                                                       ENVIRONMENT BENCH=$<TARGET_FILE:etcdd-bench>)
add_test(NAME bench_smoke_scripts
         COMMAND ${PROJECT_SOURCE_DIR}/tests/e2e/run.py
                 ${CMAKE_CURRENT_SOURCE_DIR}/scripts_smoke_test.py ScriptsTest)
add_test(NAME bench_smoke_write_window
         COMMAND ${PROJECT_SOURCE_DIR}/tests/e2e/run.py
                 ${CMAKE_CURRENT_SOURCE_DIR}/scripts_smoke_test.py WriteWindowTest)
set_tests_properties(
  bench_smoke_scripts bench_smoke_write_window
  PROPERTIES LABELS bench-smoke TIMEOUT 300
             ENVIRONMENT "ETCDD_BINARY=$<TARGET_FILE:etcdd>;BENCH=$<TARGET_FILE:etcdd-bench>")
set_property(TEST bench_smoke_etcd bench_smoke_kubernetes APPEND PROPERTY LABELS nightly-api)
# It needs root, loop devices and the I/O controller of cgroups.
set_property(TEST bench_smoke_write_window APPEND PROPERTY LABELS nightly-speed)
set_property(TEST bench_smoke_write_window PROPERTY RUN_SERIAL ON)

add_test(NAME figures_test COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/figures/figures_test.py)
set_tests_properties(figures_test PROPERTIES LABELS fast TIMEOUT 120)

# The store by itself, see mvcc_bench.cc.
etcdd_binary(NAME mvcc_bench SOURCES mvcc_bench.cc
             DEPENDS etcdd_mem_backend etcdd_mvcc etcdd_rocks_backend etcdd_test_support
                     benchmark::benchmark)

# The write-ahead log by itself, see wal_bench.cc.
etcdd_binary(NAME wal_bench SOURCES wal_bench.cc
             DEPENDS etcdd_wal etcdd_test_support benchmark::benchmark)

# The image of a backend on its way to another member, see image_bench.cc.
etcdd_binary(NAME image_bench SOURCES image_bench.cc
             DEPENDS etcdd_member etcdd_rocks_backend PkgConfig::jemalloc)

# What the machine needs for a byte, see floor_bench.cc.
etcdd_binary(NAME floor_bench SOURCES floor_bench.cc
             DEPENDS etcdd_tls etcdd_test_support benchmark::benchmark)

etcdd_binary(NAME cleanup_bench
  SOURCES cleanup_bench.cc
  DEPENDS etcdd_base etcdd_rocks_backend RocksDB::rocksdb-shared)

# No test runs these, so only the nightly part `speed` builds them.
set(micro_benchmarks mvcc_bench wal_bench image_bench floor_bench cleanup_bench)
set_target_properties(${micro_benchmarks} PROPERTIES EXCLUDE_FROM_ALL ON)
add_custom_target(micro_benchmarks)
add_dependencies(micro_benchmarks ${micro_benchmarks})
