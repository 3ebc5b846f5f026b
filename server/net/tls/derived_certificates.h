#pragma once

// The certificates of --peer-tls-secret-file. They exist only in memory, and are valid at any time.
// Members of all releases must derive the same CA key and name: SECURITY.md specifies both.
//
// Thread-safe: no state.

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "server/net/tls/openssl.h"
#include "server/net/tls/tls_files.h"

namespace etcdd::net {

// In the error of a handshake whose other side shows no such certificate.
inline constexpr char kPeerLacksSecret[] = "the peer has no secret of this --peer-tls-secret-file";

struct DerivedCertificates {
  std::vector<X509Ptr> authorities;  // one for each secret
  // Has a new random key, and a chain to each CA. So any one shared secret connects two members.
  CertificateAndKey own;
};

// Internal: OpenSSL failed, or lacks an algorithm.
absl::StatusOr<DerivedCertificates> DeriveCertificates(const std::vector<std::string>& secrets);

// Identifies a secret in the server log. It reveals no more than a handshake does.
absl::StatusOr<std::string> SecretFingerprint(const std::string& secret);

}  // namespace etcdd::net
