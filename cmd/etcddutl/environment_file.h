#pragma once

// Files of variables. A member's has the syntax of systemd's EnvironmentFile= (systemd.exec(5), as
// of version 254). It has comments, quotes and backslashes, but expands and runs nothing.

#include <map>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"

namespace etcdd::utl {

// The last value of each name. The names include those that systemd ignores, such as "export A".
// Errors quote no value, because it may be a secret.
absl::StatusOr<std::map<std::string, std::string>> ParseEnvironmentFile(std::string_view text);

// The ETCDCTL_* variables that a shell would set, for a client's file in `folder`. It refuses a
// line that may change them in a way that only a shell knows, and names its number.
absl::StatusOr<std::map<std::string, std::string>> ParseClientFile(std::string_view text,
                                                                   const std::string& folder);

}  // namespace etcdd::utl
