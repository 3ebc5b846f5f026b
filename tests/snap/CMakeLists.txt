# Targets of tests/snap/.
etcdd_test(
  NAME snap_test
  SOURCES
    db_file_test.cc
    membership_json_test.cc
    snapshotter_test.cc
  DEPENDS
    etcdd_snap
    etcdd_test_support)

etcdd_core_suite(TESTS snap_test)
