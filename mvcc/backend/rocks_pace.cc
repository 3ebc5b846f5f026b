#include "mvcc/backend/rocks_pace.h"

#include <algorithm>
#include <bit>
#include <cmath>

namespace etcdd::mvcc {
namespace {

// A raft snapshot waits for a flush, so a full memtable must not take more than a few seconds.
constexpr double kBytesPerSecondMin = 8 << 20;
// A flush then ends before the next memtable is half full.
constexpr double kBytesPerByteTaken = 2;
// After so long without a batch there is no sync to protect, or the writer waits for us.
constexpr absl::Duration kIdleAfter = absl::Milliseconds(500);
// A job that was late may catch up by so much.
constexpr absl::Duration kBurst = absl::Milliseconds(20);
constexpr uint64_t kStepsPerSecond = 64;
constexpr uint64_t kStepBytesMax = 1 << 20;
constexpr int kOpenHintsMax = 10;

}  // namespace

void RocksPace::OnWrite(uint64_t bytes, absl::Duration now) {
  const absl::MutexLock lock(&mu_);
  recent_bytes_ *= std::exp(absl::ToDoubleSeconds(last_write_ - now));
  recent_bytes_ += static_cast<double>(bytes);
  last_write_ = now;
}

void RocksPace::SetHaste(Haste reason, bool holds) {
  const absl::MutexLock lock(&mu_);
  haste_ = holds ? haste_ | 1u << reason : haste_ & ~(1u << reason);
}

void RocksPace::OnHint() {
  const absl::MutexLock lock(&mu_);
  open_hints_ = std::min(open_hints_ + 1, kOpenHintsMax);
}

void RocksPace::OnHintsDone() {
  const absl::MutexLock lock(&mu_);
  open_hints_ = 0;
}

double RocksPace::BytesPerSecond() const {
  return std::max(kBytesPerSecondMin, kBytesPerByteTaken * recent_bytes_);
}

uint64_t RocksPace::StepBytes() const {
  const absl::MutexLock lock(&mu_);
  const uint64_t bytes = static_cast<uint64_t>(BytesPerSecond()) / kStepsPerSecond;
  return std::min(std::bit_floor(bytes), kStepBytesMax);
}

absl::Duration RocksPace::PauseAfter(Job job, uint64_t bytes, absl::Duration now) {
  const absl::MutexLock lock(&mu_);
  if (haste_ != 0 || now - last_write_ > kIdleAfter) return absl::ZeroDuration();
  const int doublings = job == kCompaction ? std::max(0, open_hints_ - 1) : 0;
  const double seconds = static_cast<double>(bytes) / std::ldexp(BytesPerSecond(), doublings);
  next_step_[job] = std::max(next_step_[job], now - kBurst) + absl::Seconds(seconds);
  return std::max(next_step_[job] - now, absl::ZeroDuration());
}

}  // namespace etcdd::mvcc
