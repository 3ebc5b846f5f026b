etcdd_test(NAME top_test SOURCES top_test.cc DEPENDS etcdd_top)
