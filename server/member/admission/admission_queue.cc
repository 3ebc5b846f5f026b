#include "server/member/admission/admission_queue.h"

#include <algorithm>
#include <utility>

#include "server/base/api_error.h"

namespace etcdd::server {

absl::Status MemoryTimeoutError() {
  return base::RequestError(absl::StatusCode::kResourceExhausted,
                            "etcdserver: no memory for this request within the request timeout; "
                            "try again, or raise this member's memory limit");
}

void AdmissionQueue::Add(base::MemoryOwner* owner, uint64_t bytes,
                         base::MemoryQueue::OnPermit on_permit) {
  const auto arrival = arrivals_.insert(arrivals_.end(), {clock_->Monotonic(), {}});
  auto leave = [this, arrival, then = std::move(on_permit)](
                   absl::StatusOr<base::MemoryQueue::Permit> permit) mutable {
    arrivals_.erase(arrival);
    then(std::move(permit));
  };
  arrival->place = queue_.Add({bytes, std::move(leave), base::MemoryOwner::Share(owner)});
}

void AdmissionQueue::LetIn(absl::FunctionRef<Decision(base::MemoryQueue::Waiter&)> decide) {
  bool has_moved = false;
  bool lacks_memory = false;
  queue_.LetIn([&](base::MemoryQueue::Waiter& next) {
    const Decision decision = decide(next);
    has_moved |= decision.turn == base::MemoryQueue::Turn::kGrant;
    lacks_memory |= decision.lacks_memory;
    return decision.turn;
  });
  if (has_moved || !lacks_memory) least_unread_ = INT64_MAX;
  if (!lacks_memory) return;
  const absl::Duration now = clock_->Monotonic();
  if (clients_->unread() < least_unread_) {
    least_unread_ = clients_->unread();
    stalled_since_ = now;
  }
  while (!arrivals_.empty() && now - std::max(stalled_since_, arrivals_.front().at) >= timeout_) {
    queue_.Remove(arrivals_.front().place).on_permit(MemoryTimeoutError());
  }
}

}  // namespace etcdd::server
