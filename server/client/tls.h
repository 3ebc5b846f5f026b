#pragma once

// The client's side of TLS: certificates from files, and the server's name
// checked against its certificate.
//
// Thread-safe.

#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "server/net/tls/tls_context.h"

namespace etcdd::client {

struct TlsOptions {
  std::string cert_file;  // PEM; both of these or none
  std::string key_file;
  std::string ca_file;       // PEM; empty: the certificates that the system trusts
  bool skip_verify = false;  // neither the server's certificate nor its name is checked
};

// For ByteStream::Handshake, with ALPN "h2". Reads the files. InvalidArgument with the file's name
// when one cannot be used.
absl::StatusOr<std::unique_ptr<net::TlsClientContext>> NewTlsContext(const TlsOptions& options);

}  // namespace etcdd::client
