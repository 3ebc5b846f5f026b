#include "server/member/requests/writes.h"

#include <algorithm>
#include <functional>
#include <optional>
#include <string>

#include "absl/strings/str_cat.h"
#include "proto/rpc.pb.h"
#include "server/apply/etcd_log.h"
#include "server/apply/quota.h"
#include "server/apply/read_costs.h"
#include "server/apply/txn_ops.h"
#include "server/base/api_error.h"
#include "server/base/threads/loop_arena.h"

namespace etcdd::server {
namespace {

// Deletions are applied in turn. Each leaves this part of its memory behind for the next one: its
// history, and a memtable that is not written yet.
constexpr uint64_t kPartLeftByDeletion = 2;
// How long a deletion waits for values to be evicted.
constexpr absl::Duration kEvictionLookInterval = absl::Milliseconds(20);
constexpr int kEvictionLooksMax = 100;
constexpr uint64_t kAlwaysFits = UINT64_MAX;

ProposalId Refuse(absl::Status status, Done done) {
  done(std::move(status), {});
  return 0;
}

absl::Status ReplyTooLong(uint64_t bytes_max) {
  return absl::ResourceExhaustedError(
      absl::StrCat("etcdserver: nothing is changed: the reply would take more than the ", bytes_max,
                   " bytes that this member has memory for; ask for fewer keys at a time"));
}

}  // namespace

// A change that waits, with copies of what its caller had lent.
struct Writes::HeldChange {
  HeldChange(const Change& change, Done then)
      : is_wide(change.wide != nullptr),
        txn(is_wide ? change.wide : std::make_shared<etcdserverpb::TxnRequest>(change.txn)),
        kind(change.kind),
        body(change.body),
        who(change.who),
        call(change.call),
        reply_bytes_max(change.reply_bytes_max),
        done(std::move(then)) {}
  Change change() const {
    return {*txn, kind, body, who, call, is_wide ? txn : nullptr, reply_bytes_max};
  }

