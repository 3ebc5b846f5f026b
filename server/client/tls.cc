#include "server/client/tls.h"

#include <utility>

#include "server/base/file_system.h"

namespace etcdd::client {

absl::StatusOr<std::unique_ptr<net::TlsClientContext>> NewTlsContext(const TlsOptions& options) {
  static auto* const files = base::NewPosixFileSystem().release();  // outlives every context
  net::TlsConfig config;
  config.cert_file = options.cert_file;
  config.key_file = options.key_file;
  config.trusted_ca_file = options.ca_file;
  config.skip_server_verification = options.skip_verify;
  config.alpn_protocols = {"h2"};
  return net::TlsClientContext::Create(files, std::move(config));
}

}  // namespace etcdd::client
