#include "server/member/proposals.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "proto/parse.h"
#include "server/apply/auth_requests.h"
#include "server/apply/disputed.h"
#include "server/apply/etcd_log.h"
#include "server/apply/quota.h"
#include "server/apply/request_reader.h"
#include "server/base/api_error.h"
#include "server/base/check.h"
#include "server/base/write_answer.h"
#include "server/member/admission/disk_guard.h"
#include "server/member/admission/no_space_alarm.h"
#include "server/member/cluster/versions.h"
#include "server/member/etcd_server_limits.h"
#include "server/member/memory_accounting.h"
#include "server/member/state/apply_loop.h"
#include "server/upkeep/compaction_runner.h"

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

bool AddsAuthRecord(RequestKind kind) {
  using enum apply::AuthRequestKind;
  return kind == ToRequestKind(kUserAdd) || kind == ToRequestKind(kUserGrantRole) ||
         kind == ToRequestKind(kRoleAdd) || kind == ToRequestKind(kRoleGrantPermission);
}

void FailWaiter(RequestWaiter::Waiter& waiter, const absl::Status& cause) {
  waiter.done(base::AnswerForWrite(waiter.state, cause), {});
}

}  // namespace

ProposalId Proposals::Propose(RequestKind kind, std::string_view body, Done done, Proposer proposer,
                              const auth::AuthInfo& who) {
  const auto refuse = [&done](ErrorId error) {
    done(ApiError(error), {});
    return ProposalId{0};
  };
  if (own_.stopped) return refuse(ErrorId::kStopped);
  const raft::RawNode& node = own_.raft->node();
  // Memory limits the writes that wait here. If they counted, one client of this member could get
  // its other clients refused.
  const bool behind =
      node.committed() > member_.applied_index() + kUnappliedEntriesMax + waiter_.size();
  const uint64_t shares = kWaitingProposalShares + (body.size() <= kSmallProposalBytesMax ? 1 : 0);
  if ((behind && !own_.apply->suspended()) ||
      waiter_.waiting_bytes() > shares * own_.budget.requests_bytes_max) {
    return refuse(ErrorId::kTooManyRequests);
  }
  const size_t sent_bytes = body.size();
  const absl::StatusOr<apply::LogBody> for_log = apply::BodyForLog(kind, body);
  absl::Status agreed = for_log.status();
  if (agreed.ok() && for_log->rewritten) body = *for_log->rewritten;
  if (agreed.ok() && for_log->depth > proto::kLibraryDepthMax &&
      own_.versions->MayBeBesideFirstRelease()) {
    agreed = absl::FailedPreconditionError(
        "etcdserver: a member that is away or runs etcdd 6f185a9 may skip a transaction of more "
        "than 50 levels: start and upgrade all members first");
  }
  // After a restart a member of etcd that is away has not told its version.
  const auto may_be_beside_etcd = [this] {
    return own_.versions->beside_etcd() ||
           ((member_.cluster().met_etcd() || own_.options.joined_release.has_value()) &&
            !own_.versions->OthersSupport(1));
  };
  if (agreed.ok() && may_be_beside_etcd()) {
    agreed = apply::CheckUndisputed(kind, body, who, member_.auth());
  }
  if (agreed.ok() && own_.versions->beside_other_rules()) {
    agreed =
        apply::CheckAlikeInAllReleases(kind, body, {&member_.auth(), &own_.state->lessor(), who});
  }
  if (agreed.ok() && AddsAuthRecord(kind)) agreed = own_.memory->index_guard().CheckAuthRecord();
  if (!agreed.ok()) {
    done(std::move(agreed), {});
    return 0;
  }
  const uint64_t id = ids_.Next();
  const bool is_expiry = proposer == Proposer::kLeaderOnly && kind == RequestKind::kLeaseRevoke;
  const apply::RequestHeader header{id, who.username,
                                    apply::RevisionForLog(kind, who, member_.auth()),
                                    proposer == Proposer::kMemberItself || is_expiry};
  auto encoded = apply::EncodeForLog(own_.versions->level(), header, kind, body);
  if (!encoded.ok()) {
    done(encoded.status(), {});
    return 0;
  }
  base::Bytes data = *std::move(encoded);
  if (std::max(data.size(), sent_bytes) >
      std::min(own_.options.request_bytes_max, own_.budget.request_bytes_max)) {
    return refuse(ErrorId::kRequestTooLarge);  // KV-083
  }
  waiter_.Register(id, own_.host.clock->Monotonic(), own_.request_timeout, data.size(),
                   TimedKind(kind), std::move(done));
  if (own_.host.progress != nullptr) own_.host.progress->OnProposed(id);
  if (on_proposed_ != nullptr) on_proposed_(who, id);
  if (proposer == Proposer::kLeaderOnly) {
    own_.raft->ProposeAsLeader(id, std::move(data));
  } else if (proposer == Proposer::kAnyone && IsDataWrite(kind)) {
    own_.raft->Propose(id, std::move(data), consensus::WriterId{who.client, who.connection});
  } else {
    own_.raft->Propose(id, std::move(data), std::nullopt);
  }
  return id;
}

