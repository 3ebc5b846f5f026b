#pragma once

// The parts of a request's target: "/livez?verbose&exclude=a" is the path and two parameters.
//
// Values; free functions are thread-safe.

#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace etcdd::http {

// A slash within a name: sent as an escape it separates none, and stays one.
inline constexpr char kEscapedSlash[] = "%2F";

struct Target {
  std::string path;
  std::vector<std::pair<std::string, std::string>> parameters;  // in the order sent

  bool Has(std::string_view name) const;
  std::vector<std::string> Values(std::string_view name) const;
};

// Undoes percent and plus encoding; a parameter that is encoded wrongly is left out, as etcd does.
Target ParseTarget(std::string_view text);

// "?a=b", as it was sent; empty when there is none.
std::string QueryOf(std::string_view text);

// The target with its path as Go's servers want it: one slash between two names, none of them "."
// or "..". Unset when it is so.
std::optional<std::string> CleanedTarget(std::string_view text);

// "example.com:2379" -> "example.com", "[::1]:2379" -> "::1"; as it is without a port.
std::string_view HostOf(std::string_view field);

}  // namespace etcdd::http
