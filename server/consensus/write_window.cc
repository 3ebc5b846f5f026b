#include "server/consensus/write_window.h"

#include <algorithm>
#include <cmath>
#include <cstddef>
#include <utility>

namespace etcdd::consensus {
namespace {

// Longer than the pause between two updates of a Kubernetes lease or a Patroni key.
constexpr absl::Duration kSharedFor = absl::Seconds(30);
// Writes may queue for so many fixed latencies, or this part of the base latency, plus this time.
constexpr int kQueuedFixedLatencies = 3;
constexpr double kQueuedBasePart = 0.5;
constexpr absl::Duration kQueuedTime = absl::Milliseconds(4);
// Forwarded writes also queue on their way to the leader and back.
constexpr absl::Duration kForwardedQueuedTime = absl::Milliseconds(12);
// So much of a base latency may be due to each byte. The rest counts as fixed.
constexpr absl::Duration kTimePerByteMax = absl::Nanoseconds(40);
// The base latency includes the other members' queues. So the delay that follows from it is
// multiplied by the square of the member's share of the bytes, which is at least this.
constexpr double kMemberShareMin = 0.33;
// Bounds of the ratio of target to latency, so that one stall changes little.
constexpr double kWindowFactorMin = 0.33;
constexpr double kWindowFactorMax = 3;
// A probe empties the window to measure the base latency. It costs about one round.
constexpr int kRoundsBetweenProbes = 40;
constexpr size_t kBaseSamples = 5;
constexpr uint64_t kAllowancesPerSmallestWindow = 4;
// The network may lose a proposal. It leaves the window after both of these times.
constexpr absl::Duration kBatchLostAfter = absl::Milliseconds(500);
constexpr int kBatchLostAfterBaseLatencies = 8;

}  // namespace

void WriteWindow::OnArrival(WriterId writer, uint64_t bytes) {
  // A user that sends the same over many connections gains nothing by a window.
  const bool is_other = writer.client != last_writer_.client ||
                        (writer.connection != last_writer_.connection && 2 * bytes < last_bytes_);
  if (is_other && in_flight_ > 0) NoteOverlap();
  last_writer_ = writer;
  last_bytes_ = bytes;
}

void WriteWindow::Add(uint64_t id, uint64_t bytes) {
  // A large batch would leave the window only as a whole, and the log would idle meanwhile.
  if (!std::exchange(batch_is_open_, true) || batches_.empty() ||
      batches_.back().bytes >= bytes_min_) {
    batches_.push_back({.sent_at = clock_->Monotonic()});
  }
  if (in_flight_ >= bytes_min_) crowded_batches_ = batches_.size();
  batches_.back().last_id = id;
  batches_.back().bytes += bytes;
  in_flight_ += bytes;
  round_.in_flight_max = std::max(round_.in_flight_max, in_flight_);
}

bool WriteWindow::TakeAllowance(uint64_t client, uint64_t bytes) {
  uint64_t& used = allowance_used_[client];
  if (used + bytes > bytes_min_ / kAllowancesPerSmallestWindow) return false;
  used += bytes;
  return true;
}

void WriteWindow::OnApplied(uint64_t others_bytes) {
  if (batches_.empty()) return;
  if (others_bytes > 0) NoteOverlap();
  round_.others_bytes += others_bytes;
  const absl::Duration now = clock_->Monotonic();
  while (!batches_.empty() && !owner_->IsAwaited(batches_.front().last_id)) FinishOldest(now);
}

void WriteWindow::OnTick() {
  const absl::Duration now = clock_->Monotonic();
  if (std::exchange(has_overlap_, false)) shared_until_ = now + kSharedFor;
  if (now >= shared_until_) is_shared_ = false;
  const absl::Duration lost_before =
      now - std::max(kBatchLostAfter, kBatchLostAfterBaseLatencies * Base().latency);
  while (!batches_.empty() &&
         (batches_.front().sent_at < lost_before || !owner_->IsAwaited(batches_.front().last_id))) {
    FinishOldest(now);
  }
}

void WriteWindow::FinishOldest(absl::Duration now) {
  const Batch batch = batches_.front();
  batches_.pop_front();
  in_flight_ -= batch.bytes;
  const absl::Duration latency = now - batch.sent_at;
  round_.own_bytes += batch.bytes;
  round_.byte_seconds += static_cast<double>(batch.bytes) * absl::ToDoubleSeconds(latency);
  const bool is_crowded = crowded_batches_ > 0;
  if (is_crowded) --crowded_batches_;
  if (batch.sent_at < round_.began_at) return;
  if (!is_crowded) {
    AddBaseSample({latency, batch.bytes});
    rounds_until_probe_ = base_samples_.size() > kBaseSamples / 2 ? kRoundsBetweenProbes : 0;
  }
  EndRound(now);
}

void WriteWindow::EndRound(absl::Duration now) {
  const Round round = std::exchange(round_, {.began_at = now, .in_flight_max = in_flight_});
  allowance_used_.clear();
  if (is_probing()) return;
  --rounds_until_probe_;
  if (!is_shared_ || round.in_flight_max < bytes_min_) return;

  const auto own_bytes = static_cast<double>(round.own_bytes);
  const absl::Duration latency = absl::Seconds(round.byte_seconds / own_bytes);
  const BaseSample base = Base();
  if (latency < base.latency / 2) AddBaseSample({latency, round.own_bytes});  // a stall has ended
  const double share =
      std::max(kMemberShareMin, own_bytes / (own_bytes + static_cast<double>(round.others_bytes)));
  const absl::Duration target = base.latency + share * share * AllowedDelay(base) +
                                (forwards_ ? kForwardedQueuedTime : kQueuedTime);
  const double factor =
      std::clamp(absl::FDivDuration(target, latency), kWindowFactorMin, kWindowFactorMax);
  if (factor > 1 && round.in_flight_max < bytes_) return;  // nothing shows that more would fit
  // Half of the step, since the next round still shows the old window.
  bytes_ =
      std::max(bytes_min_, static_cast<uint64_t>(static_cast<double>(bytes_) * std::sqrt(factor)));
}

// More writes in flight hide the fixed latency of syncs and distance, but not the time for bytes.
absl::Duration WriteWindow::AllowedDelay(const BaseSample& base) const {
  const absl::Duration fixed =
      std::max(small_latency_min_.value_or(absl::ZeroDuration()),
               base.latency - kTimePerByteMax * static_cast<int64_t>(base.bytes));
  return std::max(kQueuedFixedLatencies * fixed, kQueuedBasePart * base.latency);
}

void WriteWindow::AddBaseSample(BaseSample sample) {
  if (base_samples_.size() == kBaseSamples) base_samples_.pop_front();
  base_samples_.push_back(sample);
  if (small_latency_min_.has_value() || sample.bytes < bytes_min_) {
    small_latency_min_ = std::min(small_latency_min_.value_or(sample.latency), sample.latency);
  }
}

WriteWindow::BaseSample WriteWindow::Base() const {
  if (base_samples_.empty()) return {};
  return *std::ranges::min_element(base_samples_, {}, &BaseSample::latency);
}

}  // namespace etcdd::consensus
