#pragma once

// Gives a user access through an access control list, so that a file keeps its owner and group, and
// all others keep their access.
//
// Thread-safe: no state. The calls block, and need root.

#include <cstdint>
#include <string>

#include "absl/status/status.h"

namespace etcdd::utl::cluster {

struct Account {
  uint32_t user = 0;
  uint32_t group = 0;
};

// `groups` are numbers with blanks between them. Empty: those that the system lists for the user.
bool CanRead(Account account, const std::string& path, const std::string& groups);

// Lets the user pass through the directories above `path`. Both change only what is in the way.
absl::Status AllowPassage(Account account, const std::string& path);
// Also lets it read that file, unless the user owns a directory above it, and so could make the
// path lead anywhere.
absl::Status AllowReading(Account account, const std::string& path);

}  // namespace etcdd::utl::cluster
