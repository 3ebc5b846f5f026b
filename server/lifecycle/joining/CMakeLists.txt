etcdd_library(
  NAME etcdd_joining
  SOURCES joiner.cc next_step.cc
  HEADERS joiner.h log_rate_limiter.h next_step.h
  DEPENDS absl::status absl::statusor etcdd_config etcdd_datadir etcdd_member etcdd_membership)
