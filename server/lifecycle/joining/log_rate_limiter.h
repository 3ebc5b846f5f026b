#pragma once

// How often a member retries and logs while it waits for the others.
//
// Confined to one thread.

#include "absl/time/time.h"
#include "server/base/clock.h"

namespace etcdd::joining {

inline constexpr absl::Duration kRetryInterval = absl::Seconds(1);

// Limits a repeated log line. IsDue returns true at the first call, and then once per interval.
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

}  // namespace etcdd::joining
