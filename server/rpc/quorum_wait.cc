#include "server/rpc/quorum_wait.h"

#include <utility>

#include "server/base/api_error.h"

namespace etcdd::rpc {

void QuorumWait::SetReady(bool ready) {
  ready_ = ready;
  // Not from here: the member becomes ready in the middle of an apply.
  server_->strand().Post(lifetime_.Guard([this] { Review(); }));
}

bool QuorumWait::Has(Need need) const {
  if (need == Need::kAuditRoom) return auditor_ == nullptr || auditor_->HasRoom();
  if (need == Need::kMajority) return !server_->leadership().IsCutOff();
  if (ready_ || need == Need::kReady) return ready_;
  // A member that joins has an empty log.
  return HasAppliedOwnLog() && server_->cluster().member(server_->identity().member_id) != nullptr;
}

bool QuorumWait::HasAppliedOwnLog() const {
  // Entries that are still to be applied may take a caller's permissions away.
  return !server_->has_leader() && server_->applied_index() >= server_->committed_index();
}

void QuorumWait::Await(Need need, Done done) {
  const absl::Duration now = server_->clock().Monotonic();
  AnswerOrKeep({need, now + server_->options().RequestTimeout(), std::move(done)});
}

std::optional<absl::Status> QuorumWait::Verdict(const Waiter& waiter) const {
  using base::ErrorId;
  if (server_->stopped()) return base::ApiError(ErrorId::kStopped);
  if (Has(waiter.need)) return absl::OkStatus();
  if (waiter.need == Need::kAuditRoom) {
    if (server_->clock().Monotonic() < waiter.deadline) return std::nullopt;
    return absl::UnavailableError(
        "etcdserver: the audit log cannot be written, so the request was not carried out; look at "
        "the disk of --audit-log-path");
  }
  if (waiter.need != Need::kOwnLog && server_->leadership().LacksMajority()) {
    return base::ApiError(ErrorId::kNoLeader);
  }
  if (server_->clock().Monotonic() < waiter.deadline) return std::nullopt;
  return base::ApiError(server_->has_leader() ? ErrorId::kTimeout : ErrorId::kNoLeader);
}

void QuorumWait::AnswerOrKeep(Waiter waiter) {
  if (std::optional<absl::Status> verdict = Verdict(waiter)) {
    return waiter.done(*std::move(verdict));
  }
  waiters_.push_back(std::move(waiter));
  if (std::exchange(review_due_, true)) return;
  server_->strand().PostAfter(server_->options().tick_interval, lifetime_.Guard([this] {
    review_due_ = false;
    Review();
  }));
}

void QuorumWait::Review() {
  for (Waiter& waiter : std::exchange(waiters_, {})) AnswerOrKeep(std::move(waiter));
}

}  // namespace etcdd::rpc
