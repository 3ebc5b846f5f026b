#pragma once

// The keys and signatures of certificates. Go's crypto/x509 says which forms count; OpenSSL does
// the arithmetic.
//
//  - Keys that check signatures: RSA from 1024 bits, with an odd exponent of 31 bits at most; ECDSA
//    on P-224, P-256, P-384 and P-521, the curve named and the point uncompressed; Ed25519.
//  - Signatures: SHA-256, -384 or -512 with RSA, RSA-PSS (salt as long as the hash) or ECDSA;
//    Ed25519.
//
// Thread-safe: no state.

#include "absl/strings/string_view.h"
#include "server/net/tls/der.h"
#include "server/net/tls/openssl.h"

namespace etcdd::net {

// An AlgorithmIdentifier, as views.
struct Algorithm {
  absl::string_view id;
  absl::string_view parameters;  // with tag and length; empty: none
};
// Reads the next element of `reader`. False: it is malformed.
bool ReadAlgorithm(DerReader* reader, Algorithm* algorithm);

struct PublicKey {
  KeyPtr usable;     // null: no signature can be checked with it
  int rsa_bits = 0;  // 0: not RSA
};

// Both return what is wrong, in Go's words; null: nothing.

// A key of an unknown kind is not wrong, only not usable.
const char* ParsePublicKey(const Algorithm& algorithm, absl::string_view bytes, PublicKey* key);
const char* SignatureFault(const Algorithm& algorithm, absl::string_view message,
                           absl::string_view signature, const PublicKey& key);

}  // namespace etcdd::net
