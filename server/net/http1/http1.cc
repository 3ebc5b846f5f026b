#include "server/net/http1/http1.h"

#include <arpa/inet.h>

#include <algorithm>
#include <string>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "server/base/text/host_port.h"
#include "server/base/text/percent.h"

namespace etcdd::net {
namespace {

bool IsControl(char c) { return absl::ascii_iscntrl(static_cast<unsigned char>(c)); }
bool IsAlphanumeric(char c) { return absl::ascii_isalnum(static_cast<unsigned char>(c)); }

// "http://".
bool BeginsWithScheme(std::string_view target) {
  const std::string_view scheme = target.substr(0, target.find("://"));
  return scheme.size() < target.size() && !scheme.empty() &&
         absl::ascii_isalpha(static_cast<unsigned char>(scheme.front())) &&
         base::IsMadeOf(scheme, "+-.");
}

// "user:password@host:1", as in a URL: in a host only bytes above ASCII are escaped, and '%'.
bool IsAuthority(std::string_view text) {
  if (!base::HasWholeEscapes(text)) return false;
  if (const size_t at = text.rfind('@'); at != text.npos) {
    if (!base::IsMadeOf(text.substr(0, at), "-._:~!$&'()*+,;=%@")) return false;
    text.remove_prefix(at + 1);
  }
  const base::HostPort parts = base::SplitHostPort(text, base::PortIs::kOptional);
  if (parts.HasStrayColon() || !parts.PortHasOnlyDigits()) return false;
  const std::string_view host = base::WithoutBrackets(parts.host);
  if (base::IsBracketed(parts.host)) {
    const std::string address(host.substr(0, host.find("%25")));
    in6_addr unused;
    return inet_pton(AF_INET6, address.c_str(), &unused) == 1;
  }
  for (size_t at = host.find('%'); at != host.npos; at = host.find('%', at + 1)) {
    if (host[at + 1] < '8' && host.substr(at, 3) != "%25") return false;
  }
  return std::all_of(host.begin(), host.end(), [](char c) {
    constexpr std::string_view kMarks = "-_.~!$&'()*+,;=]<>\"%";
    return IsAlphanumeric(c) || kMarks.find(c) != kMarks.npos ||
           static_cast<unsigned char>(c) >= 0x80;
  });
}

}  // namespace

bool IsRequestTarget(std::string_view target) {
  if (std::any_of(target.begin(), target.end(), IsControl)) return false;
  if (target == "*") return true;
  target = target.substr(0, target.find('?'));
  if (target.starts_with('/')) return base::HasWholeEscapes(target);
  if (!BeginsWithScheme(target)) return false;
  target.remove_prefix(target.find("://") + 3);
  const size_t path = std::min(target.find('/'), target.size());
  return IsAuthority(target.substr(0, path)) && base::HasWholeEscapes(target.substr(path));
}

bool IsHostField(std::string_view host) { return base::IsMadeOf(host, "!$%&()*+,-.:;=['_]~"); }

std::string_view FindHeader(const Http1Headers& headers, std::string_view name) {
  const absl::string_view wanted(name.data(), name.size());
  for (const auto& [field, value] : headers) {
    if (absl::EqualsIgnoreCase(field, wanted)) return value;
  }
  return {};
}

std::string HttpDate(absl::Time now) {
  return absl::FormatTime("%a, %d %b %Y %H:%M:%S GMT", now, absl::UTCTimeZone());
}

}  // namespace etcdd::net
