#include "server/member/leases/lease_expiry.h"

#include <optional>
#include <string>
#include <utility>

#include "proto/rpc.pb.h"
#include "server/base/api_error.h"
#include "server/base/check.h"
#include "server/base/coding.h"
#include "server/base/log.h"

namespace etcdd::server {

void LeaseExpiry::OnTick() {
  for (const int64_t id : std::exchange(deferred_, {})) parts_.lessor->HandBack(id);
  RevokeExpired();
  ProposeCheckpoints();
}

void LeaseExpiry::RevokeSoon() {
  if (std::exchange(scheduled_, true)) return;
  parts_.strand->Post(lifetime_.Guard([this] {
    scheduled_ = false;
    RevokeExpired();
  }));
}

// The clock runs only once the entries of earlier terms are applied, as the backlog requires.
void LeaseExpiry::RevokeExpired() {
  if (!parts_.lessor->clock().running()) return;
  for (uint64_t count = 0; failed_.empty() && in_flight_ < kRevocationsInFlightMax; ++count) {
    if (count == kRevocationsPerTurnMax) return RevokeSoon();
    const std::optional<int64_t> id = parts_.lessor->TakeExpired();
    if (!id) return;
    Revoke(*id);
  }
}

void LeaseExpiry::Revoke(int64_t id) {
  if (backlog_->MayReplace(id)) return deferred_.push_back(id);
  const uint64_t weight = 1 + parts_.lessor->SizeOf(id).keys / kKeysPerRevocation;
  in_flight_ += weight;
  std::string body;
  base::AppendVarintField(1, static_cast<uint64_t>(id), &body);
  parts_.member->Propose(
      apply::RequestKind::kLeaseRevoke, body,
      lifetime_.Guard([this, id, weight](const absl::Status& status, const base::Reply&) {
        ETCDD_CHECK(in_flight_ >= weight);
        in_flight_ -= weight;
        OnRevoked(id, status);
      }),
      Proposer::kLeaderOnly, parts_.auth->RootInfo());
}

void LeaseExpiry::OnRevoked(int64_t id, const absl::Status& status) {
  RevokeSoon();
  if (status.ok()) return parts_.metrics->leases_expired.Add();
  if (base::IsApiError(status, base::ErrorId::kLeaseNotFound)) return;
  // AUTH-061. Users and roles may have changed on the way, and root's word with them.
  if (base::IsApiError(status, base::ErrorId::kAuthOldRevision)) return parts_.lessor->HandBack(id);
  failed_.push_back(id);
  if (failed_.size() > 1) return;
  ETCDD_LOG(kWarn, "failed to revoke lease",
            {{"lease-id", base::LogId(static_cast<uint64_t>(id))}, base::LogField(status)});
  ResumeAfterPause();
}

// Revocations that timed out may still be in the log, and repeating them would only add to its
// backlog. An entry without effect shows when all that is applied.
void LeaseExpiry::ResumeAfterPause() {
  ETCDD_CHECK(!failed_.empty());
  auto resume = lifetime_.Guard([this](const absl::Status& status, const base::Reply&) {
    if (!status.ok()) return ResumeAfterPause();
    for (const int64_t id : std::exchange(failed_, {})) parts_.lessor->HandBack(id);
    RevokeSoon();
  });
  auto propose = lifetime_.Guard([this, resume] {
    parts_.member->Propose(apply::RequestKind::kLeaseCheckpoint, "", resume, Proposer::kLeaderOnly);
  });
  parts_.strand->PostAfter(kRevocationPause, std::move(propose));
}

void LeaseExpiry::ProposeCheckpoints() {
  if (!parts_.lessor->clock().running()) return;
  const std::vector<lease::Checkpoint> checkpoints = parts_.lessor->TakeCheckpoints();
  if (checkpoints.empty()) return;
  etcdserverpb::LeaseCheckpointRequest request;
  for (const lease::Checkpoint& checkpoint : checkpoints) {
    if (backlog_->MayReplace(checkpoint.id)) continue;
    auto* out = request.add_checkpoints();
    out->set_id(checkpoint.id);
    out->set_remaining_ttl(checkpoint.remaining_ttl_seconds);
  }
  parts_.member->Propose(
      apply::RequestKind::kLeaseCheckpoint, request.SerializeAsString(),
      [](const absl::Status&, const base::Reply&) {}, Proposer::kLeaderOnly);
}

}  // namespace etcdd::server
