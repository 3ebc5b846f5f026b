#include "server/member/writes.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "server/apply/etcd_log.h"
#include "server/apply/quota.h"

namespace etcdd::server {
namespace {

// Deletions are applied in turn. Each leaves this part of its memory behind for the next one: its
// history, and a memtable that is not written yet.
constexpr uint64_t kPartLeftByDeletion = 2;

ProposalId Refuse(absl::Status status, Done done) {
  done(std::move(status), {});
  return 0;
}

}  // namespace

ProposalId Writes::Put(const apply::PutView& put, std::string_view body, Done done,
                       const auth::AuthInfo& who) {
  absl::Status room = parts_.index_guard->CheckPut(put.key, put.lease, *parts_.store);
  if (!room.ok()) {
    const auto may = [&](const apply::Access& access) { return access.Put(put); };
    return Refuse(DenialOr(std::move(room), who, may), std::move(done));
  }
  const int64_t cost = apply::PutCost(put.key.size(), put.value.size());
  const uint64_t attached = IndexGuard::AttachedBytes(put.key, put.lease);
  return Expect(
      parts_.member->ProposeWithinQuota(apply::RequestKind::kPut, body, cost, std::move(done), who),
      attached);
}

ProposalId Writes::DeleteRange(std::string_view body, Done done, const auth::AuthInfo& who) {
  const auto request = apply::ParseDeleteRange(body);
  if (request && !request->range_end.empty()) {
    absl::Status room;
    if (request->prev_kv) {
      room = parts_.reads->CheckReplyOf({.key = request->key, .range_end = request->range_end});
    }
    if (room.ok() && knows_memory()) {
      room = AdmitDeletion(DeletionOf(request->key, request->range_end, *parts_.store), &done);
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
  if (room.ok()) room = parts_.reads->CheckReplyOf(request);
  if (room.ok()) room = CheckKeptValues(request, body.size());
  if (room.ok() && knows_memory()) room = AdmitDeletion(DeletionOf(request, *parts_.store), &done);
  if (!room.ok()) return Refuse(DenialOr(std::move(room), who, may), std::move(done));
  const uint64_t attached = IndexGuard::AttachedBytes(request);
  return Expect(parts_.member->ProposeWithinQuota(apply::RequestKind::kTxn, body,
                                                  apply::TxnCost(request), std::move(done), who),
                attached);
}

ProposalId Writes::Expect(ProposalId id, uint64_t attached_bytes) {
  if (id != 0 && attached_bytes != 0) parts_.index_guard->Expect(id, attached_bytes);
  return id;
}

absl::Status Writes::AdmitDeletion(const Deletion& deletion, Done* done) {
  const bool few = static_cast<int64_t>(deletion.keys) <= options_.small_deletion_keys;
  if (few && deletion.bytes() <= parts_.memory->apply_bytes_max) return absl::OkStatus();
  const uint64_t usable = UsableBytes(parts_.memory->limit_bytes);
  const uint64_t taken = parts_.process_bytes() + deleting_bytes_;
  absl::Status room = IndexGuard::CheckDeletion(deletion, usable - std::min(usable, taken));
  if (!room.ok()) return room;
  const uint64_t bytes = deletion.bytes() / kPartLeftByDeletion;
  deleting_bytes_ += bytes;
  *done = [this, bytes, then = std::move(*done)](absl::Status status, base::Reply reply) mutable {
    deleting_bytes_ -= bytes;
    then(std::move(status), std::move(reply));
  };
  return absl::OkStatus();
}

// A kept value is written anew, so it takes the same memory as one that the request carries.
absl::Status Writes::CheckKeptValues(const etcdserverpb::TxnRequest& request,
                                     uint64_t body_bytes) const {
  const uint64_t most = parts_.memory->request_bytes_max;
  const uint64_t left = most - std::min(most, body_bytes);
  const uint64_t values = KeptValues(request);
  if (values <= 1 || options_.value_bytes_max <= left / values) return absl::OkStatus();
  const uint64_t kept = KeptValueBytes(request, *parts_.store, left);
  if (kept <= left) return absl::OkStatus();
  return absl::ResourceExhaustedError(absl::StrCat(
      "etcdserver: nothing is changed: with the ", values, " values that it keeps the txn writes ",
      body_bytes + kept, " bytes or more, and this member has memory for ", most,
      "; put fewer keys at a time"));
}

// A refusal for lack of room reveals that keys exist. A user without permission must not see it.
absl::Status Writes::DenialOr(absl::Status otherwise, const auth::AuthInfo& who, MayDo may) const {
  if (!parts_.auth->enabled()) return otherwise;
  absl::Status allowed = may(apply::Access(parts_.auth, parts_.lessor, who));
  return allowed.ok() ? otherwise : allowed;
}

}  // namespace etcdd::server
