#pragma once

// Splits "host:port", where the host may be an IPv6 address in brackets. Thread-safe.
//
// It refuses nothing and decodes nothing, not even the zone in "[fe80::1%25eth0]:2379". Flags,
// request targets and certificates each follow other rules of etcd or Go, so the caller checks the
// parts.

#include <cstddef>
#include <optional>
#include <string_view>

namespace etcdd::base {

inline bool IsBracketed(std::string_view host) {
  return host.starts_with('[') && host.ends_with(']');
}

// "::1" of "[::1]". A host that is not in brackets stays as it is.
inline std::string_view WithoutBrackets(std::string_view host) {
  return IsBracketed(host) ? host.substr(1, host.size() - 2) : host;
}

// Both parts view the text that was split.
struct HostPort {
  std::string_view host;                 // as written, with its brackets
  std::optional<std::string_view> port;  // empty for "host:", nullopt for "host"

  // Whether the host looks like an IPv6 address without its brackets, or has a port of its own.
  bool HasStrayColon() const { return !IsBracketed(host) && host.find(':') != host.npos; }
  // Whether the port is missing, empty or made of digits, as RFC 3986 demands.
  bool PortHasOnlyDigits() const {
    return !port || port->find_first_not_of("0123456789") == std::string_view::npos;
  }
};

enum class PortIs {
  kExpected,  // the last colon begins the port, wherever it is
  kOptional,  // the same, unless that colon is inside the brackets, as in "[::1]"
};

inline HostPort SplitHostPort(std::string_view text, PortIs port_is) {
  const size_t colon = text.rfind(':');
  // A bracket that is never closed reaches to the end.
  const bool is_in_brackets = text.starts_with('[') && colon < text.rfind(']');
  if (colon == text.npos || (port_is == PortIs::kOptional && is_in_brackets)) {
    return {text, std::nullopt};
  }
  return {text.substr(0, colon), text.substr(colon + 1)};
}

}  // namespace etcdd::base
