#pragma once

// The syntax of the names in a certificate, as Go's crypto/x509 and net/url read them. A constraint
// holds only if both sides agree on what a name says: `"a"@b` is the mailbox `a@b`.
//
// Thread-safe: no state.

#include <optional>
#include <string>

#include "absl/strings/string_view.h"

namespace etcdd::net {

bool IsAscii(absl::string_view text);

// Labels of printable ASCII, none of them empty. The empty text is a domain, too.
bool IsDomain(absl::string_view text);

// The 4 or 16 bytes of an IP address without brackets and zone.
std::optional<std::string> ParseIpAddress(absl::string_view text);
// The 4 bytes of an IPv4 address within IPv6 (::ffff:a.b.c.d); any other address as it is.
absl::string_view Unmapped(absl::string_view address);

struct Mailbox {
  std::string local;   // without quotes and backslashes
  std::string domain;  // in lower case
};
// RFC 2821, 4.1.2.
std::optional<Mailbox> ParseMailbox(absl::string_view text);

// The host of `uri` with its port and brackets, empty if it has none. nullopt: `uri` is malformed.
std::optional<std::string> HostOfUri(absl::string_view uri);

}  // namespace etcdd::net
