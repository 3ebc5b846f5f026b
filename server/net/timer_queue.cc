#include "server/net/timer_queue.h"

#include <utility>

namespace etcdd::net {

void Timer::Schedule(TimerQueue* queue, absl::Duration when) {
  Cancel();
  queue_ = queue;
  // Most deadlines are later than all others.
  place_ = queue->timers_.emplace_hint(queue->timers_.end(), when, this);
}

void Timer::Cancel() {
  if (queue_ != nullptr) std::exchange(queue_, nullptr)->timers_.erase(place_);
}

TimerQueue::~TimerQueue() {
  for (const auto& [when, timer] : timers_) timer->queue_ = nullptr;
}

absl::Duration TimerQueue::next() const {
  return timers_.empty() ? absl::InfiniteDuration() : timers_.begin()->first;
}

void TimerQueue::Fire(absl::Duration now, const TimeSlice& slice) {
  // A callback may schedule itself again for a time already past. The count ends that even if the
  // clock stands still.
  for (size_t budget = timers_.size(); budget > 0; --budget) {
    if (timers_.empty() || timers_.begin()->first > now) return;
    Timer* timer = timers_.begin()->second;
    timer->Cancel();
    timer->callback_();
    if (slice.IsOver()) return;
  }
}

}  // namespace etcdd::net
