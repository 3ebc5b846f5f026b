# Targets of tests/server/discovery/.
etcdd_test(
  NAME discovery_test
  SOURCES
    cluster_join_test.cc
    srv_test.cc
  DEPENDS
    etcdd_discovery
    etcdd_membership
    etcdd_test_support)

# Against a DNS server on loopback.
etcdd_test(NAME discovery_dns_test SOURCES dns_resolver_test.cc DEPENDS etcdd_discovery LABELS e2e)

# Against real registries: etcd, and etcdd.
etcdd_test(
  NAME discovery_registry_test
  SOURCES
    ${PROJECT_SOURCE_DIR}/tests/wal/etcd_process.cc
    registry_test.cc
  DEPENDS
    etcdd_discovery
    etcdd_proto
    etcdd_test_support
  LABELS conformance)
add_test(NAME discovery_registry_etcdd
         COMMAND discovery_registry_test --gtest_filter=RealRegistry.*
         WORKING_DIRECTORY ${PROJECT_SOURCE_DIR})
set_tests_properties(
  discovery_registry_etcdd
  PROPERTIES ENVIRONMENT "REGISTRY_PROGRAM=$<TARGET_FILE:etcdd>" LABELS e2e TIMEOUT 300)
