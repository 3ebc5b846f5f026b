etcdd_library(
  NAME etcdd_memory
  SOURCES
    control_groups.cc
    cpu_quota.cc
    memory_budget.cc
    memory_limit.cc
  HEADERS
    control_groups.h
    cpu_quota.h
    memory_budget.h
    memory_limit.h
  DEPENDS
    absl::status
    absl::statusor
    absl::strings
    absl::time
    etcdd_base)
