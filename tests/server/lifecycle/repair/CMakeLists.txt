etcdd_test(NAME repair_test SOURCES repair_test.cc
  DEPENDS etcdd_mem_backend etcdd_backend etcdd_repair etcdd_member etcdd_proto etcdd_test_support
          etcdd_wal)
