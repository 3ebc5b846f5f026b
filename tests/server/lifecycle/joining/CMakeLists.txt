etcdd_test(NAME next_step_test SOURCES next_step_test.cc DEPENDS etcdd_joining)
