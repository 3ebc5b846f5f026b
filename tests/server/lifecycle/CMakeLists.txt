etcdd_test(NAME start_decision_test SOURCES disk_loss_test.cc start_decision_test.cc rivals_test.cc
  data_order_test.cc
  DEPENDS etcdd_lifecycle etcdd_process_health)
etcdd_test(NAME interrupted_install_test SOURCES interrupted_install_test.cc
  DEPENDS etcdd_lifecycle etcdd_test_support)
etcdd_test(NAME revision_reuse_test SOURCES revision_reuse_test.cc
  DEPENDS etcdd_lifecycle etcdd_replay etcdd_test_support)

etcdd_core_suite(TESTS start_decision_test)
