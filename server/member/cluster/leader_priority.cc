#include "server/member/cluster/leader_priority.h"

#include <algorithm>
#include <utility>

#include "server/base/log.h"

namespace etcdd::server {
namespace {

// In election timeouts. A member says that it is fit before it asks, so that its rivals know of it.
constexpr int kFitAfterTimeouts = 5;
constexpr int kAskAfterTimeouts = 10;
constexpr int kKeptForTimeouts = 300;
constexpr uint32_t kWaitDoublingsMax = 8;
constexpr absl::Duration kResignationCountsFor = absl::Hours(24);

bool HasFaultForLeading(const MemberFacts& member) {
  return member.has_corruption_alarm || member.certificate_is_expired || member.cannot_serve ||
         member.key_memory_is_full || member.disk_is_slow || member.is_behind;
}

}  // namespace

void LeaderPriority::OnTick() {
  std::erase_if(priorities_, [this](const auto& one) { return Find(one.first).id == 0; });
  for (const MemberFacts& member : parts_.facts->members) {
    if (member.is_reachable) priorities_[member.id] = member.leader_priority;
  }
  const absl::Duration now = parts_.clock->Monotonic();
  if (now - steady_since_ > kKeptForTimeouts * options_.election_timeout + 2 * Wait()) {
    takeovers_.clear();
    requests_ = 0;
  }
  if (options_.priority == 0 || !IsHealthy()) healthy_since_ = now;
  if (is_reading_ || !IsDue()) return;
  // The leader takes no writes until this member has its whole log. A quick read shows that it has
  // nearly all of it.
  is_reading_ = true;
  parts_.member->LinearizableRead([this, began = now](const absl::Status& read) {
    is_reading_ = false;
    const absl::Duration ended = parts_.clock->Monotonic();
    if (!read.ok() || ended - began > options_.election_timeout / 2) healthy_since_ = ended;
    if (IsDue()) Ask();
  });
}

void LeaderPriority::OnLeader(uint64_t leader) {
  leader_ = leader;
  steady_since_ = parts_.clock->Monotonic();
  if (leader != raft::kNoNode) leaders_[parts_.member->raft_term()] = leader;
  if (leaders_.size() > 2) leaders_.erase(leaders_.begin());
}

// The request for a vote may arrive before or after the new leader's first message.
void LeaderPriority::OnTransfer(uint64_t candidate, uint64_t term) {
  const auto former = leaders_.find(term - 1);
  if (former == leaders_.end() || term <= transfer_term_) return;
  if (transfer_term_ != term - 1) kept_until_ = -absl::InfiniteDuration();
  transfer_term_ = term;
  if (PriorityOf(candidate) > PriorityOf(former->second)) {
    ++takeovers_[candidate];
    return;
  }
  const absl::Duration now = parts_.clock->Monotonic();
  uint32_t doublings = 0;
  if (former->second == options_.member_id) {  // its disk may stall only under a leader's load
    if (now - std::exchange(resigned_at_, now) > kResignationCountsFor) resignations_ = 0;
    doublings = std::min(resignations_++, kWaitDoublingsMax);
  }
  kept_until_ = now + (kKeptForTimeouts << doublings) * options_.election_timeout;
}

void LeaderPriority::AddVitals(v1::Vitals* vitals) const {
  vitals->set_leader_priority(options_.priority);
  vitals->set_is_fit_to_lead(parts_.clock->Monotonic() - healthy_since_ >=
                             kFitAfterTimeouts * options_.election_timeout);
  for (const auto& [id, count] : takeovers_) {
    vitals->set_priority_transfers(std::max(vitals->priority_transfers(), count));
  }
}

uint64_t LeaderPriority::RankOf(uint64_t id) const {
  const MemberFacts& member = Find(id);
  return member.is_fit_to_lead ? member.leader_priority : 0;
}

uint64_t LeaderPriority::PriorityOf(uint64_t id) const {
  const auto found = priorities_.find(id);
  return found == priorities_.end() ? 0 : found->second;
}

// As the leader, it must reach every voter that the present one reaches.
bool LeaderPriority::IsHealthy() const {
  if (is_stopping_ || !parts_.can_lead() || !Find(leader_).is_reachable) return false;
  if (HasFaultForLeading(Find(options_.member_id))) return false;
  for (const uint64_t id : Find(leader_).reaches) {
    if (!Find(id).is_learner && !Find(id).is_reachable) return false;
  }
  // A leader that runs etcd tells no links.
  int majority = 0;
  for (const MemberFacts& member : parts_.facts->members) {
    if (!member.is_learner) majority += member.is_reachable ? 1 : -1;
  }
  return majority > 0;
}

bool LeaderPriority::HasBetterRival() const {
  return std::ranges::any_of(parts_.facts->members, [this](const MemberFacts& other) {
    const uint64_t rank = RankOf(other.id);
    return rank > options_.priority || (rank == options_.priority && other.id < options_.member_id);
  });
}

// The leader's count matters if this member crashes whenever it leads, and so forgets its own.
absl::Duration LeaderPriority::Wait() const {
  const uint32_t transfers = std::max({1U, requests_, Find(leader_).priority_transfers});
  return (kAskAfterTimeouts << std::min(transfers - 1, kWaitDoublingsMax)) *
         options_.election_timeout;
}

bool LeaderPriority::IsDue() const {
  const absl::Duration now = parts_.clock->Monotonic();
  if (parts_.member->raft_term() == transfer_term_ && now < kept_until_) return false;
  return options_.priority > PriorityOf(leader_) &&
         now - std::max(healthy_since_, steady_since_) >= Wait() && IsHealthy() &&
         !HasBetterRival();
}

void LeaderPriority::Ask() {
  ETCDD_LOG(kInfo, "this member has a higher priority than the leader; requesting leadership",
            {{"leader-priority", options_.priority},
             {"current-leader-member-id", base::LogId(leader_)},
             {"current-leader-priority", PriorityOf(leader_)}});
  ++requests_;
  steady_since_ = parts_.clock->Monotonic();
  parts_.member->TransferLeader(options_.member_id);
}

}  // namespace etcdd::server
