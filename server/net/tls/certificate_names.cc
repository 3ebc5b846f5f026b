#include "server/net/tls/certificate_names.h"

#include <arpa/inet.h>

#include <algorithm>
#include <optional>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "absl/strings/string_view.h"
#include "absl/strings/strip.h"
#include "server/base/text/host_port.h"
#include "server/base/text/percent.h"
#include "server/net/tls/name_syntax.h"

namespace etcdd::net {
namespace {

std::string AddressText(absl::string_view bytes) {
  const int family = bytes.size() == sizeof(in_addr) ? AF_INET : AF_INET6;
  char text[INET6_ADDRSTRLEN];
  return ::inet_ntop(family, bytes.data(), text, sizeof text);
}

bool IsLabel(absl::string_view label) {
  return !label.empty() && label.front() != '-' && base::IsMadeOf(label, "-_");
}

// `labels` of a name in a certificate, or of a host to look for, which has no wildcard.
bool IsHostName(const std::vector<absl::string_view>& labels, bool in_certificate) {
  const bool wildcard = in_certificate && labels.size() > 1 && labels.front() == "*";
  return std::all_of(labels.begin() + (wildcard ? 1 : 0), labels.end(), IsLabel);
}

bool StandsFor(absl::string_view name, absl::string_view host) {
  const std::vector<absl::string_view> pattern = absl::StrSplit(name, '.');
  const std::vector<absl::string_view> wanted = absl::StrSplit(absl::StripSuffix(host, "."), '.');
  if (!IsHostName(pattern, true) || !IsHostName(wanted, false)) {
    return !name.empty() && name != "." && absl::EqualsIgnoreCase(name, host);
  }
  if (pattern.size() != wanted.size()) return false;
  for (size_t i = pattern.front() == "*" ? 1 : 0; i < pattern.size(); ++i) {
    if (!absl::EqualsIgnoreCase(pattern[i], wanted[i])) return false;
  }
  return true;
}

}  // namespace

std::string CommonName(const X509* certificate) {
  const absl::StatusOr<CertificatePtr> parsed = ParseCertificate(certificate);
  return parsed.ok() ? (*parsed)->common_name : std::string();
}

std::vector<std::string> IpAddresses(const Certificate& certificate) {
  std::vector<std::string> result;
  for (const std::string& bytes : certificate.extensions.alt_names.addresses) {
    result.push_back(AddressText(Unmapped(bytes)));
  }
  return result;
}

std::string HostFault(const Certificate& certificate, const std::string& host) {
  const std::string plain(base::WithoutBrackets(host));
  const std::optional<std::string> address = ParseIpAddress(plain);
  const std::vector<std::string> names =
      address.has_value() ? IpAddresses(certificate) : certificate.extensions.alt_names.dns;
  const bool found = std::any_of(names.begin(), names.end(), [&](const std::string& name) {
    return address.has_value() ? name == AddressText(Unmapped(*address)) : StandsFor(name, host);
  });
  if (found) return {};
  if (!names.empty()) {
    return absl::StrCat("x509: certificate is valid for ", absl::StrJoin(names, ", "), ", not ",
                        plain);
  }
  if (address.has_value()) {
    return absl::StrCat("x509: cannot validate certificate for ", plain,
                        " because it doesn't contain any IP SANs");
  }
  if (certificate.extensions.raw_alt_names.empty() && StandsFor(certificate.common_name, host)) {
    return "x509: certificate relies on legacy Common Name field, use SANs instead";
  }
  return absl::StrCat("x509: certificate is not valid for any names, but wanted to match ", host);
}

bool IsIpAddress(const std::string& host) { return ParseIpAddress(host).has_value(); }

}  // namespace etcdd::net
