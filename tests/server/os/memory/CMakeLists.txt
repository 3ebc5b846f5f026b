etcdd_test(NAME memory_test SOURCES memory_test.cc DEPENDS etcdd_memory etcdd_test_support)
