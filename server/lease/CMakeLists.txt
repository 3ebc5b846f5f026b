etcdd_library(NAME etcdd_lease
  SOURCES lessor.cc
  HEADERS lease_clock.h lessor.h
  DEPENDS etcdd_base etcdd_backend absl::btree absl::flat_hash_map absl::flat_hash_set
          absl::any_invocable absl::status absl::statusor absl::time
  PRIVATE_DEPENDS etcdd_proto)
