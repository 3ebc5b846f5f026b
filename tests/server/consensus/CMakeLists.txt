etcdd_test(NAME log_storage_test SOURCES log_storage_test.cc
  DEPENDS etcdd_raft_support etcdd_consensus etcdd_test_support)
etcdd_test(NAME fair_shares_test SOURCES fair_queue_test.cc write_window_test.cc
  DEPENDS etcdd_consensus etcdd_test_support)
etcdd_test(OPTIMISED NAME write_window_model_test
  SOURCES cluster_model.cc write_window_model_test.cc
  DEPENDS etcdd_consensus etcdd_test_support)

etcdd_core_suite(TESTS log_storage_test)
