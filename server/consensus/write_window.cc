#include "server/consensus/write_window.h"

#include <algorithm>

namespace etcdd::consensus {
namespace {

// Small, so that the writes of a flood do not use it up.
constexpr uint64_t kAllowanceBytes = 16 << 10;
// The network may lose all that is in flight. One more write then finds that out.
constexpr absl::Duration kClosedForMax = absl::Seconds(1);
// Bounds the memory of a member that applies nothing.
constexpr absl::Duration kInFlightForMax = absl::Minutes(1);

}  // namespace

bool WriteWindow::IsOpen(absl::Duration now) const {
  return bytes_ < std::min(bytes_max_, narrowed_bytes_) ||
         now - writes_.back().sent_at > kClosedForMax;
}

void WriteWindow::Add(uint64_t id, uint64_t bytes, absl::Duration now) {
  writes_.push_back({id, bytes, now});
  ids_.insert(id);
  bytes_ += bytes;
  allowance_used_ = 0;
}

bool WriteWindow::TakeAllowance(uint64_t bytes) {
  if (allowance_used_ + bytes > std::min(kAllowanceBytes, bytes_max_ / 16)) return false;
  allowance_used_ += bytes;
  return true;
}

void WriteWindow::OnApplied(absl::Span<const uint64_t> ids) {
  for (const uint64_t id : ids) {
    while (ids_.contains(id)) RemoveOldest();
  }
}

void WriteWindow::OnTick(absl::Duration now) {
  while (!writes_.empty() && now - writes_.front().sent_at > kInFlightForMax) RemoveOldest();
}

void WriteWindow::RemoveOldest() {
  bytes_ -= writes_.front().bytes;
  ids_.erase(writes_.front().id);
  writes_.pop_front();
}

}  // namespace etcdd::consensus
