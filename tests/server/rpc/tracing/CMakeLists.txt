# Targets of tests/server/rpc/tracing/.
etcdd_test(NAME tracing_test
  SOURCES tracer_test.cc
  DEPENDS etcdd_apply_wire etcdd_test_support etcdd_tracer)
