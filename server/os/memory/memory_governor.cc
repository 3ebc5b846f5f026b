#include "server/os/memory/memory_governor.h"

#include <algorithm>
#include <utility>

namespace etcdd::server {

void MemoryGovernor::Start() {
  strand_->Post([this, stopped = stopped_] { LookAgain(stopped, this); });
}

void MemoryGovernor::LookAgain(std::shared_ptr<const std::atomic<bool>> stopped,
                               MemoryGovernor* governor) {
  if (*stopped) return;
  const absl::Duration pause = governor->Look();
  governor->strand_->PostAfter(pause, [stopped = std::move(stopped), governor]() mutable {
    LookAgain(std::move(stopped), governor);
  });
}

uint64_t MemoryGovernor::ValuesBytesMax(const StoreUse& store, uint64_t process_bytes) const {
  // What is sure to be left when all other parts use their whole shares.
  const uint64_t others = WorkingBytesMax(budget_) + store.index_bytes;
  uint64_t bytes = usable_bytes_ - std::min(usable_bytes_, others);
  // Or less, when the process is larger than its parts: they may grow by what is free, no more.
  const uint64_t with_values = usable_bytes_ + store.value_bytes;
  bytes = std::min(bytes, with_values - std::min(with_values, process_bytes));
  return std::clamp(bytes, budget_.values_bytes_min, budget_.values_bytes_max);
}

absl::Duration MemoryGovernor::Look() {
  if (budget_age_ >= kBudgetInterval) {
    budget_ = hooks_.budget();
    usable_bytes_ = UsableBytes(std::max(budget_.limit_bytes, kMemoryLimitBytesMin));
    budget_age_ = absl::ZeroDuration();
  }
  const StoreUse store = hooks_.store_use();
  uint64_t process_bytes = hooks_.process_bytes();
  // The allocator gives memory back only while it is used, and clients that have left use none.
  constexpr uint64_t kWorthReturningBytes = uint64_t{4} << 20;
  index_bytes_peak_ = std::max(index_bytes_peak_, store.index_bytes);
  const bool has_shrunk =
      index_bytes_peak_ - store.index_bytes > std::max(kWorthReturningBytes, index_bytes_peak_ / 4);
  if (has_shrunk || process_bytes > usable_bytes_ / 8 * 7) {
    index_bytes_peak_ = store.index_bytes;
    hooks_.return_freed();
    process_bytes = hooks_.process_bytes();
  }
  hooks_.set_values_bytes_max(ValuesBytesMax(store, process_bytes));
  bool dropped = false;
  while (!*stopped_ && hooks_.drop_values()) dropped = true;
  if (dropped && process_bytes > usable_bytes_) hooks_.return_freed();
  // Within a second, reads of large values can free so much that the allocator still holds.
  constexpr uint64_t kBurstBytes = uint64_t{128} << 20;
  const bool near_limit = process_bytes + std::max(usable_bytes_ / 4, kBurstBytes) > usable_bytes_;
  const absl::Duration pause = near_limit ? kGovernorIntervalNearLimit : kGovernorInterval;
  budget_age_ += pause;
  return pause;
}

}  // namespace etcdd::server
