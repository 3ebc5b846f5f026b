# Targets of tests/wal/.
etcdd_library(NAME etcdd_whole_log HEADERS whole_log.h DEPENDS etcdd_wal)
etcdd_test(
  NAME wal_test
  SOURCES
    crash_test.cc
    damage_test.cc
    entry_reader_test.cc
    prewriter_test.cc
    record_test.cc
    synced_end_test.cc
    wal_test.cc
  DEPENDS
    etcdd_whole_log
    etcdd_test_support)

# Against the installed etcd.
etcdd_test(
  NAME wal_etcd_conformance_test
  SOURCES
    etcd_conformance_test.cc
    etcd_process.cc
  DEPENDS
    etcdd_snap
    etcdd_whole_log
    etcdd_test_support
  LABELS conformance)

etcdd_core_suite(TESTS wal_test)
