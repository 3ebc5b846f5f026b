#include "server/member/leases/lease_time_transfer.h"

#include <utility>

#include "absl/types/span.h"

namespace etcdd::server {

void LeaseTimeTransfer::BeginTerm(uint64_t term) {
  GiveUp();
  term_ = term;
  successor_ = 0;
  given_up_ = false;
  lost_ = 0;
}

void LeaseTimeTransfer::EndTerm(const std::vector<lease::TimeLeft>& times) {
  // Entries of earlier terms may take back the checkpoints from which these times were counted.
  if (parts_.progress().applied_term < term_) return;
  const uint64_t applied = parts_.progress().applied;
  for (size_t first = 0; first < times.size(); first += kLeaseTimesPerPageMax) {
    const auto part = absl::MakeConstSpan(times).subspan(first, kLeaseTimesPerPageMax);
    unsent_.push_back({parts_.cluster->cluster_id(), term_, applied, {part.begin(), part.end()}});
  }
}

void LeaseTimeTransfer::OnLeader(uint64_t leader) {
  const uint64_t term = parts_.member->raft_term();
  if (successor_ != 0 || term == term_) return;
  if (term > term_ + 1) return GiveUp();
  successor_ = leader;
  SendPages();
}

bool LeaseTimeTransfer::Wants(const LeaseTimes& page) const {
  return term_ != 0 && page.term == term_ - 1 && !given_up_ &&
         page.cluster_id == parts_.cluster->cluster_id();
}

void LeaseTimeTransfer::Take(LeaseTimes page) {
  if (!Wants(page)) return;
  std::erase_if(page.times, [this, &page](const lease::TimeLeft& left) {
    return !parts_.lessor->IsInherited(left.id, page.applied_index);
  });
  if (parts_.lessor->primary()) {
    for (const lease::TimeLeft& left : page.times) parts_.lessor->Shorten(left);
  } else if (!page.times.empty()) {
    page.term = term_;
    unsent_.push_back(std::move(page));
    SendPages();
  }
}

void LeaseTimeTransfer::WhenSent(absl::AnyInvocable<void()> done) {
  if (unsent_.empty() && in_flight_ == 0) return done();
  waiting_.push_back(std::move(done));
  if (waiting_.size() > 1) return;
  wait_timer_ = parts_.strand->PostAfter(options_.election_timeout,
                                         lifetime_.Guard([this] { TellWaiting(); }));
}

void LeaseTimeTransfer::SendPages() {
  if (successor_ == 0) return;
  const membership::Member* successor = parts_.cluster->member(successor_);
  if (successor == nullptr || parts_.network->peers == nullptr) return GiveUp();
  for (; !unsent_.empty() && in_flight_ < kLeasePagesInFlightMax; unsent_.pop_front()) {
    ++in_flight_;
    PeerRequest request = LeaseTimesRequest(unsent_.front());
    parts_.network->peers->AskMember(
        *successor, std::move(request), options_.request_timeout,
        lifetime_.Guard([this, page = std::move(unsent_.front())](
                            const absl::StatusOr<PeerReply>& reply) mutable {
          OnAnswer(std::move(page), reply);
        }));
  }
  if (in_flight_ == 0) TellWaiting();
}

void LeaseTimeTransfer::OnAnswer(LeaseTimes page, const absl::StatusOr<PeerReply>& reply) {
  if (page.term != term_ || given_up_) return;
  --in_flight_;
  if (reply.ok() ? reply->status != 200 : ++lost_ == kLeasePagesLostMax) return GiveUp();
  if (!reply.ok()) unsent_.push_back(std::move(page));
  SendPages();
}

void LeaseTimeTransfer::GiveUp() {
  given_up_ = true;
  unsent_.clear();
  in_flight_ = 0;
  TellWaiting();
}

// In a later turn: the callers may stop the member.
void LeaseTimeTransfer::TellWaiting() {
  parts_.strand->Cancel(std::exchange(wait_timer_, 0));
  for (auto& done : std::exchange(waiting_, {})) {
    parts_.strand->Post(lifetime_.Guard([done = std::move(done)]() mutable { done(); }));
  }
}

}  // namespace etcdd::server
