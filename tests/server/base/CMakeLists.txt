# Tests of server/base/ and tests/support/.
etcdd_test(
  NAME base_test
  SOURCES
    api_error_test.cc
    bytes_test.cc
    check_test.cc
    clock_test.cc
    coding_test.cc
    crc32c_test.cc
    fake_clock_test.cc
    fault_file_system_test.cc
    file_system_test.cc
    held_paths_test.cc
    journal_test.cc
    lifetime_test.cc
    log_queue_test.cc
    log_rotation_test.cc
    log_test.cc
    memory_file_test.cc
    client_memory_test.cc
    memory_account_test.cc
    metrics_test.cc
    mutex_test.cc
    low_priority_test.cc
    pausable_work_test.cc
    pem_test.cc
    random_test.cc
    repeated_lines_test.cc
    reply_test.cc
    strand_test.cc
    uncaught_test.cc
    utf8_test.cc
    write_answer_test.cc
    write_pacer_test.cc
    log_sampler_test.cc
    disk_budget_test.cc
  DEPENDS
    etcdd_base
    etcdd_os
    etcdd_test_support
    ZLIB::ZLIB)

if(NOT ETCDD_SANITIZE)
  etcdd_test(NAME arenas_test SOURCES arenas_test.cc DEPENDS etcdd_base PkgConfig::jemalloc)
endif()

if(CMAKE_CROSSCOMPILING)
  # qemu-user shows no memory in /proc/self/stat. Death tests fork only: it cannot start a program.
  set(environment GTEST_FILTER=-Metrics.ProcessMetricsAreThisProcess)
else()
  set(environment GTEST_DEATH_TEST_STYLE=threadsafe)
endif()
set_property(TEST base_test APPEND PROPERTY ENVIRONMENT ${environment})
