#include "server/member/writes.h"

#include <algorithm>

#include "server/apply/etcd_log.h"
#include "server/apply/quota.h"
#include "server/apply/txn.h"

namespace etcdd::server {
namespace {

ProposalId Refuse(absl::Status status, Done done) {
  done(std::move(status), {});
  return 0;
}

}  // namespace

ProposalId Writes::Put(const apply::PutView& put, std::string_view body, Done done,
                       const auth::AuthInfo& who) {
  if (absl::Status room = parts_.index_guard->CheckPut(put.key, *parts_.store); !room.ok()) {
    const auto may = [&](const apply::Access& access) { return access.Put(put); };
    return Refuse(DenialOr(std::move(room), who, may), std::move(done));
  }
  const int64_t cost = apply::PutCost(put.key.size(), put.value.size());
  return parts_.member->ProposeWithinQuota(apply::RequestKind::kPut, body, cost, std::move(done),
                                           who);
}

ProposalId Writes::DeleteRange(std::string_view body, Done done, const auth::AuthInfo& who) {
  const auto request = apply::ParseDeleteRange(body);
  if (request && !request->range_end.empty()) {
    const auto keys = apply::KeysIn(request->key, request->range_end, parts_.store->NewReadTxn());
    absl::Status room = CheckDeletion(keys.value_or(0));
    if (room.ok() && request->prev_kv) {
      room = parts_.reads->CheckReplyOf({.key = request->key, .range_end = request->range_end});
    }
    const auto may = [&](const apply::Access& access) { return access.DeleteRange(*request); };
    if (!room.ok()) return Refuse(DenialOr(std::move(room), who, may), std::move(done));
  }
  return parts_.member->Propose(apply::RequestKind::kDeleteRange, body, std::move(done),
                                Proposer::kAnyone, who);
}

ProposalId Writes::Txn(const etcdserverpb::TxnRequest& request, std::string_view body, Done done,
                       const auth::AuthInfo& who) {
  const auto may = [&](const apply::Access& access) { return access.Txn(request); };
  const membership::Version level = parts_.versions->level();
  absl::Status allowed = apply::CheckTxnForLog(level, request);
  // The other members would carry it out without a check of its ranges.
  if (allowed.ok() && level <= membership::kEtcd36) allowed = DenialOr(absl::OkStatus(), who, may);
  if (!allowed.ok()) return Refuse(std::move(allowed), std::move(done));

  absl::Status room = parts_.index_guard->CheckTxn(request, *parts_.store);
  if (room.ok()) {
    room = CheckDeletion(apply::KeysDeletedAtMost(request, parts_.store->NewReadTxn()));
  }
  if (room.ok()) room = parts_.reads->CheckReplyOf(request);
  if (!room.ok()) return Refuse(DenialOr(std::move(room), who, may), std::move(done));
  return parts_.member->ProposeWithinQuota(apply::RequestKind::kTxn, body, apply::TxnCost(request),
                                           std::move(done), who);
}

absl::Status Writes::CheckDeletion(int64_t keys) const {
  const uint64_t limit = parts_.memory->limit_bytes;
  if (keys <= small_deletion_keys_ || limit == 0 || !parts_.process_bytes) return absl::OkStatus();
  const uint64_t usable = UsableBytes(limit);
  return IndexGuard::CheckDeletion(keys, usable - std::min(usable, parts_.process_bytes()));
}

// A refusal for lack of room reveals that keys exist. A user without permission must not see it.
absl::Status Writes::DenialOr(absl::Status otherwise, const auth::AuthInfo& who, MayDo may) const {
  if (!parts_.auth->enabled()) return otherwise;
  absl::Status allowed = may(apply::Access(parts_.auth, parts_.lessor, who));
  return allowed.ok() ? otherwise : allowed;
}

}  // namespace etcdd::server
