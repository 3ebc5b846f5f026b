#include "server/member/cluster/bootstrap_agreement.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "server/base/log.h"
#include "server/membership/peer_version.h"

namespace etcdd::server {

BootstrapAgreement::BootstrapAgreement(Parts parts, membership::BootstrapId stored,
                                       Timeouts timeouts)
    : parts_(std::move(parts)), timeouts_(timeouts), stored_(stored) {}

bool BootstrapAgreement::HasPublished(uint64_t id) const {
  const membership::Member* member = parts_.cluster->member(id);
  return member != nullptr && !member->client_urls.empty();
}

membership::PeerIdentity BootstrapAgreement::IdentityFor(uint64_t to) const {
  const membership::Cluster& cluster = *parts_.cluster;
  // A member list that may be old does not show that a member has never published.
  const auto published = [&](uint64_t id) {
    if (HasPublished(id)) return membership::Published::kYes;
    return cluster.member(id) != nullptr && parts_.ready() ? membership::Published::kNo
                                                           : membership::Published::kUnknown;
  };
  const uint64_t self = cluster.local_member_id();
  membership::BootstrapId id = stored_;
  // The member may have published under an older release, after a rollback.
  const bool is_outdated = id.state == State::kFounding && HasPublished(self);
  const bool may_choose =
      id.state == State::kMissing && (saving_ || (round_ != nullptr && round_->leads));
  if (id.state == State::kFounding && cluster.founding_id().has_value()) {
    id.state = State::kKnown;
    id.value = *cluster.founding_id();
  } else if (is_outdated || may_choose) {
    id.state = State::kChoosing;
  }
  if (id.known() && met_older_peer_) id.first_revision = 0;
  return {cluster.cluster_id(), self, to, id, published(self), published(to)};
}

void BootstrapAgreement::OnLeader() {
  if (stored_.state != State::kFounding) parts_.publish(std::nullopt);
  StartRound();
}

// Only a founding member takes the id from the log. One that joins may replay the entry after
// --force-new-cluster has replaced that id.
void BootstrapAgreement::OnApplied() {
  const bool may_differ =
      stored_.state == State::kFounding || (met_older_peer_ && stored_.first_revision != 0);
  if (!may_differ || saving_) return;
  const membership::BootstrapId id = IdentityFor(0).bootstrap;
  if (id.known()) Save(id);
}

void BootstrapAgreement::OnOlderPeer() {
  met_older_peer_ = true;
  OnApplied();
}

void BootstrapAgreement::StartRound() {
  if (stored_.known() || stored_.state == State::kUntold || saving_) return;
  MemberCore& member = *parts_.member;
  if (member.stopped() || parts_.network->peers == nullptr) return;
  parts_.strand->Cancel(std::exchange(retry_, 0));
  round_ = std::make_shared<Round>(Round{member.raft_term(), member.is_leader()});
  // Only a leader decides by the member list, which must then be current.
  if (!round_->leads) return AskPeers(round_);
  member.LinearizableRead(lifetime_.Guard([this, round = round_](const absl::Status& read) {
    if (round != round_) return;
    if (!read.ok() || round->term != parts_.member->raft_term()) return RetryLater();
    AskPeers(round);
  }));
}

void BootstrapAgreement::AskPeers(const std::shared_ptr<Round>& round) {
  const std::vector<membership::Member> members = parts_.cluster->members();
  const auto has_published = [this](const auto& one) { return HasPublished(one.id); };
  if (stored_.state == State::kFounding && round->leads &&
      std::ranges::none_of(members, has_published)) {
    // The entry holds for this term only, and the read has seen all that earlier terms committed.
    parts_.publish(stored_.value);
    return RetryLater();
  }
  for (const membership::Member& other : members) {
    if (other.id == parts_.cluster->local_member_id()) continue;
    ++round->unanswered;
    parts_.network->peers->AskMember(
        other, membership::VersionQuestion(), timeouts_.Question(),
        lifetime_.Guard([this, round, id = other.id](const absl::StatusOr<PeerReply>& reply) {
          if (round == round_) OnAnswer(id, reply);
        }));
  }
  if (round->unanswered == 0) Decide();
}

void BootstrapAgreement::OnAnswer(uint64_t from, const absl::StatusOr<PeerReply>& reply) {
  const bool answered = reply.ok() && reply->status == 200;
  const auto theirs = answered ? reply->sender.bootstrap : membership::BootstrapId();
  met_older_peer_ |= answered && theirs.state == State::kUntold;
  // A peer that does not list this member may have begun anew on an empty disk.
  const bool lists_this = answered && reply->sender.to_published != membership::Published::kUnknown;
  if (theirs.known() && (lists_this || stored_.state == State::kFounding)) return Save(theirs);
  // A leader that runs etcd or an older etcdd writes no id into the log.
  if (answered && stored_.state == State::kFounding && theirs.state != State::kFounding &&
      from == parts_.leader()) {
    return DropCandidate();
  }
  // A member that was rolled back to an older release may have the id in its file.
  round_->all_lack_it &= theirs.state == State::kMissing;
  if (--round_->unanswered == 0) Decide();
}

void BootstrapAgreement::Decide() {
  if (!round_->leads) return RetryLater();
  if (stored_.state == State::kFounding) return DropCandidate();
  if (!round_->all_lack_it) return RetryLater();
  Save({.state = State::kKnown,
        .value = parts_.random->Next(),
        .origin = stored_.origin,
        .began_at_seconds = stored_.began_at_seconds});
}

void BootstrapAgreement::DropCandidate() {
  membership::BootstrapId id = stored_;
  id.state = State::kMissing;
  id.value = 0;
  Save(id);
}

void BootstrapAgreement::RetryLater() {
  round_ = nullptr;
  if (parts_.member->stopped()) return;
  parts_.strand->Cancel(retry_);
  retry_ = parts_.strand->PostAfter(timeouts_.election, lifetime_.Guard([this] { StartRound(); }));
}

void BootstrapAgreement::Save(const membership::BootstrapId& id) {
  round_ = nullptr;
  if (parts_.member->stopped()) return;
  saving_ = true;
  const membership::PeerIdentity self{parts_.cluster->cluster_id(),
                                      parts_.cluster->local_member_id(), 0, id};
  const auto saved = [this, id](const absl::Status& status) {
    if (!status.ok()) {
      ETCDD_LOG(kWarn, "failed to save the bootstrap ID; trying again", {base::LogField(status)});
      parts_.strand->PostAfter(timeouts_.Request(), lifetime_.Guard([this, id] { Save(id); }));
      return;
    }
    saving_ = false;
    if (id.known()) {
      ETCDD_LOG(kInfo, "saved the bootstrap ID", {{"bootstrap-id", base::LogId(id.value)}});
    }
    const bool was_founding = std::exchange(stored_, id).state == State::kFounding;
    OnApplied();
    if (was_founding && parts_.member->has_leader()) OnLeader();
  };
  base::Offload(
      parts_.background, [save = parts_.save, self] { return save(self); }, parts_.strand,
      lifetime_.Guard(saved));
}

}  // namespace etcdd::server
