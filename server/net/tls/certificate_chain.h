#pragma once

// Whether a certificate counts, by the rules of Go's crypto/x509 and not by OpenSSL's: what etcd
// lets in is let in here (docs/adr/0012).
//
//  - Signer. The issuer's name is the signer's subject, byte for byte, and its key made the
//    signature (signature.h). All that are trusted or shown are tried; identifiers of keys decide
//    the order alone. A signer is an authority by its basic constraints (a trusted one below
//    version 3 needs none), and its keyUsage, if it has one, includes keyCertSign.
//  - Each certificate: within its time; no critical extension that is not understood; not more
//    authorities below it than its path length says, those of its own name included.
//  - Use. An extendedKeyUsage anywhere in the chain, the trusted end included, must hold the use
//    that is asked for, or anyExtendedKeyUsage. The keyUsage of a leaf and nsCertType are nothing.
//  - Names and policies: name_constraints.h, policies.h.
//  - Trusted is what the bundle holds, a root or not, a leaf as well.
//
// Thread-safe: no state.

#include <string>
#include <vector>

#include "absl/time/time.h"
#include "server/net/tls/certificate.h"
#include "server/net/tls/openssl.h"

namespace etcdd::net {

struct CertificateFault {
  int error = X509_V_OK;  // OpenSSL's number: the alert follows from it
  std::string text;       // Go's words

  bool any() const { return error != X509_V_OK; }
};

enum class CertificateUse { kClient, kServer };

// `shown`: the certificate, then all that came with it. `store` finds the trusted ones by name.
// Without a fault, `trusted_key` gets the key of the trusted certificate at the chain's end.
CertificateFault ChainFault(const std::vector<CertificatePtr>& shown, X509_STORE_CTX* store,
                            CertificateUse use, absl::Time now, std::string* trusted_key = nullptr);

}  // namespace etcdd::net
