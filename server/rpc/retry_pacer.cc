#include "server/rpc/retry_pacer.h"

#include <algorithm>

namespace etcdd::rpc {
namespace {

// Each try sends the time that is left, so its deadline here varies with the network's delay.
constexpr absl::Duration kDeadlineJitter = absl::Milliseconds(100);
// A try waits for this part of the call's age, and at most for this part of what is left of it.
constexpr int kWaitPart = 4;
// Before its next try here, the call may wait as long at each other member.
constexpr int kMembersMax = 7;
constexpr absl::Duration kRememberedMin = absl::Seconds(1);

}  // namespace

absl::Duration RetryPacer::WaitOf(size_t request_hash, absl::Duration deadline,
                                  absl::Duration now) {
  if (now >= next_cleanup_at_) {
    std::erase_if(calls_, [now](const auto& call) { return call.second.forget_at <= now; });
    next_cleanup_at_ = now + kRememberedMin;
  }
  const absl::Duration longest =
      std::clamp((deadline - now) / kWaitPart, absl::ZeroDuration(), wait_max_);
  auto call = calls_.lower_bound({request_hash, deadline - kDeadlineJitter});
  if (call == calls_.end() || call->first > std::pair(request_hash, deadline + kDeadlineJitter)) {
    if (calls_.size() == kCallsMax) return std::min(kUnknownTryWait, longest);
    call = calls_.emplace(std::pair(request_hash, deadline), Tries{now, now}).first;
  }
  Tries& tries = call->second;
  if (tries.forget_at <= now) tries.first_at = now;
  const absl::Duration wait = std::min((now - tries.first_at) / kWaitPart, longest);
  tries.forget_at = now + kRememberedMin + kMembersMax * wait;
  return wait;
}

}  // namespace etcdd::rpc
