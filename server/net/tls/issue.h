#pragma once

// Issues X.509 certificates.
//
// Thread-safe: no state.

#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "server/net/tls/openssl.h"

namespace etcdd::net {

// The subject or the issuer of a certificate.
struct NamedKey {
  std::string organization;
  EVP_PKEY* key = nullptr;  // borrowed
};

// OpenSSL's NID of each extension, and its value in OpenSSL's notation.
using ExtensionTexts = std::vector<std::pair<int, std::string>>;

// The serial number is random. Internal: OpenSSL failed.
absl::StatusOr<X509Ptr> IssueCertificate(const NamedKey& subject, const NamedKey& issuer,
                                         absl::Time begin, absl::Time end,
                                         const ExtensionTexts& extensions);

}  // namespace etcdd::net
