#include "server/base/memory_account.h"

namespace etcdd::base {

MemoryQueue::Place MemoryQueue::Add(Waiter waiter) {
  const auto [line, is_new] = line_of_.try_emplace(waiter.owner.get());
  if (is_new) line->second = lines_.emplace(lines_.end());
  ++waiting_;
  return line->second->insert(line->second->end(), std::move(waiter));
}

MemoryQueue::Waiter MemoryQueue::Remove(Place place) {
  Waiter waiter = std::move(*place);
  const auto line = line_of_.find(waiter.owner.get());
  line->second->erase(place);
  --waiting_;
  if (line->second->empty()) lines_.erase(line_of_.extract(line).mapped());
  return waiter;
}

void MemoryQueue::LetIn(absl::FunctionRef<Turn(Waiter& next)> decide) {
  for (size_t skipped = 0; skipped < lines_.size();) {
    const auto first = lines_.front().begin();
    const Turn turn = decide(*first);
    if (turn == Turn::kAllWait) break;
    lines_.splice(lines_.end(), lines_, lines_.begin());
    skipped = turn == Turn::kSkipOwner ? skipped + 1 : 0;
    if (turn == Turn::kSkipOwner) continue;
    Waiter next = Remove(first);
    Permit permit{permits_, MemoryAccount(permits_.get(), next.owner.get())};
    permit.reserved.Set(next.bytes);
    next.on_permit(std::move(permit));
  }
}

void MemoryQueue::RefuseAll(const absl::Status& status) {
  while (!lines_.empty()) Remove(lines_.front().begin()).on_permit(status);
}

}  // namespace etcdd::base
