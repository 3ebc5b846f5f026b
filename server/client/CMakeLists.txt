# Targets of server/client/; see README.md there.
etcdd_library(
  NAME etcdd_client
  SOURCES byte_stream.cc channel.cc client.cc tls.cc
  HEADERS byte_stream.h channel.h client.h tls.h
  DEPENDS absl::function_ref absl::status absl::statusor absl::synchronization absl::time
          etcdd_base etcdd_os etcdd_stubs etcdd_tls
  PRIVATE_DEPENDS absl::cleanup absl::strings etcdd_config etcdd_net OpenSSL::SSL)
