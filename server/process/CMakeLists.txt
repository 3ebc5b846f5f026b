# What any program that serves asks of the system.
etcdd_library(
  NAME etcdd_process
  SOURCES
    processors.cc
    signals.cc
    system.cc
    service_manager.cc
  HEADERS
    processors.h
    signals.h
    system.h
    service_manager.h
  DEPENDS
    absl::any_invocable
    absl::status
    absl::statusor
    absl::time
    etcdd_memory
    etcdd_net)
