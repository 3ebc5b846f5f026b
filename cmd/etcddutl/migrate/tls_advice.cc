#include "cmd/etcddutl/migrate/tls_advice.h"

#include <string>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"

namespace etcdd::utl {
namespace {

// Empty: there is none. The peer client reports these causes with Go's texts, and with one code.
std::string TlsRemedy(const std::string& error, const Attempt& attempt) {
  const auto says = [&error](const char* words) { return absl::StrContains(error, words); };
  const bool client = attempt.is_client_url;
  const char* const authority = client ? "--client-cacert" : "--cacert";
  const char* const pair = client ? "--client-cert and --client-key" : "--cert and --key";
  const char* const trusted = client ? "--trusted-ca-file" : "--peer-trusted-ca-file";
  const char* const urls = client ? "--health-urls" : "--peer-urls";
  // The reason of a member that refuses may be lost when it closes the connection.
  const bool was_closed = says("eof") || says("connection reset") || says("broken pipe");

  if (!attempt.url.starts_with("https:") && !attempt.url.starts_with("unixs:")) {
    if (!was_closed && !says("malformed http response")) return "";
    return absl::StrCat("If this port speaks TLS, write https:// in ", urls, ", and add ",
                        authority, ", ", pair);
  }
  if (says("does not look like a tls handshake")) {
    return absl::StrCat("This port does not speak TLS: write http:// in ", urls);
  }
  if (says("--peer-tls-secret-file")) return "Use the same file as the members";
  // A certificate that is derived from a secret names no host.
  const bool lacks_names = says("not valid for any names") || says("cannot validate certificate");
  if (lacks_names && !client && !attempt.has_authority) {
    return "Add --peer-tls-secret-file if the members use it; else add --cacert, and use a name "
           "from the member's certificate in --peer-urls";
  }
  if (says("remote error: tls:") || was_closed) {
    std::string remedy =
        attempt.has_certificate
            ? absl::StrCat(pair, " must be a valid certificate for this host that the member's ",
                           trusted, " signs")
            : absl::StrCat("add ", pair, ", signed by the member's ", trusted);
    if (!was_closed) return "The member wants a certificate that it trusts: " + remedy;
    return absl::StrCat("If this port does not speak TLS, write http:// in ", urls, "; else ",
                        remedy);
  }
  if (says("signed by unknown authority")) {
    return absl::StrCat(attempt.has_authority ? "This is another CA: set " : "Add ", authority,
                        attempt.has_authority ? " to" : " with",
                        " the file of the CA that signs the member's certificate");
  }
  if (says("certificate is valid for") || says("cannot validate certificate for") ||
      says("not valid for any names") || says("legacy common name")) {
    return absl::StrCat("Use a name or address from the member's certificate in ", urls,
                        ", or give the member a certificate with this one among its SANs");
  }
  if (says("expired or is not yet valid")) {
    return "Renew the member's certificate or its CA, or set this machine's clock";
  }
  if (!says("tls: ")) return "";
  return absl::StrCat("Check the member's certificate, and ", authority, ", ", pair);
}

}  // namespace

absl::Status WithTlsAdvice(const absl::Status& error, const Attempt& attempt) {
  const std::string remedy = TlsRemedy(absl::AsciiStrToLower(error.message()), attempt);
  if (remedy.empty()) return error;
  return absl::FailedPreconditionError(absl::StrCat(error.message(), ". ", remedy));
}

}  // namespace etcdd::utl
