etcdd_library(NAME etcdd_os
  SOURCES detached.cc fresh_reading.cc host_lookup.cc process_metrics.cc stacks.cc uncaught.cc
  HEADERS detached.h fresh_reading.h host_lookup.h process_metrics.h stacks.h uncaught.h
  DEPENDS etcdd_base)
