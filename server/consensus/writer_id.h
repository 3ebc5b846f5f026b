#pragma once

// Who has sent a write. The numbers mean nothing beyond their equality.

#include <cstdint>

namespace etcdd::consensus {

struct WriterId {
  uint64_t client = 0;  // gets one share: a user, or else a connection or another member
  uint64_t connection = 0;

  bool operator==(const WriterId&) const = default;
};

}  // namespace etcdd::consensus
