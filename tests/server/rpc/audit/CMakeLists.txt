etcdd_test(NAME audit_file_test
  SOURCES audit_file_test.cc error_kind_test.cc
  DEPENDS etcdd_audit_file etcdd_test_support)