  const bool is_wide;
  const std::shared_ptr<const etcdserverpb::TxnRequest> txn;
  const apply::RequestKind kind;
  const std::string body;
  const auth::AuthInfo who;
  const WriteCall call;
  const uint64_t reply_bytes_max;
  Done done;
  etcdserverpb::TxnRequest reads;
  ProposalId id = 0;
};

ProposalId Writes::ProposePut(const apply::PutView& put, std::string_view body, Done done,
                              const auth::AuthInfo& who, const WriteCall& call) {
  const auto added = parts_.index_guard->CheckPut(put.key, put.lease, *parts_.store);
  if (!added.ok()) return Refuse(DenialOr(added.status(), who, put), std::move(done));
  const int64_t cost = apply::PutCost(put.key.size(), put.value.size());
  return Expect(
      parts_.member->ProposeWithinQuota(apply::RequestKind::kPut, body, cost, std::move(done), who),
      call.owner, *added);
}

ProposalId Writes::DeleteRange(std::string_view body, Done done, const auth::AuthInfo& who,
                               const WriteCall& call) {
  const auto request = apply::ParseDeleteRange(body);
  if (!request || request->range_end.empty()) {
    return Expect(parts_.member->Propose(apply::RequestKind::kDeleteRange, body, std::move(done),
                                         Proposer::kAnyone, who),
                  call.owner);
  }
  etcdserverpb::TxnRequest txn;
  auto* const range = txn.add_success()->mutable_request_delete_range();
  range->set_key(request->key.data(), request->key.size());
  range->set_range_end(request->range_end.data(), request->range_end.size());
  range->set_prev_kv(request->prev_kv);
  return CheckReply({txn, apply::RequestKind::kDeleteRange, body, who, call}, std::move(done));
}

ProposalId Writes::WideTxn(std::shared_ptr<const etcdserverpb::TxnRequest> request,
                           std::string_view body, uint64_t reply_bytes_max, Done done,
                           const auth::AuthInfo& who, const WriteCall& call) {
  return CheckReply({*request, apply::RequestKind::kTxn, body, who, call, request, reply_bytes_max},
                    std::move(done));
}

template <typename Measure, typename Then>
ProposalId Writes::AfterMeasuring(const Change& change, bool is_long, Done done, Measure measure,
                                  Then then) {
  if (!is_long) return then(change, measure(change.txn), std::move(done));
  auto held = std::make_unique<HeldChange>(change, std::move(done));
  auto work = [measure, txn = held->txn.get()] {
    const base::InLoopArena arena;
    return measure(*txn);
  };
  base::Offload(parts_.reader, std::move(work), parts_.strand,
                [then, alive = lifetime_.token(), held = std::move(held)](auto measured) {
                  if (!alive) return held->done(base::ApiError(base::ErrorId::kStopped), {});
                  then(held->change(), std::move(measured), std::move(held->done));
                });
  return 0;
}

uint64_t Writes::ReplyBytesMax(const Change& change) const {
  return std::min(parts_.reads->reply_bytes_max(), change.reply_bytes_max);
}

// An error after the change would read as if nothing had happened. The index does not know the
// lengths of values on disk, so a reply that might not fit is read once on trial.
ProposalId Writes::CheckReply(const Change& change, Done done) {
  using Trial = absl::StatusOr<std::optional<etcdserverpb::TxnRequest>>;
  const auto reads = [](const etcdserverpb::RequestOp& op) {
    return op.has_request_range() || op.request_put().prev_kv() ||
           op.request_delete_range().prev_kv();
  };
  const bool is_long = change.wide != nullptr && apply::AnyOp(change.txn, reads);
  const auto measure = [bytes = apply::ReplyBytes::AtMost(*parts_.store, options_.value_bytes_max),
                        bytes_max = ReplyBytesMax(change), is_long](const auto& txn) -> Trial {
    if (is_long && OwnPairBytes(txn, bytes_max) > bytes_max) return ReplyTooLong(bytes_max);
    if (bytes.Of(txn) <= bytes_max) return std::nullopt;
    return ReadsOf(txn);
  };
  const auto decide = [this](const Change& same, Trial trial, Done then) {
    if (!trial.ok()) return Refuse(DenialOr(trial.status(), same.who, same.txn), std::move(then));
    return trial->has_value() ? TryReply(same, **std::move(trial), std::move(then))
                              : SizeDeletion(same, std::move(then));
  };
  return AfterMeasuring(change, is_long, std::move(done), measure, decide);
}

ProposalId Writes::TryReply(const Change& change, etcdserverpb::TxnRequest reads, Done done) {
  absl::Status allowed = DenialOr(absl::OkStatus(), change.who, change.txn);
  if (!allowed.ok()) return Refuse(std::move(allowed), std::move(done));
  const auto held = std::make_shared<HeldChange>(change, std::move(done));
  held->reads = std::move(reads);
  const auto then = [this, alive = lifetime_.token(), held](const absl::Status& status,
                                                            const base::Reply&) {
    if (!alive) return held->done(base::ApiError(base::ErrorId::kStopped), {});
    if (status == MemoryTimeoutError()) return held->done(status, {});
    // Other errors are for apply to find, in the state that counts.
    if (!absl::IsResourceExhausted(status)) {
      held->id = SizeDeletion(held->change(), std::move(held->done));
      return;
    }
    absl::Status too_long = ReplyTooLong(ReplyBytesMax(held->change()));
    held->done(DenialOr(std::move(too_long), held->who, *held->txn), {});
  };
  parts_.reads->ReadOnlyTxn({.request = &held->reads,
                             .serializable = true,
                             .owner = held->call.owner,
                             .bytes_max = held->reply_bytes_max},
                            then);
  return held->id;
}

ProposalId Writes::SizeDeletion(const Change& change, Done done) {
  if (!knows_memory()) return Propose(change, {}, std::move(done));
  const mvcc::Store* const store = parts_.store;
  const auto decide = [this, store](const Change& same, const DeletionBounds& bounds, Done then) {
    const auto [least, most] = bounds;
    if (least.bytes() == most.bytes() || most.bytes() <= RoomFor(most, /*after_eviction=*/false)) {
      return AwaitEviction(same, most, std::move(then));
    }
    if (least.bytes() > RoomFor(least, /*after_eviction=*/true)) {
      return Propose(same, least, std::move(then));
    }
    return AfterMeasuring(
        same, /*is_long=*/true, std::move(then),
        [store](const auto& txn) { return MeasureDeletion(txn, *store); },
        std::bind_front(&Writes::AwaitEviction, this));
  };
  const auto deletes_range = [](const etcdserverpb::RequestOp& op) {
    return !op.request_delete_range().range_end().empty();
  };
  return AfterMeasuring(
      change, change.wide != nullptr && apply::AnyOp(change.txn, deletes_range), std::move(done),
      [store](const auto& txn) { return GlanceAtDeletion(txn, *store); }, decide);
}

ProposalId Writes::AwaitEviction(const Change& change, const Deletion& deletion, Done done) {
  if (deletion.bytes() <= RoomFor(deletion, /*after_eviction=*/false) ||
      deletion.bytes() > RoomFor(deletion, /*after_eviction=*/true)) {
    return Propose(change, deletion, std::move(done));
  }
  ProposeWhenEvicted(std::make_unique<HeldChange>(change, std::move(done)), deletion,
                     kEvictionLooksMax);
  return 0;
}

void Writes::ProposeWhenEvicted(std::unique_ptr<HeldChange> held, const Deletion& deletion,
                                int looks) {
  const auto bytes = static_cast<int64_t>(deletion.bytes());
  parts_.deletions->Add(bytes);  // values are evicted for it
  auto look = [=, this, alive = lifetime_.token(), held = std::move(held)]() mutable {
    if (!alive) return held->done(base::ApiError(base::ErrorId::kStopped), {});
    parts_.deletions->Add(-bytes);
    if (looks > 0 && deletion.bytes() > RoomFor(deletion, /*after_eviction=*/false)) {
      return ProposeWhenEvicted(std::move(held), deletion, looks - 1);
    }
    Propose(held->change(), deletion, std::move(held->done));
  };
  parts_.strand->PostAfter(kEvictionLookInterval, std::move(look));
}

ProposalId Writes::Propose(const Change& change, const Deletion& deletion, Done done) {
  if (change.call.HasEnded())
    return Refuse(absl::CancelledError("context canceled"), std::move(done));
  const etcdserverpb::TxnRequest& request = change.txn;
  const auth::AuthInfo& who = change.who;
  if (change.kind == apply::RequestKind::kDeleteRange) {
    absl::Status room = AdmitDeletion(deletion, &done);
    if (!room.ok()) return Refuse(DenialOr(std::move(room), who, request), std::move(done));
    return Expect(
        parts_.member->Propose(change.kind, change.body, std::move(done), Proposer::kAnyone, who),
        change.call.owner);
  }
  const membership::Version level = parts_.versions->level();
  absl::Status allowed = apply::CheckTxnForLog(level, request);
  if (!allowed.ok()) {
    allowed = DenialOr(AlarmOr(std::move(allowed), apply::TxnCost(request) > 0), who, request);
  } else if (level <= membership::kEtcd36) {
    // The other members would carry it out without a check of its ranges.
    allowed = DenialOr(absl::OkStatus(), who, request);
  }
  if (!allowed.ok()) return Refuse(std::move(allowed), std::move(done));

  const auto added = parts_.index_guard->CheckTxn(request, *parts_.store);
  absl::Status room = added.status();
  if (room.ok()) room = CheckKeptValues(request, change.body.size());
  if (room.ok()) room = AdmitDeletion(deletion, &done);
  if (!room.ok()) return Refuse(DenialOr(std::move(room), who, request), std::move(done));
  return Expect(parts_.member->ProposeWithinQuota(change.kind, change.body, apply::TxnCost(request),
                                                  std::move(done), who),
                change.call.owner, *added);
}

ProposalId Writes::Expect(ProposalId id, base::MemoryOwner* owner, uint64_t added_bytes) {
  if (id != 0 && owner != nullptr) parts_.set_owner(id, owner);
  if (id != 0 && added_bytes != 0) parts_.index_guard->Expect(id, added_bytes);
  return id;
}

uint64_t Writes::RoomFor(const Deletion& deletion, bool after_eviction) const {
  const bool few = static_cast<int64_t>(deletion.keys) <= options_.small_deletion_keys;
  if (few && deletion.bytes() <= parts_.memory->apply_bytes_max) return kAlwaysFits;
  // It may take the reserves too: Deletion::bytes allows for them.
  uint64_t room = UsableBytes(parts_.memory->limit_bytes);
  if (after_eviction) room += parts_.store->stats().value_bytes();
  const auto set_aside = static_cast<uint64_t>(parts_.deletions->bytes());
  return room - std::min(room, parts_.process_bytes() + set_aside);
}

absl::Status Writes::AdmitDeletion(const Deletion& deletion, Done* done) {
  const uint64_t free_bytes = RoomFor(deletion, /*after_eviction=*/false);
  if (free_bytes == kAlwaysFits) return absl::OkStatus();
  absl::Status room = IndexGuard::CheckDeletion(deletion, free_bytes);
  if (!room.ok()) return room;
  const auto bytes = static_cast<int64_t>(deletion.bytes() / kPartLeftByDeletion);
  // No account of its own: raft may hold a reply back until after this object is gone.
  parts_.deletions->Add(bytes);
  *done = [this, bytes, then = std::move(*done)](absl::Status status, base::Reply reply) mutable {
    parts_.deletions->Add(-bytes);
    then(std::move(status), std::move(reply));
  };
  return absl::OkStatus();
}

// A kept value is written anew, so it takes the same memory as one that the request carries.
absl::Status Writes::CheckKeptValues(const etcdserverpb::TxnRequest& request,
                                     uint64_t body_bytes) const {
  const uint64_t most = parts_.memory->request_bytes_max;
  const uint64_t left = most - std::min(most, body_bytes);
  const uint64_t values = apply::CostOfWorstPath<uint64_t>(
      request, [](const auto& op) { return uint64_t{op.request_put().ignore_value()}; });
  if (values <= 1 || options_.value_bytes_max <= left / values) return absl::OkStatus();
  const uint64_t kept = KeptValueBytes(request, *parts_.store, left);
  if (kept <= left) return absl::OkStatus();
  return absl::ResourceExhaustedError(absl::StrCat(
      "etcdserver: nothing is changed: with the ", values, " values that it keeps the txn writes ",
      body_bytes + kept, " bytes or more, and this member has memory for ", most,
      "; put fewer keys at a time"));
}

absl::Status Writes::DenialOr(absl::Status otherwise, const auth::AuthInfo& who,
                              const apply::PutView& put) const {
  if (!parts_.auth->enabled()) return otherwise;
  absl::Status allowed = apply::Access(parts_.auth, parts_.lessor, who).Put(put);
  return allowed.ok() ? otherwise : AlarmOr(std::move(allowed), /*puts=*/true);
}

absl::Status Writes::DenialOr(absl::Status otherwise, const auth::AuthInfo& who,
                              const etcdserverpb::TxnRequest& txn) const {
  if (!parts_.auth->enabled()) return otherwise;
  absl::Status allowed = apply::Access(parts_.auth, parts_.lessor, who).Txn(txn);
  return allowed.ok() ? otherwise : AlarmOr(std::move(allowed), apply::TxnCost(txn) > 0);
}

// Apply checks the alarms before the permissions and the keys, as etcd does.
absl::Status Writes::AlarmOr(absl::Status refusal, bool puts) const {
  if (parts_.alarms->Active(apply::kAlarmCorrupt)) return base::ApiError(base::ErrorId::kCorrupt);
  if (puts && parts_.alarms->Active(apply::kAlarmNoSpace)) {
    return base::ApiError(base::ErrorId::kNoSpace);
  }
  return refusal;
}

}  // namespace etcdd::server
