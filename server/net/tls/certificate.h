#pragma once

// A certificate as Go's x509.ParseCertificate reads it. Every verdict on a certificate, and the
// user's name, come from here and none from OpenSSL's reading of the same bytes (docs/adr/0012).
//
// Refused: what is not DER (der.h); versions above 3; a negative serial number; two different
// signature algorithms; a string in a name that breaks the rules of its type, or has a type other
// than UTF8, Printable, IA5, Numeric, T61 and BMP; a malformed key (signature.h); an extension that
// is there twice or malformed (certificate_extensions.h). Extensions count in version 3 alone.
//
// Thread-safe: fixed after parsing.

#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "server/net/tls/certificate_extensions.h"
#include "server/net/tls/openssl.h"
#include "server/net/tls/signature.h"

namespace etcdd::net {

// Views point into `der`.
struct Certificate {
  explicit Certificate(absl::string_view bytes) : der(bytes) {}
  Certificate(const Certificate&) = delete;
  Certificate& operator=(const Certificate&) = delete;

  const std::string der;
  int version = 1;
  absl::string_view serial;  // without a zero in front
  absl::string_view issuer;  // names are compared as DER, byte for byte
  absl::string_view subject;
  std::string common_name;  // the subject's last, in UTF-8; empty: none
  absl::Time not_before;
  absl::Time not_after;
  absl::string_view raw_key;
  PublicKey key;
  Extensions extensions;

  absl::string_view signed_part;
  Algorithm signature_algorithm;
  std::string signature;
};

using CertificatePtr = std::unique_ptr<const Certificate>;

// InvalidArgument: "x509: ..." in Go's words.
absl::StatusOr<CertificatePtr> ParseCertificate(absl::string_view der);
// Of one that OpenSSL has read. OpenSSL writes what is outside the signed part anew, as DER.
absl::StatusOr<CertificatePtr> ParseCertificate(const X509* certificate);

}  // namespace etcdd::net
