#include "server/member/leases/lease_uptime.h"

#include <algorithm>
#include <functional>
#include <vector>

namespace etcdd::server {

void LeaseUptime::BeginTerm(uint64_t term) {
  term_ = term;
  heard_at_.clear();
  confirmed_at_ = -absl::InfiniteDuration();
  applied_at_ = -absl::InfiniteDuration();
  parts_.lessor->clock().Stop();
}

void LeaseUptime::OnHeard(uint64_t member) {
  if (parts_.cluster->member(member) != nullptr) heard_at_[member] = parts_.clock->Monotonic();
}

void LeaseUptime::OnConfirmed() {
  confirmed_at_ = parts_.clock->Monotonic();
  if (!parts_.lessor->clock().running()) Observe();
}

void LeaseUptime::Observe() {
  const LogProgress progress = parts_.progress();
  if (progress.applied_term != term_) return;
  const absl::Duration now = parts_.clock->Monotonic();
  // An only member renews without waiting for apply.
  const bool overtakes = options_.fast_keep_alive && parts_.member->is_only_voter() &&
                         parts_.cluster->Learners().empty();
  if (overtakes || progress.applied != applied_ || progress.applied >= progress.committed) {
    applied_at_ = now;
  }
  applied_ = progress.applied;
  // An answer is seen at the tick after it, and the next one is due a heartbeat later.
  const absl::Duration heard_at = std::max(MajorityHeardAt(now), confirmed_at_);
  const absl::Duration due =
      std::min(applied_at_ + kLeaseTickInterval,
               heard_at + std::max(options_.heartbeat_interval, kLeaseTickInterval));
  parts_.lessor->clock().RunUntil(due + kLeaseClockSlack);
}

absl::Duration LeaseUptime::MajorityHeardAt(absl::Duration now) const {
  if (parts_.member->is_only_voter()) return now;
  const std::vector<uint64_t> voters = parts_.cluster->Voters();
  std::vector<absl::Duration> times;
  for (const uint64_t id : voters) {
    if (id == options_.member_id) {
      times.push_back(now);
    } else if (const auto heard = heard_at_.find(id); heard != heard_at_.end()) {
      times.push_back(heard->second);
    }
  }
  const size_t majority = voters.size() / 2 + 1;
  if (times.size() < majority) return -absl::InfiniteDuration();
  std::sort(times.begin(), times.end(), std::greater<>());
  return times[majority - 1];
}

}  // namespace etcdd::server
