#pragma once

// Runs `etcd grpc-proxy start` until the process ends.

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "server/proxy/srv_endpoints.h"

namespace etcdd::proxy {

struct GrpcProxyCommand {
  // --- towards clients
  std::string listen_address;   // "host:port"
  std::string metrics_address;  // URL of a second listener, for HTTP endpoints only; may be empty
  std::string cert_file;
  std::string key_file;
  std::string trusted_ca_file;  // clients must show a certificate signed by one of these
  std::string crl_file;
  std::vector<std::string> cipher_suites;
  std::string tls_min_version;
  std::string tls_max_version;
  bool auto_tls = false;
  uint64_t self_signed_years = 1;
  std::string data_dir;  // of self-signed certificates
  uint32_t streams_max = UINT32_MAX;
  absl::Duration ping_interval_min;
  absl::Duration keepalive_interval;
  absl::Duration keepalive_timeout;

  // --- towards the members
  std::vector<std::string> endpoints;
  SrvQuestion srv;
  absl::Duration sync_interval;  // zero: the endpoints stay as they are
  std::string member_cert_file;
  std::string member_key_file;
  std::string member_ca_file;
  bool skip_verify = false;
  int64_t sent_bytes_max = 0;      // of a request
  int64_t received_bytes_max = 0;  // of a reply
  absl::Duration ping_after;       // zero: never
  absl::Duration ping_wait_max;
  bool ping_without_requests = false;

  // --- what it does
  std::string key_prefix;
  bool ordered_reads = false;
  bool log_requests = false;
  std::string advertised;
  std::string resolver_prefix;
  int64_t resolver_seconds = 0;
};

// As RunGateway.
absl::Status RunGrpcProxy(const GrpcProxyCommand& command);

}  // namespace etcdd::proxy
