#pragma once

// Notices steps of the wall clock, by comparing it with the monotonic clock.
//
// Used by one thread at a time.

#include "absl/time/time.h"
#include "server/base/clock.h"

namespace etcdd::archive {

class ClockWatch {
 public:
  // The clock outlives this object.
  explicit ClockWatch(const base::Clock* clock) : clock_(*clock) { TakeStep(); }

  // How far the wall clock has stepped since the last call; negative if it went back.
  absl::Duration TakeStep() {
    // A pause of this thread between the readings would look like a step.
    constexpr absl::Duration kReadingMax = absl::Milliseconds(100);
    absl::Duration before;
    absl::Time wall;
    do {
      before = clock_.Monotonic();
      wall = clock_.Wall();
    } while (clock_.Monotonic() - before > kReadingMax);
    const absl::Duration step = wall - before - monotonic_zero_;
    monotonic_zero_ = wall - before;
    return step;
  }

 private:
  const base::Clock& clock_;
  absl::Time monotonic_zero_;  // by the wall clock
};

}  // namespace etcdd::archive
