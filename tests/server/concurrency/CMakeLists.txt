etcdd_test(NAME concurrency_test SOURCES claims_test.cc election_test.cc lock_test.cc
  DEPENDS etcdd_fake_call)
