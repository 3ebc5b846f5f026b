#include "server/member/cluster/members.h"

#include <algorithm>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "proto/membership.pb.h"
#include "server/base/api_error.h"
#include "server/base/failpoint.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/member/cluster/removal_context.h"
#include "server/membership/peer_identity.h"

namespace etcdd::server {
namespace {

using base::ApiError;
using base::ErrorId;

constexpr absl::Duration kPublishRetryInterval = absl::Milliseconds(500);
// A member answers each heartbeat, so after so many without a loss it reaches the leader.
constexpr int kTicksWithoutLoss = 2;
// A learner may become a voter once it has this part of the leader's log (CLUS-014).
constexpr double kLearnerReadyPart = 0.9;
// A learner's port opens a moment before it has the log and its leader knows: a client that asks
// for the promotion in between is not refused.
constexpr int kLearnerWaitTicks = 10;
constexpr absl::Duration kLearnerLookInterval = absl::Milliseconds(5);
// The context of a removal by a repair. Members of etcd do not read it.
constexpr char kRemovalForRepair[] = R"({"etcddRepair":true})";

// What a peer answers to a promotion it refused, back as the error it was (http-endpoints.md).
absl::Status PromotionStatus(const PeerReply& reply) {
  if (reply.status == 200) return absl::OkStatus();
  const absl::string_view text(reply.body);
  if (reply.status == 404) return ApiError(ErrorId::kMemberNotFound);
  if (reply.status == 412) {  // etcd has this status for two errors
    absl::Status not_ready = ApiError(ErrorId::kLearnerNotReady);
    if (absl::StripAsciiWhitespace(text) == not_ready.message()) return not_ready;
    return ApiError(ErrorId::kMemberNotLearner);
  }
  return absl::UnknownError(absl::StrCat("member promote: unknown error(", text, ")"));
}

// CLUS-001. Whoever is added again within a second of his removal needs another id, since removed
// ones never return; etcd refuses him with `member not found`.
uint64_t UnusedMemberId(const membership::Cluster& cluster,
                        const std::vector<std::string>& peer_urls, absl::Time now) {
  int64_t second = absl::ToUnixSeconds(now);
  while (true) {
    const uint64_t id = membership::MakeMemberId(peer_urls, absl::StrCat(second++));
    if (!cluster.IsRemoved(id) && cluster.member(id) == nullptr) return id;
  }
}

std::vector<uint64_t> LearnersAt(const membership::Cluster& cluster,
                                 const std::vector<std::string>& urls) {
  std::vector<uint64_t> ids = cluster.Learners();
  std::erase_if(ids, [&](uint64_t id) { return !cluster.member(id)->HasAnyOf(urls); });
  return ids;
}

// Whether the learner may exist here alone: it came in by this member's limit, and has never run.
bool IsInDoubt(membership::Cluster& cluster, uint64_t id, mvcc::Batch& batch) {
  auto kept = cluster.TakeRefusedLearner(id, batch);
  if (!kept) return false;
  cluster.KeepRefusedLearner(*std::move(kept), batch);
  return cluster.member(id)->client_urls.empty();
}

}  // namespace

void Members::Publish(std::function<void()> done, std::optional<uint64_t> founding_id) {
  if (published_ || parts_.member->stopped()) return;
  const uint64_t attempt = ++publish_attempts_;
  parts_.strand->Cancel(std::exchange(publish_timer_, 0));
  publish_again_ = nullptr;
  if (!founding_id.has_value()) publish_again_ = [this, done] { Publish(done); };
  ETCDD_FAILPOINT(beforePublishing);
  const std::string attributes = absl::StrCat("{Name:", options_.name, " ClientURLs:[",
                                              absl::StrJoin(options_.client_urls, " "), "]}");
  parts_.member->Propose(
      apply::RequestKind::kClusterMemberAttrSet,
      OwnAttributes().append(founding_id ? membership::FoundingIdField(*founding_id) : ""),
      [this, attempt, attributes, done = std::move(done)](const absl::Status& status,
                                                          const base::Reply&) {
        if (published_ || parts_.member->stopped()) return;
        if (!status.ok()) {
          ETCDD_LOG(kWarn, "failed to publish local member to cluster through raft",
                    {{"local-member-id", base::LogId(self())},
                     {"local-member-attributes", attributes},
                     base::LogField(status)});
          // Later: a proposal can be refused at once, and again and again.
          if (attempt == publish_attempts_) PublishAfter(kPublishRetryInterval);
          return;
        }
        published_ = true;
        ETCDD_LOG(kInfo, "published local member to cluster through raft",
                  {{"local-member-id", base::LogId(self())},
                   {"local-member-attributes", attributes},
                   {"cluster-id", base::LogId(parts_.cluster->cluster_id())},
                   {"publish-timeout", base::LogDuration(options_.request_timeout)}});
        done();
      },
      founding_id.has_value() ? Proposer::kLeaderOnly : Proposer::kAnyone);
}

void Members::OnLeaderUnreachable() { PublishAfter(kTicksWithoutLoss * options_.tick_interval); }

void Members::PublishAfter(absl::Duration delay) {
  if (published_ || publish_again_ == nullptr) return;
  parts_.strand->Cancel(publish_timer_);
  publish_timer_ = parts_.strand->PostAfter(delay, lifetime_.Guard(publish_again_));
}

void Members::NoteEtcd(bool beside_etcd) {
  const membership::Cluster& cluster = *parts_.cluster;
  if (!published_ || noting_etcd_) return;
  const membership::Version level = membership::WrittenLevel(cluster, options_.joined_release);
  const bool meets_etcd =
      !cluster.met_etcd() && level >= membership::kOwnLevel &&
      (beside_etcd || membership::SharesLogWithEtcd(cluster, options_.joined_release));
  // A snapshot from etcd lacks the record. The entries of etcd 3.4 have no place for it.
  const bool lacks_record =
      level > membership::kEtcd34 && options_.replaced_etcd.has_value() &&
      membership::Overrules({*options_.replaced_etcd, /*is_copy=*/true}, cluster);
  if (!meets_etcd && !lacks_record) return;
  noting_etcd_ = true;
  parts_.member->Propose(apply::RequestKind::kClusterMemberAttrSet,
                         OwnAttributes().append(meets_etcd ? membership::kMetEtcd : ""),
                         [this](const absl::Status&, const base::Reply&) { noting_etcd_ = false; });
}

std::string Members::OwnAttributes() const {
  membershippb::ClusterMemberAttrSetRequest request;
  request.set_member_id(self());
  request.mutable_member_attributes()->set_name(options_.name);
  for (const std::string& url : options_.client_urls) {
    request.mutable_member_attributes()->add_client_urls(url);
  }
  // At each start, for the members that ran etcd or etcdd 1.5.0 when it was recorded.
  const auto claim = membership::ClaimOf(*parts_.cluster, options_.replaced_etcd);
  return request.SerializeAsString().append(claim ? membership::ReplacedEtcdField(*claim) : "");
}

// --- Proposing -----------------------------------------------------------------------------------

absl::Status Members::CheckReconfiguration(
    absl::FunctionRef<absl::Status(const membership::Connections&)> check) const {
  if (!options_.strict_reconfig_check) return absl::OkStatus();
  const auto active_since = [this](uint64_t id) { return parts_.network->ActiveSince(id); };
  return check({parts_.clock->Monotonic(), active_since, parts_.cannot_catch_up});
}

absl::Status Members::CheckAdd(const std::vector<std::string>& peer_urls, bool is_learner) const {
  absl::Status may = CheckReconfiguration([&](const membership::Connections& connections) {
    return is_learner ? membership::MayAddLearner(*parts_.cluster, connections)
                      : membership::MayAddVoter(*parts_.cluster, connections);
  });
  if (!may.ok()) {
    ETCDD_LOG(kWarn,
              base::IsApiError(may, ErrorId::kUnhealthy)
                  ? "rejecting member add request; local member has not been connected to majority "
                    "peers, reconfigure breaks active quorum"
                  : "rejecting member add request; not enough healthy members",
              {{"local-member-id", base::LogId(self())},
               {"requested-member-add-peer-urls", peer_urls},
               base::LogField(may)});
  }
  return may;
}

uint64_t Members::learners_max() const {
  // The sum may overflow.
  return std::max(options_.learners_max, options_.learners_max + standbys().size());
}

void Members::Add(std::vector<std::string> peer_urls, bool is_learner, AddDone done) {
  if (absl::Status may = CheckAdd(peer_urls, is_learner); !may.ok()) return done(std::move(may));
  membership::Member member;
  member.id = UnusedMemberId(*parts_.cluster, peer_urls, parts_.clock->Wall());
  member.peer_urls = std::move(peer_urls);
  member.is_learner = is_learner;
  const bool fits = is_learner ? parts_.cluster->Learners().size() < learners_max()
                               : LearnersAt(*parts_.cluster, member.peer_urls).empty();
  if (fits) return ProposeAddition(member, learners_max(), std::move(done));
  // A learner may have been promoted or removed through another member just now.
  parts_.member->LinearizableRead(
      [this, member = std::move(member), done = std::move(done)](absl::Status status) mutable {
        if (status.ok()) status = parts_.cluster->CheckAdd(member, learners_max());
        if (!status.ok()) return done(std::move(status));
        ProposeAddition(member, learners_max(), std::move(done));
      });
}

// The limit travels in the entry, and so holds for additions that overtake each other, too.
void Members::ProposeAddition(const membership::Member& member, uint64_t learners_max,
                              AddDone done) {
  parts_.member->ProposeMemberChange(
      member.is_learner ? raft::ConfChangeType::kAddLearnerNode : raft::ConfChangeType::kAddNode,
      member.id,
      member.is_learner ? membership::NewLearnerToJson(member, learners_max)
                        : membership::MemberToJson(member),
      [id = member.id, done = std::move(done)](absl::Status status, const base::Reply&) mutable {
        if (!status.ok()) return done(std::move(status));
        done(id);
      });
}

absl::Status Members::CheckRemove(uint64_t id) const {
  absl::Status may = CheckReconfiguration([&](const membership::Connections& connections) {
    return membership::MayRemove(*parts_.cluster, connections, id);
  });
  if (!may.ok()) {
    ETCDD_LOG(kWarn,
              base::IsApiError(may, ErrorId::kUnhealthy)
                  ? "rejecting member remove request; local member has not been connected to all "
                    "peers, reconfigure breaks active quorum"
                  : "rejecting member remove request; not enough healthy members",
              {{"local-member-id", base::LogId(self())},
               {"requested-member-remove-id", base::LogId(id)},
               base::LogField(may)});
  }
  return may;
}

void Members::Remove(uint64_t id, Done done) {
  if (absl::Status may = CheckRemove(id); !may.ok()) return done(std::move(may), {});
  parts_.member->ProposeMemberChange(raft::ConfChangeType::kRemoveNode, id,
                                     options_.keeps_removed_out ? kRemovalKeepsOut : "",
                                     std::move(done));
}

void Members::Update(uint64_t id, std::vector<std::string> peer_urls, Done done) {
  membership::Member member;
  member.id = id;
  member.peer_urls = std::move(peer_urls);
  parts_.member->ProposeMemberChange(raft::ConfChangeType::kUpdateNode, id,
                                     membership::MemberToJson(member), std::move(done));
}

// --- Repairs -------------------------------------------------------------------------------------

absl::Status Members::CheckReplace(uint64_t id) const {
  return CheckReconfiguration([&](const membership::Connections& connections) {
    return membership::MayReplace(*parts_.cluster, connections, id);
  });
}

void Members::RemoveForRepair(uint64_t id, Done done) {
  parts_.member->ProposeMemberChange(raft::ConfChangeType::kRemoveNode, id, kRemovalForRepair,
                                     std::move(done));
}

const membership::Member* Members::Vacancy(uint64_t id) const {
  const auto found = std::ranges::find(vacancies_, id, &membership::Member::id);
  return found == vacancies_.end() ? nullptr : &*found;
}

void Members::TrackVacancies(const raft::ConfChange& removal) {
  if (removal.context.view() == kRemovalForRepair) {
    const membership::Member* member = parts_.cluster->member(removal.node_id);
    if (member != nullptr) vacancies_.push_back(*member);
    return;
  }
  const bool forced = removal.id == 0;  // no request has made it
  std::erase_if(vacancies_, [&](const auto& one) { return forced || one.id == removal.node_id; });
}

void Members::FillVacancies(const std::vector<std::string>& peer_urls) {
  std::erase_if(vacancies_, [&](const auto& one) { return one.HasAnyOf(peer_urls); });
}

// --- Promotion -----------------------------------------------------------------------------------

void Members::Promote(uint64_t id, Done done, const std::string& token) {
  if (parts_.member->stopped()) return done(ApiError(ErrorId::kStopped), {});
  // 0: any leader is a new one.
  const uint64_t term = parts_.member->has_leader() ? parts_.member->raft_term() : 0;
  auto answer = [this, id, token, term, done = std::move(done)](absl::Status status,
                                                                const base::Reply&) mutable {
    // A member that leads no more tells another one only of an internal error.
    const bool may_have_moved = base::IsApiError(status, ErrorId::kNotLeader) ||
                                base::IsApiError(status, ErrorId::kNoLeader) ||
                                absl::IsUnknown(status);
    if (!may_have_moved) return done(std::move(status), {});
    parts_.member->LinearizableRead([this, id, token, term, status = std::move(status),
                                     done = std::move(done)](const absl::Status& read) mutable {
      if (!read.ok() || parts_.member->raft_term() == term) return done(std::move(status), {});
      Promote(id, std::move(done), token);
    });
  };
  if (parts_.member->is_leader()) return PromoteHere(id, std::move(answer));
  AskLeaderToPromote(id, token, std::move(answer));
}

void Members::AskLeaderToPromote(uint64_t id, const std::string& token, Done done) {
  PeerRequest request;
  request.method = "POST";
  request.path = absl::StrCat("/members/promote/", id);
  if (!token.empty()) request.headers.emplace_back("Authorization", token);
  parts_.member->AskLeader(std::move(request), [this, done = std::move(done)](
                                                   const absl::StatusOr<PeerReply>& reply) mutable {
    if (!reply.ok()) return done(reply.status(), {});
    absl::Status status = PromotionStatus(*reply);
    if (!status.ok()) return done(std::move(status), {});
    // The leader has applied it; the list of members is read here.
    parts_.member->LinearizableRead([done = std::move(done)](absl::Status caught_up) mutable {
      done(std::move(caught_up), {});
    });
  });
}

void Members::PromoteHere(uint64_t id, Done done) {
  PromoteOnceReady(id, parts_.clock->Monotonic() + kLearnerWaitTicks * options_.tick_interval,
                   std::move(done));
}

void Members::PromoteOnceReady(uint64_t id, absl::Duration at_latest, Done answer) {
  if (parts_.member->stopped()) return answer(ApiError(ErrorId::kStopped), {});
  if (!parts_.member->is_leader()) return answer(ApiError(ErrorId::kNotLeader), {});
  // Whether it is a learner is told last, as by etcd: a voter that never started is `not in sync`.
  const absl::Status is_learner = parts_.cluster->CheckPromote(id);
  const double ready = parts_.member->LogPartOf(id);
  if (ready < kLearnerReadyPart && is_learner.ok() && parts_.clock->Monotonic() < at_latest) {
    parts_.strand->PostAfter(
        kLearnerLookInterval,
        lifetime_.Guard([this, id, at_latest, answer = std::move(answer)]() mutable {
          PromoteOnceReady(id, at_latest, std::move(answer));
        }));
    return;
  }
  Done done = [this, answer = std::move(answer)](absl::Status status, base::Reply reply) mutable {
    if (status.ok()) {
      parts_.metrics->learner_promotions.Add();
    } else {
      parts_.metrics->CountRefusedPromotion(std::string(status.message()));
    }
    answer(std::move(status), std::move(reply));
  };
  if (parts_.cluster->member(id) == nullptr) return done(is_learner, {});
  if (ready < kLearnerReadyPart) {
    ETCDD_LOG(kError, "rejecting promote learner: learner is not ready",
              {{"learner-ready-percent", ready}, {"ready-percent-threshold", kLearnerReadyPart}});
    return done(ApiError(ErrorId::kLearnerNotReady), {});
  }
  const absl::Status may = CheckReconfiguration([&](const membership::Connections& connections) {
    return membership::MayPromote(*parts_.cluster, connections, id);
  });
  if (!may.ok()) {
    ETCDD_LOG(kWarn, "rejecting member promote request; not enough healthy members",
              {{"local-member-id", base::LogId(self())},
               {"requested-member-remove-id", base::LogId(id)},
               base::LogField(may)});
    return done(may, {});
  }
  if (!is_learner.ok()) return done(is_learner, {});
  parts_.member->ProposeMemberChange(raft::ConfChangeType::kAddNode, id,
                                     membership::PromotionToJson(id), std::move(done));
}

// --- Applying ------------------------------------------------------------------------------------

absl::Status Members::Apply(const raft::ConfChange& change, mvcc::Batch& batch) {
  if (change.type == raft::ConfChangeType::kRemoveNode) {
    TrackVacancies(change);
    return ApplyRemoval(change.node_id, batch, change.context.view() == kRemovalKeepsOut);
  }
  ETCDD_ASSIGN_OR_RETURN(membership::MemberChange context,
                         membership::MemberChangeFromJson(change.context.view()));
  membership::Member& member = context.member;
  if (member.id != change.node_id) {
    return absl::InvalidArgumentError("the change and its member differ in their ids");
  }
  if (change.type == raft::ConfChangeType::kUpdateNode) {
    return ApplyUpdate(std::move(member), batch);
  }
  if (context.is_promote) return ApplyPromotion(member.id, batch);
  member.is_learner = change.type == raft::ConfChangeType::kAddLearnerNode;
  return ApplyAddition(std::move(context), batch);
}

absl::Status Members::ApplyRemoval(uint64_t id, mvcc::Batch& batch, bool keep_out) {
  parts_.cluster->TakeRefusedLearner(id, batch);
  ETCDD_RETURN_IF_ERROR(parts_.cluster->CheckRemove(id));
  const membership::Member member = *parts_.cluster->member(id);
  parts_.cluster->Remove(id, batch, keep_out);
  ETCDD_LOG(kInfo, "removed member",
            {{"cluster-id", base::LogId(parts_.cluster->cluster_id())},
             {"local-member-id", base::LogId(self())},
             {"removed-remote-peer-id", base::LogId(member.id)},
             {"removed-remote-peer-urls", member.peer_urls},
             {"removed-remote-peer-is-learner", member.is_learner}});
  if (id != self()) Disconnect(id);
  return absl::OkStatus();
}

absl::Status Members::ApplyUpdate(membership::Member member, mvcc::Batch& batch) {
  if (parts_.cluster->TakeRefusedLearner(member.id, batch)) {
    parts_.cluster->KeepRefusedLearner(member, batch);
  }
  ETCDD_RETURN_IF_ERROR(parts_.cluster->CheckUpdate(member));
  FillVacancies(member.peer_urls);
  ETCDD_LOG(kInfo, "updated member",
            {{"cluster-id", base::LogId(parts_.cluster->cluster_id())},
             {"local-member-id", base::LogId(self())},
             {"updated-remote-peer-id", base::LogId(member.id)},
             {"updated-remote-peer-urls", member.peer_urls},
             {"updated-remote-peer-is-learner", parts_.cluster->member(member.id)->is_learner}});
  if (parts_.network->transport != nullptr && member.id != self()) {
    parts_.network->transport->UpdatePeer(member.id, member.peer_urls);
  }
  parts_.cluster->UpdatePeerUrls(member.id, std::move(member.peer_urls), batch);
  if (membership::IsLenient(membership::ReleaseOf(*parts_.cluster, options_.joined_release))) {
    parts_.cluster->Promote(member.id, batch);  // in the list alone; raft knows better
  }
  return absl::OkStatus();
}

absl::Status Members::ApplyPromotion(uint64_t id, mvcc::Batch& batch) {
  // Only a leader that has the learner proposes this. So no flag decides who votes.
  auto learner = parts_.cluster->TakeRefusedLearner(id, batch);
  if (learner && parts_.cluster->member(id) == nullptr && !parts_.cluster->IsRemoved(id)) {
    // That leader has no other member at these URLs.
    for (const uint64_t other : LearnersAt(*parts_.cluster, learner->peer_urls)) {
      ETCDD_RETURN_IF_ERROR(ApplyRemoval(other, batch));
    }
    learner->is_learner = true;
    if (parts_.cluster->CheckAdd(*learner).ok()) Admit(*std::move(learner), batch);
  }
  ETCDD_RETURN_IF_ERROR(parts_.cluster->CheckPromote(id));
  ETCDD_LOG(kInfo, "promote member",
            {{"cluster-id", base::LogId(parts_.cluster->cluster_id())},
             {"local-member-id", base::LogId(self())},
             {"promoted-member-id", base::LogId(id)}});
  parts_.cluster->Promote(id, batch);
  return absl::OkStatus();
}

// Members of etcd and of etcdd 0.2 write no limit into the entry, and each applies its own
// flag. The log does not say what they made of it, so this member can only do the same. It keeps
// the learners that others may have decided otherwise, until a later entry shows who exists.
absl::Status Members::ApplyAddition(membership::MemberChange change, mvcc::Batch& batch) {
  membership::Cluster& cluster = *parts_.cluster;
  const bool is_learner = change.member.is_learner;
  const bool by_flag = !change.learners_max.has_value();
  if (!is_learner && by_flag && !membership::SharesLogWithEtcd(cluster, options_.joined_release)) {
    for (const uint64_t other : LearnersAt(cluster, change.member.peer_urls)) {
      if (!IsInDoubt(cluster, other, batch)) continue;
      if (options_.learners_max > 1) {
        return absl::FailedPreconditionError(absl::StrCat(
            "it adds a voter at the URL of learner ", base::LogId(other),
            ", and the log does not say whether etcdd 6f185a9 had refused that learner. If the "
            "cluster allowed one learner then, start this member with --max-learners 1; otherwise "
            "replace it"));
      }
      ETCDD_RETURN_IF_ERROR(ApplyRemoval(other, batch));
    }
  }
  absl::Status fits =
      cluster.CheckAdd(change.member, change.learners_max.value_or(options_.learners_max));
  const bool may_differ = fits.ok() ? by_flag && !cluster.Learners().empty()
                                    : base::IsApiError(fits, ErrorId::kTooManyLearners) ||
                                          base::IsApiError(fits, ErrorId::kPeerURLExist);
  if (is_learner && may_differ) cluster.KeepRefusedLearner(change.member, batch);
  if (fits.ok()) Admit(std::move(change.member), batch);
  return fits;
}

void Members::Admit(membership::Member member, mvcc::Batch& batch) {
  ETCDD_FAILPOINT(afterIsMemberExist);
  ETCDD_LOG(kInfo, "added member",
            {{"cluster-id", base::LogId(parts_.cluster->cluster_id())},
             {"local-member-id", base::LogId(self())},
             {"added-peer-id", base::LogId(member.id)},
             {"added-peer-peer-urls", member.peer_urls},
             {"added-peer-is-learner", member.is_learner}});
  ConnectTo(member);
  FillVacancies(member.peer_urls);
  parts_.cluster->Add(std::move(member), batch);
}

// --- Connections ---------------------------------------------------------------------------------

void Members::Connect(absl::Span<const membership::Member> former) {
  vacancies_.clear();  // an image does not say what became of them
  if (parts_.network->transport == nullptr) return;
  for (const membership::Member& member : former) {
    if (parts_.cluster->member(member.id) == nullptr) Disconnect(member.id);
  }
  for (const membership::Member& member : parts_.cluster->members()) {
    if (member.id == self()) continue;
    ConnectTo(member);
    parts_.network->transport->UpdatePeer(member.id, member.peer_urls);
  }
}

void Members::ConnectTo(const membership::Member& member) {
  if (parts_.network->transport == nullptr || member.id == self()) return;
  parts_.network->transport->AddPeer(member.id, member.peer_urls);
  parts_.metrics->SetKnownPeer(self(), member.id, true);
}

void Members::Disconnect(uint64_t id) {
  if (parts_.network->transport == nullptr) return;
  parts_.network->transport->RemovePeer(id);
  parts_.metrics->SetKnownPeer(self(), id, false);
}

}  // namespace etcdd::server
