#pragma once

// The timers of an event loop, in the order of their times. Their owners keep the Timer objects.
//
// Confined to the event loop that owns the queue.

#include <cstddef>
#include <map>

#include "absl/functional/any_invocable.h"
#include "absl/time/time.h"
#include "server/net/time_slice.h"

namespace etcdd::net {

class TimerQueue;

// One timer with a fixed callback. Destroying it cancels it. The callback may reschedule or destroy
// its own timer's owner.
class Timer {
 public:
  explicit Timer(absl::AnyInvocable<void()> callback) : callback_(std::move(callback)) {}
  ~Timer() { Cancel(); }
  Timer(const Timer&) = delete;
  Timer& operator=(const Timer&) = delete;

  // Fires once when the loop's time has reached `when` (Clock::Monotonic). Replaces an earlier
  // schedule. Requires: `queue` outlives the schedule.
  void Schedule(TimerQueue* queue, absl::Duration when);
  void Cancel();
  bool scheduled() const { return queue_ != nullptr; }

 private:
  friend class TimerQueue;

  absl::AnyInvocable<void()> callback_;
  TimerQueue* queue_ = nullptr;
  std::multimap<absl::Duration, Timer*>::iterator place_;  // valid while it is scheduled
};

class TimerQueue {
 public:
  ~TimerQueue();
  // Fires every timer with when <= now that was due on entry.
  // Once `slice` is over, the rest stay due for the next call.
  void Fire(absl::Duration now, const TimeSlice& slice);
  // Earliest scheduled time; InfiniteDuration when empty.
  absl::Duration next() const;
  size_t size() const { return timers_.size(); }

 private:
  friend class Timer;

  std::multimap<absl::Duration, Timer*> timers_;
};

}  // namespace etcdd::net
