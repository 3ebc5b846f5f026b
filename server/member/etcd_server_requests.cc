// The requests of EtcdServer: proposals, the quota and the status.

#include <algorithm>
#include <utility>

#include "proto/parse.h"
#include "server/apply/disputed.h"
#include "server/apply/etcd_log.h"
#include "server/apply/request_reader.h"
#include "server/base/api_error.h"
#include "server/base/check.h"
#include "server/base/coding.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/member/admission/no_space_alarm.h"
#include "server/member/etcd_server.h"
#include "server/membership/cluster_version.h"

namespace etcdd::server {
namespace {

using apply::RequestKind;
using base::ApiError;
using base::ErrorId;

int TimedKind(RequestKind kind) {
  const auto timed = [](TimedRequest request) { return static_cast<int>(request); };
  switch (kind) {
    case RequestKind::kPut:
      return timed(TimedRequest::kPut);
    case RequestKind::kDeleteRange:
      return timed(TimedRequest::kDeleteRange);
    case RequestKind::kTxn:
      return timed(TimedRequest::kTxn);
    case RequestKind::kCompaction:
      return timed(TimedRequest::kCompaction);
    case RequestKind::kLeaseGrant:
      return timed(TimedRequest::kLeaseGrant);
    case RequestKind::kLeaseRevoke:
      return timed(TimedRequest::kLeaseRevoke);
    case RequestKind::kLeaseCheckpoint:
      return timed(TimedRequest::kLeaseCheckpoint);
    case RequestKind::kAlarm:
      return timed(TimedRequest::kAlarm);
    case RequestKind::kClusterVersionSet:
      return timed(TimedRequest::kClusterVersionSet);
    case RequestKind::kClusterMemberAttrSet:
      return timed(TimedRequest::kClusterMemberAttrSet);
    case RequestKind::kDowngradeInfoSet:
    case RequestKind::kQuotaChange:
      return kNotTimed;
    case RequestKind::kV2:
    case RequestKind::kRange:
    case RequestKind::kNone:
      break;
  }
  if (apply::IsAuthRequest(kind)) return kNotTimed;
  ETCDD_CHECK_MSG(false, "this server does not propose such requests");
}

}  // namespace

// --- Writes --------------------------------------------------------------------------------------

ProposalId EtcdServer::Propose(RequestKind kind, std::string_view body, Done done,
                               Proposer proposer, const auth::AuthInfo& who) {
  const auto refuse = [&done](ErrorId error) {
    done(ApiError(error), {});
    return ProposalId{0};
  };
  if (stopped_) return refuse(ErrorId::kStopped);
  const raft::RawNode& node = raft_->node();
  const bool behind = node.committed() > applied_index() + kUnappliedEntriesMax;
  if ((behind && !apply_->suspended()) ||
      waiter_.waiting_bytes() > kWaitingProposalShares * memory_.requests_bytes_max) {
    return refuse(ErrorId::kTooManyRequests);
  }
  const size_t sent_bytes = body.size();
  const absl::StatusOr<apply::LogBody> for_log = apply::BodyForLog(kind, body);
  absl::Status agreed = for_log.status();
  if (agreed.ok() && for_log->rewritten) body = *for_log->rewritten;
  if (agreed.ok() && for_log->depth > proto::kLibraryDepthMax &&
      versions_->MayBeBesideFirstRelease()) {
    agreed = absl::FailedPreconditionError(
        "etcdserver: a member that is away or runs etcdd 6f185a9 may skip a transaction of more "
        "than 50 levels: start and upgrade all members first");
  }
  // After a restart a member of etcd that is away has not told its version.
  const auto may_be_beside_etcd = [this] {
    return versions_->beside_etcd() ||
           ((cluster().met_etcd() || options_.joined_release.has_value()) &&
            !versions_->OthersSupport(1));
  };
  if (agreed.ok() && may_be_beside_etcd()) {
    agreed = apply::CheckUndisputed(kind, body, who, auth());
  }
  if (agreed.ok() && versions_->beside_other_rules()) {
    agreed = apply::CheckAlikeInAllReleases(kind, body, {&auth(), &state_->lessor(), who});
  }
  if (!agreed.ok()) {
    done(std::move(agreed), {});
    return 0;
  }
  const uint64_t id = request_ids_.Next();
  const apply::RequestHeader header{id, who.username, apply::RevisionForLog(kind, who, auth()),
                                    proposer == Proposer::kMemberItself};
  auto encoded = apply::EncodeForLog(versions_->level(), header, kind, body);
  if (!encoded.ok()) {
    done(encoded.status(), {});
    return 0;
  }
  base::Bytes data = *std::move(encoded);
  if (std::max(data.size(), sent_bytes) >
      std::min(options_.request_bytes_max, memory_.request_bytes_max)) {
    return refuse(ErrorId::kRequestTooLarge);  // KV-083
  }
  waiter_.Register(id, parts_.clock->Monotonic(), request_timeout_, data.size(), TimedKind(kind),
                   std::move(done));
  if (parts_.progress != nullptr) parts_.progress->OnProposed(id);
  if (proposer == Proposer::kLeaderOnly) {
    raft_->ProposeAsLeader(id, std::move(data));
  } else {
    raft_->Propose(id, std::move(data));
  }
  return id;
}

void EtcdServer::ProposeMemberChange(raft::ConfChangeType type, uint64_t id, std::string context,
                                     Done done) {
  if (stopped_) return done(ApiError(ErrorId::kStopped), {});
  raft::ConfChange change;
  change.id = request_ids_.Next();
  change.type = type;
  change.node_id = id;
  change.context = base::Bytes::Copy(context);
  if (type == raft::ConfChangeType::kRemoveNode && id == identity_.member_id) {
    own_removal_ = change.id;
  }
  waiter_.Register(change.id, parts_.clock->Monotonic(), request_timeout_, context.size(),
                   kNotTimed, std::move(done));
  raft_->ProposeConfChange(change);
}

void EtcdServer::Withdraw(ProposalId id) {
  std::optional<RequestWaiter::Waiter> waiter = waiter_.Take(id);
  if (waiter) waiter->done(absl::CancelledError("context canceled"), {});
  const auto late = late_replies_.find(id);
  if (late != late_replies_.end()) *late->second.cancelled = true;
}

void EtcdServer::OnLost(uint64_t proposal_id, consensus::ProposalQueue::Loss loss) {
  std::optional<RequestWaiter::Waiter> waiter = waiter_.Take(proposal_id);
  if (!waiter) return;
  metrics_->proposals_failed.Add();
  const bool unknown = loss == consensus::ProposalQueue::Loss::kUnknown;
  waiter->done(ApiError(unknown ? ErrorId::kTimeoutDueToLeaderFail : ErrorId::kNotLeader), {});
}

ProposalId EtcdServer::ProposeWithinQuota(RequestKind kind, std::string_view body, int64_t cost,
                                          Done done, const auth::AuthInfo& who) {
  if (kind == RequestKind::kLeaseGrant) {
    if (absl::Status room = index_guard_.CheckLease(); !room.ok()) {
      done(std::move(room), {});
      return 0;
    }
  }
  if (quota_->Available(cost)) {
    return Propose(kind, body, std::move(done), Proposer::kAnyone, who);
  }
  no_space_->Raise(cost,
                   [done = std::move(done)]() mutable { done(ApiError(ErrorId::kNoSpace), {}); });
  return 0;
}

void EtcdServer::RaiseNoSpace(absl::AnyInvocable<void()> then) {
  no_space_->Raise(/*cost=*/0, std::move(then));
}

// --- Status --------------------------------------------------------------------------------------

MemberStatus EtcdServer::Status() const {
  const raft::RawNode& node = raft_->node();
  MemberStatus status;
  status.leader = leader();
  status.raft_index = node.committed();
  status.raft_term = node.term();
  status.applied_index = applied_index();
  status.db_size_bytes = state_->backend()->SizeBytes();
  status.db_size_in_use_bytes = state_->backend()->SizeInUseBytes();
  status.db_size_quota_bytes = quota_->limit_bytes();
  status.is_learner = node.IsLearner();
  status.storage_version = membership::StorageVersion(cluster());
  if (!has_leader()) {
    status.errors.emplace_back(base::ApiErrorText(ErrorId::kNoLeader));
  }
  for (const apply::Alarm& alarm : alarms().List(apply::kAlarmNone)) {
    status.errors.push_back(apply::AlarmText(alarm));
  }
  return status;
}

void EtcdServer::WhenApplied(uint64_t index, LinearizableReader::Ready done) {
  reader_->WhenApplied(index, options_.timeouts().CatchUp(), std::move(done));
}

}  // namespace etcdd::server
