#include "server/member/proposals.h"

#include <optional>
#include <utility>

#include "server/apply/auth_requests.h"
#include "server/base/api_error.h"
#include "server/base/check.h"
#include "server/base/write_answer.h"
#include "server/member/admission/admission_queue.h"
#include "server/member/admission/no_space_alarm.h"
#include "server/member/etcd_server_limits.h"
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

void FailWaiter(RequestWaiter::Waiter& waiter, const absl::Status& cause) {
  waiter.done(base::AnswerForWrite(waiter.state, cause), {});
}

}  // namespace

void Proposals::Add(ProposalId id, RequestKind kind, size_t bytes, const auth::AuthInfo& who,
                    Done done) {
  waiter_.Register(id, member_.clock().Monotonic(), timeout_, bytes, TimedKind(kind),
                   std::move(done));
  if (parts_.progress != nullptr) parts_.progress->OnProposed(id);
  if (on_proposed_ != nullptr) on_proposed_(who, id);
}

void Proposals::AddMemberChange(const raft::ConfChange& change, Done done) {
  if (change.type == raft::ConfChangeType::kRemoveNode &&
      change.node_id == member_.identity().member_id) {
    own_removal_ = change.id;
  }
  waiter_.Register(change.id, member_.clock().Monotonic(), timeout_, change.context.size(),
                   kNotTimed, std::move(done));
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
  if (unknown) member_.metrics().proposals_failed.Add();  // the others are no client's
  FailWaiter(*waiter, ApiError(unknown ? ErrorId::kTimeoutDueToLeaderFail : ErrorId::kNotLeader));
}

void Proposals::Finish(uint64_t id, apply::ApplyResult result, absl::Duration now) {
  std::optional<RequestWaiter::Waiter> waiter = waiter_.Take(id);
  if (!waiter) return;
  if (waiter->kind != kNotTimed) {
    member_.metrics()
        .request_seconds(static_cast<TimedRequest>(waiter->kind), result.status.ok())
        .Observe(absl::ToDoubleSeconds(now - waiter->started));
  }
  Done& done = waiter->done;
  if (result.is_swept) {
    // Only the reply waits. A request that is still awaited would count as lost in a new term.
    done = [this, send = std::move(done)](absl::Status status, base::Reply reply) mutable {
      parts_.apply->WhenStored([send = std::move(send), status = std::move(status),
                                reply = std::move(reply)](const absl::Status& /*stored*/) mutable {
        send(std::move(status), std::move(reply));
      });
    };
  }
  if (result.raise_no_space) {
    parts_.no_space->Raise(/*cost=*/0,
                           [done = std::move(done), status = std::move(result.status)]() mutable {
                             done(std::move(status), {});
                           });
  } else if (result.read_reply) {
    ReadLateReply(id, waiter->owner, std::move(result.read_reply), std::move(done));
  } else if (result.wait_for_compaction > 0) {
    const int64_t revision = result.wait_for_compaction;
    (*parts_.compactions)
        ->WhenFinished(revision, [done = std::move(done), result = std::move(result)]() mutable {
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
    if (late.empty()) return;                               // a stop has answered it
    if (!member_.stopped()) (*parts_.compactions)->Kick();  // the reader holds them up no longer
    if (status == MemoryTimeoutError()) {
      status = base::RequestError(absl::StatusCode::kResourceExhausted,
                                  "etcdserver: the request was applied, but there was no memory "
                                  "for its reply within the request timeout");
    } else if (absl::IsResourceExhausted(status)) {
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
  parts_.reads->ReadLateReply(std::move(attempt), {cancelled.get(), owner},
                              lifetime_.Guard(std::move(finish)));
}

bool Proposals::AnswerOwnRemoval() {
  std::optional<RequestWaiter::Waiter> removal = waiter_.Take(own_removal_);
  if (removal) removal->done(absl::OkStatus(), {});
  return own_removal_ != 0;
}

void Proposals::FailExpired(absl::Duration deadline) {
  for (auto& expired : waiter_.TakeExpired(deadline)) {
    member_.metrics().proposals_failed.Add();
    FailWaiter(expired, parts_.leadership->TimeoutStatus(expired.started));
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
