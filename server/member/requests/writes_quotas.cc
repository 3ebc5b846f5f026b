// The look at the quotas of prefixes before a write is proposed. It keeps a client that goes on
// against its limit out of the log. Apply decides whatever passes here.
//
// This member may lag, and in its state a change may seem to grow that does not. So it refuses only
// what it still finds too much after it has caught up, as for a linearizable read.

#include <string>
#include <utility>

#include "mvcc/store/read_budget.h"
#include "proto/rpc.pb.h"
#include "server/apply/net_change.h"
#include "server/apply/read_costs.h"
#include "server/member/requests/writes.h"

namespace etcdd::server {
namespace {

// Compares over more keys are left to apply.
constexpr int64_t kComparedKeysForQuotaMax = 256;

}  // namespace

ProposalId Writes::Put(const apply::PutView& put, std::string_view body, Done done,
                       const auth::AuthInfo& who, const WriteCall& call) {
  if (JudgeByQuotas(put, nullptr).ok()) return ProposePut(put, body, std::move(done), who, call);
  parts_.member->LinearizableRead([this, body = std::string(body), who, call,
                                   done = std::move(done)](absl::Status status) mutable {
    if (!status.ok()) return done(std::move(status), {});
    if (call.HasEnded()) return done(absl::CancelledError("context canceled"), {});
    const apply::PutView held = apply::ParsePut(body).value_or(apply::PutView());
    status = DenialOr(absl::OkStatus(), who, held);
    if (status.ok()) status = JudgeByQuotas(held, &who);
    if (!status.ok()) return done(std::move(status), {});
    ProposePut(held, body, std::move(done), who, call);
  });
  return 0;
}

ProposalId Writes::Txn(const etcdserverpb::TxnRequest& request, std::string_view body, Done done,
                       const auth::AuthInfo& who, const WriteCall& call) {
  if (JudgeByQuotas(request, nullptr).ok()) {
    return CheckReply({request, apply::RequestKind::kTxn, body, who, call}, std::move(done));
  }
  parts_.member->LinearizableRead([this, held = request, body = std::string(body), who, call,
                                   done = std::move(done)](absl::Status status) mutable {
    if (!status.ok()) return done(std::move(status), {});
    status = DenialOr(absl::OkStatus(), who, held);
    if (status.ok()) status = JudgeByQuotas(held, &who);
    if (!status.ok()) return done(std::move(status), {});
    CheckReply({held, apply::RequestKind::kTxn, body, who, call}, std::move(done));
  });
  return 0;
}

bool Writes::CanJudgeByQuotas() const {
  return parts_.quotas != nullptr && !parts_.quotas->empty() && !parts_.store->batch_open() &&
         parts_.store->knows_sizes();
}

absl::Status Writes::JudgeByQuotas(const apply::PutView& put, const auth::AuthInfo* caller) const {
  if (!CanJudgeByQuotas() || !parts_.quotas->Limits(put.key)) return absl::OkStatus();
  return parts_.quotas->Check(apply::NetChange(*parts_.store, put), caller);
}

absl::Status Writes::JudgeByQuotas(const etcdserverpb::TxnRequest& request,
                                   const auth::AuthInfo* caller) const {
  const auto is_limited = [this](std::string_view key) { return parts_.quotas->Limits(key); };
  if (!CanJudgeByQuotas() || !apply::PutsAny(request, is_limited)) return absl::OkStatus();
  const mvcc::ReadTxn txn = parts_.store->NewReadTxn();
  if (apply::HasLongCompare(request, kComparedKeysForQuotaMax, txn)) return absl::OkStatus();
  mvcc::ReadBudget budget = mvcc::ReadBudget::OfOneTurn();
  const absl::StatusOr<apply::TxnPath> path = apply::DecidePath(request, txn.Within(&budget));
  if (!path.ok() || budget.lack() != mvcc::ReadBudget::Lack::kNothing) return absl::OkStatus();
  return parts_.quotas->Check(apply::NetChange(*parts_.store, request, *path), caller);
}

}  // namespace etcdd::server
