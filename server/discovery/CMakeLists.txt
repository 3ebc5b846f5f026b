# Targets of server/discovery/.
etcdd_library(
  NAME etcdd_discovery
  SOURCES
    cluster_join.cc
    discovery.cc
    dns_resolver.cc
    etcd_registry.cc
    srv.cc
  HEADERS
    cluster_join.h
    discovery.h
    dns_resolver.h
    etcd_registry.h
    registry.h
    srv.h
  DEPENDS
    absl::status
    absl::statusor
    absl::time
    etcdd_config
    etcdd_client
  PRIVATE_DEPENDS
    absl::cleanup
    absl::strings
    etcdd_membership
    etcdd_proto
    resolv)
