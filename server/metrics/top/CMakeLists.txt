etcdd_library(NAME etcdd_top
  SOURCES history.cc names.cc report.cc sketch.cc summary.cc
  HEADERS history.h names.h report.h sampler.h sketch.h summary.h
  DEPENDS absl::flat_hash_map absl::time etcdd_base etcdd_proto)
