#include "cmd/etcddutl/migrate/tls_advice.h"

#include <cstdint>
#include <string>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "server/net/tls/derived_certificates.h"

namespace etcdd::utl {
namespace {

enum class TlsFault : uint8_t {
  kNone,
  kPortSpeaksTls,
  kPortLacksTls,
  kOtherSecret,
  kMayUseSecret,
  kClosed,
  kCertificateRefused,
  kUnknownAuthority,
  kOtherName,
  kExpired,
  kOther,
};

// The peer client has one code for all these causes. Its texts are those of Go's net/http,
// crypto/tls and crypto/x509, as in etcd; only the one about the secret has no counterpart there.
TlsFault TlsFaultIn(const absl::Status& error, const Attempt& attempt) {
  using enum TlsFault;
  const std::string text = absl::AsciiStrToLower(error.message());
  const auto says = [&text](const char* words) { return absl::StrContains(text, words); };
  // The reason of a member that refuses may be lost when it closes the connection.
  const bool was_closed = says("eof") || says("connection reset") || says("broken pipe");
  if (!attempt.url.starts_with("https:") && !attempt.url.starts_with("unixs:")) {
    return was_closed || says("malformed http response") ? kPortSpeaksTls : kNone;
  }
  if (says("does not look like a tls handshake")) return kPortLacksTls;
  if (absl::StrContains(error.message(), net::kPeerLacksSecret)) return kOtherSecret;
  // A certificate that is derived from a secret names no host.
  const bool lacks_names = says("not valid for any names") || says("cannot validate certificate");
  if (lacks_names && !attempt.is_client_url && !attempt.has_authority) return kMayUseSecret;
  if (was_closed) return kClosed;
  if (says("remote error: tls:")) return kCertificateRefused;
  if (says("signed by unknown authority")) return kUnknownAuthority;
  if (lacks_names || says("certificate is valid for") || says("legacy common name")) {
    return kOtherName;
  }
  if (says("expired or is not yet valid")) return kExpired;
  return says("tls: ") ? kOther : kNone;
}

// Empty: there is none.
std::string TlsRemedy(TlsFault fault, const Attempt& attempt) {
  using enum TlsFault;
  const bool client = attempt.is_client_url;
  const char* const authority = client ? "--client-cacert" : "--cacert";
  const char* const pair = client ? "--client-cert and --client-key" : "--cert and --key";
  const char* const trusted = client ? "--trusted-ca-file" : "--peer-trusted-ca-file";
  const char* const urls = client ? "--health-urls" : "--peer-urls";
  const std::string show_certificate =
      attempt.has_certificate
          ? absl::StrCat(pair, " must be a valid certificate for this host that the member's ",
                         trusted, " signs")
          : absl::StrCat("add ", pair, ", signed by the member's ", trusted);
  switch (fault) {
    case kPortSpeaksTls:
      return absl::StrCat("If this port speaks TLS, write https:// in ", urls, ", and add ",
                          authority, ", ", pair);
    case kPortLacksTls:
      return absl::StrCat("This port does not speak TLS: write http:// in ", urls);
    case kOtherSecret:
      return "Use the same file as the members";
    case kMayUseSecret:
      return "Add --peer-tls-secret-file if the members use it; else add --cacert, and use a name "
             "from the member's certificate in --peer-urls";
    case kClosed:
      return absl::StrCat("If this port does not speak TLS, write http:// in ", urls, "; else ",
                          show_certificate);
    case kCertificateRefused:
      return "The member wants a certificate that it trusts: " + show_certificate;
    case kUnknownAuthority:
      return absl::StrCat(attempt.has_authority ? "This is another CA: set " : "Add ", authority,
                          attempt.has_authority ? " to" : " with",
                          " the file of the CA that signs the member's certificate");
    case kOtherName:
      return absl::StrCat("Use a name or address from the member's certificate in ", urls,
                          ", or give the member a certificate with this one among its SANs");
    case kExpired:
      return "Renew the member's certificate or its CA, or set this machine's clock";
    case kOther:
      return absl::StrCat("Check the member's certificate, and ", authority, ", ", pair);
    case kNone:
      break;
  }
  return "";
}

}  // namespace

absl::Status WithTlsAdvice(const absl::Status& error, const Attempt& attempt) {
  const std::string remedy = TlsRemedy(TlsFaultIn(error, attempt), attempt);
  if (remedy.empty()) return error;
  return absl::FailedPreconditionError(absl::StrCat(error.message(), ". ", remedy));
}

}  // namespace etcdd::utl
