# Targets of tests/server/auth/.
etcdd_test(NAME auth_test
  SOURCES
    auth_permission_test.cc
    auth_store_test.cc
    jwt_test.cc
    password_hash_test.cc
    token_test.cc
  DEPENDS etcdd_mem_backend etcdd_auth etcdd_backend etcdd_test_support OpenSSL::Crypto)

etcdd_test(NAME auth_service_test
  SOURCES
    auth_exemption_test.cc
    auth_identity_test.cc
    auth_password_test.cc
    auth_requests_test.cc
    auth_waits_test.cc
    auth_watch_test.cc
  DEPENDS etcdd_fake_call)

etcdd_core_suite(TESTS auth_service_test auth_test)
