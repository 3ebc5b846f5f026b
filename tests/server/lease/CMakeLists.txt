etcdd_test(NAME lessor_test SOURCES lessor_test.cc
  DEPENDS etcdd_mem_backend etcdd_lease etcdd_backend etcdd_test_support)

etcdd_core_suite(TESTS lessor_test)
