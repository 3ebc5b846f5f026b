# Targets of tests/server/backup/archive/.
etcdd_test(
  NAME archive_test
  SOURCES
    catalog_test.cc
    earlier_log_test.cc
    format_test.cc
    listing_test.cc
    recovery_check_test.cc
    retention_test.cc
    shipping_test.cc
  DEPENDS
    etcdd_memory_store
    etcdd_mem_backend
    etcdd_apply_wire
    etcdd_replay
    etcdd_shipping
    etcdd_test_support
    etcdd_whole_log
    PkgConfig::libzstd)
etcdd_test(NAME shipping_plans_test SOURCES plans_test.cc DEPENDS etcdd_shipping)
