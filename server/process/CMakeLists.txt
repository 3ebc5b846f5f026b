# What any program that serves asks of the system.
etcdd_library(
  NAME etcdd_process
  SOURCES
    processors.cc
    signals.cc
    system.cc
  HEADERS
    processors.h
    signals.h
    system.h
  DEPENDS
    absl::any_invocable
    absl::status
    absl::statusor
    absl::time
    etcdd_memory
    etcdd_net)
