#include "server/base/memory_pool.h"

namespace etcdd::base {

void MemoryQueue::LetIn(absl::FunctionRef<bool(uint64_t bytes)> fits) {
  // A call from a callback leaves the rest to this loop, so that the stack does not grow.
  if (std::exchange(letting_in_, true)) return;
  while (!waiting_.empty() && fits(waiting_.front().bytes)) {
    Waiter next = TakeFirst();
    next.on_permit(Permit{permits_, Reservation(permits_.get(), next.bytes)});
  }
  letting_in_ = false;
}

std::list<MemoryQueue::Waiter> MemoryQueue::TakeGuesses() {
  std::list<Waiter> guesses;
  for (auto next = waiting_.begin(); next != waiting_.end();) {
    const Place place = next++;
    if (place->is_guess) guesses.splice(guesses.end(), waiting_, place);
  }
  return guesses;
}

void MemoryQueue::RefuseAll(const absl::Status& status) {
  while (!waiting_.empty()) TakeFirst().on_permit(status);
}

MemoryQueue::Waiter MemoryQueue::TakeFirst() {
  Waiter first = std::move(waiting_.front());
  waiting_.pop_front();
  return first;
}

}  // namespace etcdd::base
