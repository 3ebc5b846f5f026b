etcdd_test(NAME log_storage_test SOURCES log_storage_test.cc
  DEPENDS etcdd_raft_support etcdd_consensus etcdd_test_support)
