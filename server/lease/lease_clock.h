#pragma once

// The time that counts against leases. It stands still while the cluster can answer no renewal,
// and never runs faster than the member's own clock: so it cannot end a lease early.
//
// Confined to the loop.

#include <algorithm>

#include "absl/time/time.h"
#include "server/base/clock.h"

namespace etcdd::lease {

class LeaseClock {
 public:
  // `clock` must outlive this. It runs without a limit until the first RunUntil.
  explicit LeaseClock(const base::Clock& clock) : clock_(clock) {}

  // Never goes back.
  absl::Duration Now() const { return std::min(clock_.Monotonic(), limit_) - uncounted_; }
  bool running() const { return clock_.Monotonic() < limit_; }

  // Runs from now until the member's clock shows `limit`. The limit is set ahead of time, because
  // a member that is paused cannot stop anything.
  void RunUntil(absl::Duration limit) {
    const absl::Duration now = clock_.Monotonic();
    if (now > limit_) uncounted_ += now - limit_;
    limit_ = std::max(limit, now);
  }
  void Stop() { RunUntil(-absl::InfiniteDuration()); }

 private:
  const base::Clock& clock_;
  absl::Duration limit_ = absl::InfiniteDuration();
  absl::Duration uncounted_;  // all the time in which it stood still, up to the last RunUntil
};

}  // namespace etcdd::lease
