#pragma once

// Bounds a series of steps on a loop by time. A count cannot do that where the cost of a step
// varies. The caller runs at least one step, so the work goes on however busy the loop is:
//
//   const TimeSlice slice(loop->clock(), absl::Milliseconds(1));
//   while (Step()) {
//     if (slice.IsOver()) return loop->NextTurn(this);
//   }
//
// A single step that takes milliseconds belongs on another thread.

#include "absl/time/time.h"
#include "server/base/clock.h"

namespace etcdd::net {

class TimeSlice {
 public:
  // Begins now. `clock` outlives the slice.
  TimeSlice(const base::Clock& clock, absl::Duration length)
      : clock_(&clock), end_(clock.Monotonic() + length) {}

  // Reads the clock.
  bool IsOver() const { return clock_->Monotonic() >= end_; }

 private:
  const base::Clock* clock_;
  absl::Duration end_;
};

}  // namespace etcdd::net