ProposalId Proposals::ProposeWithinQuota(RequestKind kind, std::string_view body, int64_t cost,
                                         Done done, const auth::AuthInfo& who) {
  if (kind == RequestKind::kLeaseGrant) {
    if (absl::Status room = own_.memory->index_guard().CheckLease(); !room.ok()) {
      done(std::move(room), {});
      return 0;
    }
  }
  if (cost > 0 && own_.disk_guard->is_full()) {
    own_.disk_guard->Refuse(
        [done = std::move(done)](absl::Status status) mutable { done(std::move(status), {}); });
  } else if (!own_.quota->Available(cost)) {
    own_.no_space->Raise(
        cost, [done = std::move(done)]() mutable { done(ApiError(ErrorId::kNoSpace), {}); });
  } else if (cost > 0 && own_.no_space->IsRaisedByPeer()) {
    // Apply would refuse it too, but its entry would take space on a disk that may be full.
    member_.LinearizableRead([this, kind, body = std::string(body), who,
                              done = std::move(done)](const absl::Status& read) mutable {
      if (!read.ok()) return done(read, {});
      if (own_.no_space->IsRaisedByPeer() && !member_.alarms().Active(apply::kAlarmCorrupt)) {
        return done(ApiError(ErrorId::kNoSpace), {});
      }
      Propose(kind, body, std::move(done), Proposer::kAnyone, who);
    });
  } else {
    return Propose(kind, body, std::move(done), Proposer::kAnyone, who);
  }
  return 0;
}

void Proposals::ProposeMemberChange(raft::ConfChangeType type, uint64_t id, std::string context,
                                    Done done) {
  if (own_.stopped) return done(ApiError(ErrorId::kStopped), {});
  raft::ConfChange change;
  change.id = ids_.Next();
  change.type = type;
  change.node_id = id;
  change.context = base::Bytes::Copy(context);
  if (type == raft::ConfChangeType::kRemoveNode && id == own_.identity.member_id) {
    own_removal_ = change.id;
  }
  waiter_.Register(change.id, own_.host.clock->Monotonic(), own_.request_timeout, context.size(),
                   kNotTimed, std::move(done));
  own_.raft->ProposeConfChange(change);
}

void Proposals::Withdraw(ProposalId id) {
  std::optional<RequestWaiter::Waiter> waiter = waiter_.Take(id);
  if (waiter) FailWaiter(*waiter, absl::CancelledError("context canceled"));
  const auto late = late_replies_.find(id);
  if (late != late_replies_.end()) *late->second.cancelled = true;
}

void Proposals::OnLost(uint64_t proposal_id, consensus::ProposalQueue::Loss loss) {
  if (loss == consensus::ProposalQueue::Loss::kUnwanted) return Withdraw(proposal_id);
  std::optional<RequestWaiter::Waiter> waiter = waiter_.Take(proposal_id);
  if (!waiter) return;
  const bool unknown = loss == consensus::ProposalQueue::Loss::kUnknown;
  if (unknown) own_.metrics->proposals_failed.Add();  // the others are no client's
  FailWaiter(*waiter, ApiError(unknown ? ErrorId::kTimeoutDueToLeaderFail : ErrorId::kNotLeader));
}

