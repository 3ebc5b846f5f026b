#pragma once

// The system's resolver, with /etc/hosts and nsswitch.conf. These calls block for as long as it
// likes, so they run detached (detached.h).
//
// Errors: NotFound if the resolver says that there is no such name, Unavailable if it cannot tell.
// They read like `lookup a.example: no such host`.
//
// Thread-safe.

#include <string>
#include <vector>

#include "absl/status/statusor.h"

namespace etcdd::os {

// Never an empty list.
using HostAnswer = absl::StatusOr<std::vector<std::string>>;

// The numeric addresses of a name or of an address, the best one first.
HostAnswer LookUpAddresses(const std::string& host);
// The names of a numeric address, as in Go: from all its lines in /etc/hosts, or all PTR records.
HostAnswer LookUpNames(const std::string& address);

}  // namespace etcdd::os
