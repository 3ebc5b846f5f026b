# A client of services, played by a test.
etcdd_library(NAME etcdd_fake_call
  HEADERS fake_call.h
  DEPENDS etcdd_rpc etcdd_member_fixture GTest::gtest)
etcdd_test(NAME rpc_test
  SOURCES
    cancelled_read_test.cc
    client_refusals_test.cc
    client_versions_test.cc
    dispatch_test.cc
    request_readers_test.cc
    request_stats_test.cc
    retry_pacer_test.cc
    validation_test.cc
  DEPENDS etcdd_fake_call etcdd_proto etcdd_rpc etcdd_test_support)
etcdd_test(NAME rpc_memory_test
  SOURCES bounded_read_test.cc memory_property_test.cc txn_cost_test.cc
  DEPENDS etcdd_fake_call etcdd_proto etcdd_rpc etcdd_test_support)

etcdd_core_suite(TESTS rpc_memory_test rpc_test)