void Proposals::Finish(uint64_t id, apply::ApplyResult result, absl::Duration now) {
  std::optional<RequestWaiter::Waiter> waiter = waiter_.Take(id);
  if (!waiter) return;
  if (waiter->kind != kNotTimed) {
    own_.metrics->request_seconds(static_cast<TimedRequest>(waiter->kind), result.status.ok())
        .Observe(absl::ToDoubleSeconds(now - waiter->started));
  }
  Done& done = waiter->done;
  if (result.is_swept) {
    // Only the reply waits. A request that is still awaited would count as lost in a new term.
    done = [this, send = std::move(done)](absl::Status status, base::Reply reply) mutable {
      own_.apply->WhenStored([send = std::move(send), status = std::move(status),
                              reply = std::move(reply)](const absl::Status& /*stored*/) mutable {
        send(std::move(status), std::move(reply));
      });
    };
  }
  if (result.raise_no_space) {
    own_.no_space->Raise(/*cost=*/0,
                         [done = std::move(done), status = std::move(result.status)]() mutable {
                           done(std::move(status), {});
                         });
  } else if (result.read_reply) {
    ReadLateReply(id, waiter->owner, std::move(result.read_reply), std::move(done));
  } else if (result.wait_for_compaction > 0) {
    const int64_t revision = result.wait_for_compaction;
    own_.compactions->WhenFinished(revision,
                                   [done = std::move(done), result = std::move(result)]() mutable {
                                     done(std::move(result.status), std::move(result.reply));
                                   });
  } else {
    done(std::move(result.status), std::move(result.reply));
  }
}

void Proposals::ReadLateReply(ProposalId id, base::MemoryOwner* owner, Reads::Attempt attempt,
                              Done done) {
  const auto cancelled = std::make_shared<std::atomic<bool>>(false);
  late_replies_[id] = {std::move(done), cancelled};
  auto finish = [this, id, cancelled](absl::Status status, base::Reply reply) {
    auto late = late_replies_.extract(id);
    if (late.empty()) return;                     // a stop has answered it
    if (!own_.stopped) own_.compactions->Kick();  // the reader holds them up no longer
    if (absl::IsResourceExhausted(status)) {
      status = base::RequestError(absl::StatusCode::kResourceExhausted,
                                  "etcdserver: the request was applied, but its reply is too large "
                                  "for this member's memory");
    } else if (base::IsApiError(status, base::ErrorId::kCompacted)) {
      // An image has replaced the store. A timeout tells the client to check what happened.
      status = base::ApiError(base::ErrorId::kTimeout);
    } else if (!status.ok() && !absl::IsCancelled(status) && !base::IsRequestError(status)) {
      member_.Fail(status);
    }
    late.mapped().done(base::AnswerForWrite(base::WriteState::kSent, status), std::move(reply));
  };
  own_.reads->ReadLateReply(std::move(attempt), {cancelled.get(), owner},
                            lifetime_.Guard(std::move(finish)));
}

bool Proposals::AnswerOwnRemoval() {
  std::optional<RequestWaiter::Waiter> removal = waiter_.Take(own_removal_);
  if (removal) removal->done(absl::OkStatus(), {});
  return own_removal_ != 0;
}

void Proposals::FailExpired(absl::Duration deadline) {
  for (auto& expired : waiter_.TakeExpired(deadline)) {
    own_.metrics->proposals_failed.Add();
    FailWaiter(expired, own_.leadership->TimeoutStatus(expired.started));
  }
}

void Proposals::FailLateReplies(const absl::Status& status) {
  const absl::Status answer = base::AnswerForWrite(base::WriteState::kSent, status);
  for (auto& [id, late] : std::exchange(late_replies_, {})) late.done(answer, {});
}

void Proposals::FailAll(const absl::Status& status) {
  for (RequestWaiter::Waiter& waiter : waiter_.TakeAll()) FailWaiter(waiter, status);
}

}  // namespace etcdd::server
