# Targets of server/tracing/; see README.md.
etcdd_library(NAME etcdd_span SOURCES span.cc HEADERS span.h DEPENDS etcdd_base)

etcdd_library(NAME etcdd_tracer
  SOURCES operations.cc progress.cc tracer.cc
  HEADERS operations.h progress.h tracer.h
  DEPENDS etcdd_consensus etcdd_rpc_call etcdd_span
  PRIVATE_DEPENDS etcdd_apply_wire etcdd_proto etcdd_rpc)

etcdd_library(NAME etcdd_span_exporter
  SOURCES exporter.cc
  HEADERS exporter.h
  DEPENDS etcdd_span
  PRIVATE_DEPENDS etcdd_otlp)
