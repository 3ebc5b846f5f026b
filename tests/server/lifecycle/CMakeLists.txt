etcdd_test(NAME start_decision_test SOURCES disk_loss_test.cc start_decision_test.cc rivals_test.cc
  DEPENDS etcdd_lifecycle etcdd_process_health)
