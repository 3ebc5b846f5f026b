#include "server/member/linearizable_reader.h"

#include <algorithm>
#include <string>

#include "server/base/api_error.h"
#include "server/base/check.h"
#include "server/base/coding.h"
#include "server/base/log.h"
#include "server/metrics/server_metrics.h"

namespace etcdd::server {

LinearizableReader::LinearizableReader(uint64_t first_round_id, base::Strand* strand,
                                       const base::Clock* clock, Timeouts timeouts,
                                       ServerMetrics* metrics, AskReadIndex ask)
    : strand_(strand),
      clock_(clock),
      timeout_(timeouts.Request()),
      retry_after_(timeouts.ReadRetry()),
      metrics_(metrics),
      ask_(std::move(ask)),
      last_id_(first_round_id) {}

LinearizableReader::~LinearizableReader() = default;

void LinearizableReader::Read(Ready ready, std::string_view key) {
  Enqueue({std::move(ready), clock_->Monotonic() + timeout_, key});
}

void LinearizableReader::ConfirmLeader(Ready ready) {
  Enqueue({std::move(ready), clock_->Monotonic() + timeout_, {}, /*needs_apply=*/false});
}

void LinearizableReader::Enqueue(Waiting waiting) {
  if (!stopped_.ok()) return waiting.ready(stopped_);
  if (next_.size() + round_.size() >= kWaitingReadsMax) {
    waiting.ready(base::ApiError(base::ErrorId::kTooManyRequests));
    return;
  }
  next_.push_back(std::move(waiting));
  if (observer_ != nullptr) observer_->OnReadQueued();
  ScheduleRound();
}

void LinearizableReader::WhenApplied(uint64_t index, absl::Duration timeout, Ready ready) {
  if (!stopped_.ok()) return ready(stopped_);
  if (index <= applied_) return ready(absl::OkStatus());
  std::vector<Waiting> one;
  one.push_back({std::move(ready), clock_->Monotonic() + timeout, {}});
  Confirm(index, std::move(one));
}

void LinearizableReader::Confirm(uint64_t index, std::vector<Waiting> reads) {
  ETCDD_CHECK(index > applied_);
  const auto place = std::upper_bound(
      confirmed_.begin(), confirmed_.end(), index,
      [](uint64_t value, const Confirmed& confirmed) { return value < confirmed.index; });
  confirmed_.insert(place, {index, std::move(reads)});
}

// Posted, so that reads which arrived in the same turn share the round.
void LinearizableReader::ScheduleRound() {
  if (round_scheduled_ || !round_.empty() || next_.empty()) return;
  round_scheduled_ = true;
  strand_->Post(lifetime_.Guard([this] {
    round_scheduled_ = false;
    StartRound();
  }));
}

void LinearizableReader::StartRound() {
  if (!round_.empty() || next_.empty()) return;
  round_.swap(next_);
  if (observer_ != nullptr) observer_->OnReadsAsked();
  first_id_ = last_id_ + 1;
  Ask();
}

// Each question has its own context, since a leader of etcd ignores one that it holds already.
void LinearizableReader::Ask() {
  ++last_id_;
  asked_at_ = clock_->Monotonic();
  std::string context;
  base::AppendBigEndian64(last_id_, &context);
  ask_(base::Bytes::Copy(context));
}

void LinearizableReader::OnReadStates(absl::Span<const raft::ReadState> states) {
  for (const raft::ReadState& state : states) {
    const std::string_view context = state.context.view();
    if (context.size() != 8 || round_.empty()) continue;
    // An earlier round's question left before these reads came, so its index may be too low.
    if (base::ReadBigEndian64(context.data()) - first_id_ > last_id_ - first_id_) continue;
    std::vector<Waiting> reads;
    reads.swap(round_);
    if (observer_ != nullptr) observer_->OnReadsConfirmed(state.index);
    if (state.index <= applied_) {
      Finish(std::move(reads), absl::OkStatus());
    } else {
      const auto rest = std::stable_partition(reads.begin(), reads.end(),
                                              [](const Waiting& one) { return one.needs_apply; });
      std::vector<Waiting> done(std::make_move_iterator(rest),
                                std::make_move_iterator(reads.end()));
      reads.erase(rest, reads.end());
      if (!done.empty()) reads.shrink_to_fit();
      if (!reads.empty()) Confirm(state.index, std::move(reads));
      Finish(std::move(done), absl::OkStatus());
    }
  }
  ScheduleRound();
}

void LinearizableReader::OnApplied(uint64_t index) {
  applied_ = std::max(applied_, index);
  if (observer_ != nullptr) observer_->OnApplied(applied_);
  while (!confirmed_.empty() && confirmed_.front().index <= applied_) {
    std::vector<Waiting> reads = std::move(confirmed_.front().reads);
    confirmed_.pop_front();
    Finish(std::move(reads), absl::OkStatus());
  }
}

// Posted, because raft tells of the leader while it hands over its state.
void LinearizableReader::OnNewLeader() {
  if (round_.empty()) return;
  strand_->Post(lifetime_.Guard([this, asked = last_id_] {
    if (!round_.empty() && last_id_ == asked) Ask();
  }));
}

void LinearizableReader::OnTick() {
  const absl::Duration now = clock_->Monotonic();
  FailExpired(&next_, now);
  if (FailExpired(&round_, now)) {
    metrics_->read_indexes_failed.Add();
    ETCDD_LOG(kWarn, "timed out waiting for read index response (local node might have slow "
                     "network)", {{"timeout", base::LogDuration(timeout_)}});
  }
  std::vector<Waiting> late;  // answered afterwards: who hears of it may add to `confirmed_`
  for (Confirmed& confirmed : confirmed_) TakeExpired(&confirmed.reads, now, &late);
  Finish(std::move(late), base::ApiError(base::ErrorId::kTimeout));
  if (!round_.empty() && now - asked_at_ >= retry_after_) {
    metrics_->read_indexes_slow.Add();
    ETCDD_LOG(kWarn, "waiting for ReadIndex response took too long, retrying",
              {{"sent-request-id", last_id_},
               {"retry-timeout", base::LogDuration(retry_after_)}});
    Ask();
  }
  ScheduleRound();
}

void LinearizableReader::TimeOutUnapplied() {
  for (Confirmed& confirmed : std::exchange(confirmed_, {})) {
    Finish(std::move(confirmed.reads), base::ApiError(base::ErrorId::kTimeout));
  }
}

void LinearizableReader::Stop(const absl::Status& status) {
  ETCDD_CHECK(!status.ok());
  stopped_ = status;
  Finish(std::exchange(round_, {}), status);
  Finish(std::exchange(next_, {}), status);
  while (!confirmed_.empty()) {
    std::vector<Waiting> reads = std::move(confirmed_.front().reads);
    confirmed_.pop_front();
    Finish(std::move(reads), status);
  }
}

void LinearizableReader::Finish(std::vector<Waiting> reads, const absl::Status& status) {
  for (size_t i = 0; i < reads.size(); ++i) {
    if (status.ok() && i % kForeseenReadsMax == 0) {
      ForeseeKeys(absl::MakeSpan(reads).subspan(i, kForeseenReadsMax));
    }
    reads[i].ready(status);
  }
}

void LinearizableReader::ForeseeKeys(absl::Span<Waiting> reads) {
  constexpr size_t kWorthIt = 4;
  if (foresee_ == nullptr || reads.size() < kWorthIt) return;
  std::string_view keys[kForeseenReadsMax];
  size_t count = 0;
  for (const Waiting& waiting : reads) {
    if (!waiting.key.empty()) keys[count++] = waiting.key;
  }
  foresee_({keys, count});
}

void LinearizableReader::TakeExpired(std::vector<Waiting>* reads, absl::Duration now,
                                     std::vector<Waiting>* late) {
  const auto expired =
      std::stable_partition(reads->begin(), reads->end(),
                            [now](const Waiting& waiting) { return waiting.deadline > now; });
  late->insert(late->end(), std::make_move_iterator(expired),
               std::make_move_iterator(reads->end()));
  reads->erase(expired, reads->end());
}

bool LinearizableReader::FailExpired(std::vector<Waiting>* reads, absl::Duration now) {
  std::vector<Waiting> late;
  TakeExpired(reads, now, &late);
  const bool any = !late.empty();
  Finish(std::move(late), base::ApiError(base::ErrorId::kTimeout));
  return any;
}

void LinearizableReader::CheckInvariants(uint64_t applied) const {
  ETCDD_CHECK(applied_ <= applied);
  ETCDD_CHECK(std::ranges::is_sorted(confirmed_, {}, &Confirmed::index));
  ETCDD_CHECK(confirmed_.empty() || confirmed_.front().index > applied_);
  ETCDD_CHECK(next_.size() + round_.size() <= kWaitingReadsMax);
  ETCDD_CHECK(stopped_.ok() || (next_.empty() && round_.empty() && confirmed_.empty()));
}

}  // namespace etcdd::server
