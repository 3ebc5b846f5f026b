#include "server/net/http1/http1.h"

#include <arpa/inet.h>

#include <algorithm>
#include <string>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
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

// A colon and a number, which may be missing.
bool IsPort(std::string_view text) {
  return text.empty() ||
         (text.front() == ':' && text.find_first_not_of("0123456789", 1) == text.npos);
}

// "user:password@host:1", as in a URL: in a host only bytes above ASCII are escaped, and '%'.
bool IsAuthority(std::string_view text) {
  if (!base::HasWholeEscapes(text)) return false;
  if (const size_t at = text.rfind('@'); at != text.npos) {
    if (!base::IsMadeOf(text.substr(0, at), "-._:~!$&'()*+,;=%@")) return false;
    text.remove_prefix(at + 1);
  }
  if (text.find('[') != text.npos) {
    const size_t end = text.rfind(']');
    if (text.front() != '[' || end == text.npos || !IsPort(text.substr(end + 1))) return false;
    const std::string address(text.substr(1, std::min(end, text.find("%25")) - 1));
    in6_addr unused;
    return inet_pton(AF_INET6, address.c_str(), &unused) == 1;
  }
  const std::string_view host = text.substr(0, text.find(':'));
  for (size_t at = host.find('%'); at != host.npos; at = host.find('%', at + 1)) {
    if (host[at + 1] < '8' && host.substr(at, 3) != "%25") return false;
  }
  return IsPort(text.substr(host.size())) && std::all_of(host.begin(), host.end(), [](char c) {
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
