#pragma once

// The pace of a repair that waits for the other members.
//
// Confined to the thread of the repair.

#include "absl/time/time.h"
#include "server/base/clock.h"

namespace etcdd::repair {

inline constexpr absl::Duration kRetryInterval = absl::Seconds(1);

// Says at once, and then every few seconds, what is waited for.
class LogRateLimiter {
 public:
  explicit LogRateLimiter(const base::Clock& clock) : clock_(clock) {}
  bool IsDue() {
    const absl::Duration now = clock_.Monotonic();
    if (now < due_) return false;
    due_ = now + kInterval;
    return true;
  }

 private:
  static constexpr absl::Duration kInterval = absl::Seconds(10);

  const base::Clock& clock_;
  absl::Duration due_ = -absl::InfiniteDuration();
};

}  // namespace etcdd::repair
