#include "server/net/tls/name_syntax.h"

#include <arpa/inet.h>

#include <algorithm>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/strip.h"
#include "server/base/abseil.h"
#include "server/base/text/host_port.h"
#include "server/base/text/percent.h"

namespace etcdd::net {
namespace {

constexpr size_t kNowhere = absl::string_view::npos;

// What these parts may hold besides letters and digits.
constexpr std::string_view kAtomMarks = "!#$%&'*+-/=?^_`{|}~.";
constexpr std::string_view kSchemeMarks = "+-.";
constexpr std::string_view kUserMarks = "-._:~!$&'()*+,;=%@";
constexpr std::string_view kHostMarks = "-._:~!$&'()*+,;=[]<>\"";

// Both take the local part of a mailbox from the front of `text`.
bool TakeQuotedPart(absl::string_view* text, std::string* local) {
  while (!absl::ConsumePrefix(text, "\"")) {
    const bool escaped = absl::ConsumePrefix(text, "\\");
    if (text->empty()) return false;
    const char c = text->front();
    if (c == '\0' || c == '\n' || c == '\r' || (c == '\t' && !escaped)) return false;
    local->push_back(c);
    text->remove_prefix(1);
  }
  return true;
}

bool TakePlainPart(absl::string_view* text, std::string* local) {
  while (absl::ConsumePrefix(text, "\\") ||
         (!text->empty() && base::IsMadeOf(text->substr(0, 1), kAtomMarks))) {
    if (text->empty()) return false;
    local->push_back(text->front());
    text->remove_prefix(1);
  }
  return !local->empty() && local->front() != '.' && local->back() != '.' &&
         !absl::StrContains(*local, "..");
}

// The zone of an IPv6 address may escape any character that a host may hold.
bool IsZone(absl::string_view text) {
  if (text.empty() || !base::HasWholeEscapes(text)) return false;
  for (std::string_view rest(text.data(), text.size()); !rest.empty();) {
    const std::optional<char> escaped = base::TakePercentEscape(&rest);
    const char c = escaped ? *escaped : rest.front();
    if (c != '%' && !base::IsMadeOf(std::string(1, c), kHostMarks)) return false;
    if (!escaped) rest.remove_prefix(1);
  }
  return true;
}

// "[::1%25zone]:80"
std::optional<std::string> BracketedHost(absl::string_view host) {
  const base::HostPort parts =
      base::SplitHostPort({host.data(), host.size()}, base::PortIs::kOptional);
  if (!base::IsBracketed(parts.host) || !parts.PortHasOnlyDigits()) return std::nullopt;
  const absl::string_view inside = Abseil(base::WithoutBrackets(parts.host));
  const size_t zone = inside.find("%25");
  const std::optional<std::string> address = ParseIpAddress(inside.substr(0, zone));
  if (!address.has_value() || address->size() != sizeof(in6_addr) ||
      (zone != kNowhere && !IsZone(inside.substr(zone + 3)))) {
    return std::nullopt;
  }
  // An escaped dot divides labels like any other.
  return absl::StrReplaceAll(host, {{"%25", "%"}, {"%2e", "."}, {"%2E", "."}});
}

std::optional<std::string> HostOfAuthority(absl::string_view scheme, absl::string_view host) {
  if (const size_t at = host.rfind('@'); at != kNowhere) {
    const absl::string_view user = host.substr(0, at);
    if (!base::IsMadeOf(user, kUserMarks) || !base::HasWholeEscapes(user)) return std::nullopt;
    host.remove_prefix(at + 1);
  }
  if (const size_t bracket = host.rfind('['); bracket != kNowhere) {
    return bracket == 0 ? BracketedHost(host) : std::nullopt;
  }
  // Other schemes may list several hosts, each with a port.
  const bool web =
      absl::EqualsIgnoreCase(scheme, "http") || absl::EqualsIgnoreCase(scheme, "https");
  const base::HostPort parts =
      base::SplitHostPort({host.data(), host.size()}, base::PortIs::kOptional);
  if (!parts.PortHasOnlyDigits() || (web && parts.HasStrayColon())) return std::nullopt;
  // Of ASCII, a host may escape the percent sign alone.
  if (!base::IsMadeOf(absl::StrReplaceAll(host, {{"%25", ""}}), kHostMarks)) return std::nullopt;
  return absl::StrReplaceAll(host, {{"%25", "%"}});
}

// Takes "scheme:" from the front of `uri`, if it is there.
absl::string_view TakeScheme(absl::string_view* uri) {
  const size_t colon = uri->find(':');
  const absl::string_view scheme = uri->substr(0, colon);
  if (colon == kNowhere || colon == 0 ||
      !absl::ascii_isalpha(static_cast<unsigned char>(scheme[0])) ||
      !base::IsMadeOf(scheme, kSchemeMarks)) {
    return {};
  }
  uri->remove_prefix(colon + 1);
  return scheme;
}

}  // namespace

bool IsAscii(absl::string_view text) {
  return std::all_of(text.begin(), text.end(), absl::ascii_isascii);
}

bool IsDomain(absl::string_view text) {
  return !absl::StartsWith(text, ".") && !absl::EndsWith(text, ".") &&
         !absl::StrContains(text, "..") &&
         std::all_of(text.begin(), text.end(), absl::ascii_isgraph);
}

std::optional<std::string> ParseIpAddress(absl::string_view text) {
  if (absl::StrContains(text, '\0')) return std::nullopt;
  const bool is_v6 = absl::StrContains(text, ':');
  std::string bytes(is_v6 ? sizeof(in6_addr) : sizeof(in_addr), '\0');
  if (::inet_pton(is_v6 ? AF_INET6 : AF_INET, std::string(text).c_str(), bytes.data()) != 1) {
    return std::nullopt;
  }
  return bytes;
}

absl::string_view Unmapped(absl::string_view address) {
  return absl::StripPrefix(address, absl::string_view("\0\0\0\0\0\0\0\0\0\0\xff\xff", 12));
}

std::optional<Mailbox> ParseMailbox(absl::string_view text) {
  if (!IsAscii(text)) return std::nullopt;
  Mailbox mailbox;
  const bool taken = absl::ConsumePrefix(&text, "\"") ? TakeQuotedPart(&text, &mailbox.local)
                                                      : TakePlainPart(&text, &mailbox.local);
  if (!taken || !absl::ConsumePrefix(&text, "@") || !IsDomain(text)) return std::nullopt;
  mailbox.domain = absl::AsciiStrToLower(text);
  return mailbox;
}

std::optional<std::string> HostOfUri(absl::string_view uri) {
  if (const size_t fragment = uri.find('#'); fragment != kNowhere) {
    if (!base::HasWholeEscapes(uri.substr(fragment))) return std::nullopt;
    uri = uri.substr(0, fragment);
  }
  if (std::any_of(uri.begin(), uri.end(), absl::ascii_iscntrl)) return std::nullopt;
  uri = uri.substr(0, uri.find('?'));
  const absl::string_view scheme = TakeScheme(&uri);
  if (!scheme.empty() && !absl::StartsWith(uri, "/")) return "";  // "urn:a:b"
  if (absl::StrContains(uri.substr(0, uri.find('/')), ':')) return std::nullopt;
  absl::string_view authority;
  if ((!scheme.empty() || !absl::StartsWith(uri, "///")) && absl::ConsumePrefix(&uri, "//")) {
    authority = uri.substr(0, uri.find('/'));
    uri.remove_prefix(authority.size());
  }
  std::optional<std::string> host = HostOfAuthority(scheme, authority);
  if (!host.has_value() || !IsDomain(*host) || !base::HasWholeEscapes(uri)) return std::nullopt;
  return host;
}

}  // namespace etcdd::net
