#include "server/member/leases/lease_forwarder.h"

#include <algorithm>
#include <utility>

#include "server/base/api_error.h"
#include "server/base/check.h"

namespace etcdd::server {

void LeaseForwarder::Ask(Question question, Done done) {
  if (parts_.member->stopped()) return done(base::ApiError(base::ErrorId::kStopped));
  const absl::Duration now = parts_.clock->Monotonic();
  const uint64_t number = ++last_number_;
  pending_.emplace(number, std::make_shared<Pending>(Pending{std::move(question), std::move(done),
                                                             now, now + options_.request_timeout}));
  Send(number);
  if (sweep_timer_ == 0 && !pending_.empty()) SweepAfter(kForwardRetryInterval);
}

void LeaseForwarder::OnLeader(uint64_t leader) {
  if (leader == leader_) return;
  leader_ = leader;
  batcher_.emplace(parts_, options_);
  const absl::Duration now = parts_.clock->Monotonic();
  for (const auto& [number, pending] : pending_) {
    pending->on_its_way = false;
    pending->deadline =
        std::min(now, pending->asked_at + options_.request_timeout) + options_.request_timeout;
  }
  // The rest of the member learns of the leader in this turn.
  if (!pending_.empty()) SweepAfter(absl::ZeroDuration());
}

void LeaseForwarder::Stop() {
  batcher_.reset();
  parts_.strand->Cancel(std::exchange(sweep_timer_, 0));
  while (!pending_.empty()) {
    Finish(pending_.begin()->first, base::ApiError(base::ErrorId::kStopped));
  }
}

void LeaseForwarder::Send(uint64_t number) {
  if (leader_ == 0) return;
  const std::shared_ptr<Pending> pending = pending_.at(number);
  pending->on_its_way = true;
  auto answer = lifetime_.Guard(
      [this, number, attempt = ++pending->attempts](absl::StatusOr<LeaseInfo> info) {
        OnAnswer(number, attempt, std::move(info));
      });
  pending->question(leader_ == options_.member_id, std::move(answer));
}

void LeaseForwarder::OnAnswer(uint64_t number, uint64_t attempt, absl::StatusOr<LeaseInfo> answer) {
  const auto found = pending_.find(number);
  if (found == pending_.end()) return;
  if (answer.ok() || base::IsApiError(answer.status(), base::ErrorId::kAuthOldRevision)) {
    return Finish(number, std::move(answer));
  }
  if (attempt == found->second->attempts) found->second->on_its_way = false;
}

void LeaseForwarder::Finish(uint64_t number, absl::StatusOr<LeaseInfo> answer) {
  const auto finished = pending_.extract(number);
  ETCDD_CHECK(!finished.empty());
  finished.mapped()->done(std::move(answer));
}

void LeaseForwarder::SweepAfter(absl::Duration delay) {
  parts_.strand->Cancel(sweep_timer_);
  sweep_timer_ = parts_.strand->PostAfter(delay, lifetime_.Guard([this] { Sweep(); }));
}

// An answer may end other questions, and bring new ones.
void LeaseForwarder::Sweep() {
  sweep_timer_ = 0;
  const absl::Duration now = parts_.clock->Monotonic();
  const uint64_t last = last_number_;
  for (auto next = pending_.begin(); next != pending_.end() && next->first <= last;) {
    const uint64_t number = next->first;
    if (next->second->deadline <= now) {
      Finish(number,
             base::ApiError(leader_ == 0 ? base::ErrorId::kNoLeader : base::ErrorId::kTimeout));
    } else if (!next->second->on_its_way) {
      Send(number);
    } else {
      ++next;
      continue;
    }
    next = pending_.upper_bound(number);
  }
  if (!pending_.empty()) SweepAfter(kForwardRetryInterval);
}

}  // namespace etcdd::server
