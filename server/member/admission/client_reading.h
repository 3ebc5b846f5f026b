#pragma once

// Tells a client on a slow link from one that has stopped reading.

#include <algorithm>

#include "absl/time/time.h"
#include "server/base/memory_account.h"

namespace etcdd::server {

// A reply has stalled if its client has taken nothing of it for so long.
inline constexpr absl::Duration kStalledReplyTime = absl::Seconds(1);

// Whether `owner`, which may be null, has a long reply that has not stalled.
inline bool IsReadingReplies(const base::MemoryOwner* owner, absl::Duration now) {
  return owner != nullptr && std::ranges::any_of(owner->long_replies, [&](const auto& reply) {
           return now - reply.second.changed_at < kStalledReplyTime;
         });
}

}  // namespace etcdd::server
