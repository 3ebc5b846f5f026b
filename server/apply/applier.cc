#include "server/apply/applier.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "mvcc/store/read_budget.h"
#include "proto/raft_internal.pb.h"
#include "proto/rpc.pb.h"
#include "server/apply/access.h"
#include "server/apply/auth_requests.h"
#include "server/apply/etcd_log.h"
#include "server/apply/net_change.h"
#include "server/apply/quota_record.h"
#include "server/apply/read_costs.h"
#include "server/apply/request_reader.h"
#include "server/apply/txn.h"
#include "server/apply/txn_ops.h"
#include "server/apply/wide_txn.h"
#include "server/base/api_error.h"
#include "server/base/check.h"
#include "server/base/coding.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/base/threads/arenas.h"
#include "server/base/threads/loop_arena.h"
#include "server/base/threads/pausable_work.h"
#include "server/health/advice.h"
#include "server/metrics/server_metrics.h"

namespace etcdd::apply {
namespace {

using base::ApiError;
using base::ErrorId;

// Keys of a lease that are copied at a time.
constexpr size_t kKeysTogether = 256;

ApplyResult Refuse(absl::Status status) { return {std::move(status), {}}; }

ApplyResult Long() {
  ApplyResult result;
  result.is_long = true;
  return result;
}

// Without the loop's limits, as in a replay, nothing is suspended.
bool IsWide(const InternalRequest& request, const ApplierParts& parts) {
  return request.kind == RequestKind::kTxn && parts.changes_at_once_max && IsWideTxn(request.body);
}

uint64_t ArenaBytes(const ParsedRequest& txn) {
  const google::protobuf::Arena* const arena = txn.message->GetArena();
  return arena == nullptr ? 0 : arena->SpaceAllocated();
}

// As PausableWork::Await, for a step that takes memory for each operation of a wide Txn.
template <typename Step>
bool AwaitWide(base::PausableWork* work, const Step& step) {
  return work->Await([&step] {
    const base::InLoopArena arena;
    step();
  });
}

ApplyResult OutOfSpace() {
  ApplyResult result = Refuse(ApiError(ErrorId::kNoSpace));
  result.raise_no_space = true;
  return result;
}

// The pairs of a put or a deletion with prev_kv.
struct OldPairs {
  base::Reply read;
  std::optional<LatePairs> late;

  void AppendTo(ApplyResult* applied) {
    if (!late) return applied->reply.Append(std::move(read));
    applied->read_reply = [pairs = *std::move(late), reply = std::exchange(applied->reply, {})](
                              mvcc::ReadBudget* budget) mutable -> absl::StatusOr<base::Reply> {
      ETCDD_RETURN_IF_ERROR(pairs.AppendTo(budget, &reply));
      return std::move(reply);
    };
  }
};

void LogRaised(const Alarm& alarm, const Quota& quota) {
  const base::LogField name("alarm", AlarmName(alarm.type));
  const base::LogField from("from", base::LogId(alarm.member_id));
  if (alarm.type != kAlarmNoSpace) {
    ETCDD_LOG(kWarn, "alarm raised", {name, from});
    return;
  }
  ETCDD_LOG(kWarn, "alarm raised",
            {name,
             from,
             {"db-size-bytes", quota.used_bytes()},
             {"quota-size-bytes", quota.limit_bytes()},
             {"remedy", std::string("see ") + server::kPageOnFullDatabase}});
}

}  // namespace

ApplyResult Applier::ApplyRequest(const InternalRequest& request, LogPosition position,
                                  mvcc::Batch& batch) {
  const uint64_t raft_term = position.term;
  const bool of_old_etcd =
      request.kind >= RequestKind::kTxn && release().level <= membership::kEtcd36;
  std::optional<ParsedRequest> read;
  const auto parse = [&] { read = ReadRequest(request.kind, request.body, of_old_etcd); };
  const auto parse_wide = [&] {
    parse();
    if (read && ArenaBytes(*read) > kFreshMemoryTxnBytes) base::ReturnFreedMemory();
  };
  if (!IsWide(request, parts_)) {
    parse();
  } else if (position.work == nullptr) {
    return Long();
  } else if (!AwaitWide(position.work, parse_wide)) {
    return Refuse(ApiError(ErrorId::kStopped));
  }
  if (!read) {
    return {UnreadableEntry(position.index, raft_term, UnreadableRequestText(request.kind)), {}};
  }
  if (HasEmptyKey(request.kind, *read)) return Refuse(ApiError(ErrorId::kEmptyKey));
  // A compaction needs the index's journal whole, and a new quota the usage of its prefix.
  const bool needs_settled_store =
      request.kind == RequestKind::kCompaction || request.kind == RequestKind::kQuotaChange;
  if (needs_settled_store && parts_.store->holds_writes()) return Long();
  switch (request.kind) {
    case RequestKind::kPut:
      return ApplyPut(request, read->put, position);
    case RequestKind::kDeleteRange:
      return ApplyDeleteRange(request, read->delete_range, position);
    case RequestKind::kTxn:
      return ApplyTxn(request, *std::move(read), position);
    case RequestKind::kCompaction:
      return ApplyCompaction(*read, raft_term);
    case RequestKind::kLeaseGrant:
      return ApplyLeaseGrant(request, *read, position, batch);
    case RequestKind::kLeaseRevoke:
      return ApplyLeaseRevoke(request, *read, position, batch);
    case RequestKind::kLeaseCheckpoint:
      return ApplyLeaseCheckpoint(*read, raft_term, batch);
    case RequestKind::kAlarm:
      return ApplyAlarm(*read, request.marked ? AlarmSender::kMember : AlarmSender::kClient,
                        raft_term, batch);
    case RequestKind::kClusterMemberAttrSet:
      return ApplyMemberAttributes(request.body, *read, batch);
    case RequestKind::kClusterVersionSet:
      return ApplyClusterVersion(request.body, *read, batch);
    case RequestKind::kDowngradeInfoSet:
      return ApplyDowngrade(*read, batch);
    case RequestKind::kQuotaChange: {
      ApplyResult applied{ChangeQuota(request, *read, batch), {}};
      if (applied.status.ok()) AppendReplyHeader(raft_term, &applied.reply);
      return applied;
    }
    case RequestKind::kV2:
      return ApplyV2(read->v2, batch);
    case RequestKind::kRange:
    case RequestKind::kNone:
      break;
  }
  if (IsAuthRequest(request.kind)) return ApplyAuth(request, *read, position, batch);
  return {};  // etcd's ranges and its test of a downgrade change nothing
}

// The put itself then finds the value in the store's memory or in a cache, or it finds the error.
std::optional<ApplyResult> Applier::FetchValues(absl::Span<const std::string_view> keys,
                                                base::PausableWork* work) const {
  if (keys.empty() || !parts_.short_range_keys_max) return std::nullopt;
  const auto read = [keys](const mvcc::ReadTxn& txn) {
    for (const std::string_view key : keys) (void)txn.Lookup(key, /*want_value=*/true);
  };
  if (keys.size() <= kNarrowTxnPartsMax) {
    auto budget = mvcc::ReadBudget::OfOneTurn();
    mvcc::WriteTxn txn = parts_.store->NewWriteTxn();  // it sees the entries before it in the batch
    read(txn.Within(&budget));
    txn.End();
    if (budget.lack() == mvcc::ReadBudget::Lack::kNothing) return std::nullopt;
  }
  if (work == nullptr) return Long();
  if (work->Await([&] { read(parts_.store->NewReadTxn()); })) return std::nullopt;
  return Refuse(ApiError(ErrorId::kStopped));
}

bool Applier::IsLongChange(int64_t keys) const {
  return parts_.changes_at_once_max && keys > *parts_.changes_at_once_max;
}

std::optional<ApplyResult> Applier::UnlessSwept(bool can_sweep) const {
  if (can_sweep && parts_.store->holds_writes()) return std::nullopt;
  ApplyResult ended = Long();
  ended.can_sweep = can_sweep;
  return ended;
}

template <typename Check>
absl::Status Applier::MaySender(const InternalRequest& request, const Check& check) const {
  if (parts_.auth == nullptr || !parts_.auth->enabled()) return absl::OkStatus();
  const auth::AuthInfo who{std::string(request.username), request.auth_revision};
  return check(Access(parts_.auth, parts_.lessor, who));
}

ApplyResult Applier::ApplyPut(const InternalRequest& request, const PutView& put,
                              LogPosition position) {
  if (parts_.alarms->Active(kAlarmCorrupt)) return Refuse(ApiError(ErrorId::kCorrupt));
  if (parts_.alarms->Active(kAlarmNoSpace)) return Refuse(ApiError(ErrorId::kNoSpace));
  absl::Status may = MaySender(request, [&](const Access& access) { return access.Put(put); });
  if (may.ok() && HasQuota(put.key)) {
    const auth::AuthInfo who{std::string(request.username), request.auth_revision};
    may = parts_.prefix_quotas->Check({*parts_.store, put}, position.awaited ? &who : nullptr);
  }
  if (!may.ok()) return Refuse(std::move(may));
  if (put.ignore_value) {
    if (auto ended = FetchValues({put.key}, position.work)) return *std::move(ended);
  }
  const bool fits = parts_.quota->Available(PutCost(put.key.size(), put.value.size()));
  mvcc::WriteTxn txn = parts_.store->NewWriteTxn();
  OldPairs old;
  if (put.prev_kv && position.awaited) {
    old.late = PairsOfChange(parts_.short_range_keys_max, position.reply_bytes_max)
                   .ReadOld(put.key, "", kPutPrevKvField, txn, &old.read);
  }
  absl::Status status =
      txn.Put(put.key, put.value, {put.lease, put.ignore_value, put.ignore_lease});
  txn.End();
  if (!status.ok()) return Refuse(std::move(status));
  parts_.metrics->puts.Add();
  parts_.metrics->put_bytes.Add(put.key.size() + put.value.size());
  if (!fits) return OutOfSpace();
  ApplyResult applied;
  AppendReplyHeader(position.term, &applied.reply);
  if (put.prev_kv) old.AppendTo(&applied);
  return applied;
}

ApplyResult Applier::ApplyDeleteRange(const InternalRequest& internal,
                                      const DeleteRangeView& request, LogPosition position) {
  if (parts_.alarms->Active(kAlarmCorrupt)) return Refuse(ApiError(ErrorId::kCorrupt));
  absl::Status may =
      MaySender(internal, [&](const Access& access) { return access.DeleteRange(request); });
  if (!may.ok()) return Refuse(std::move(may));
  mvcc::WriteTxn txn = parts_.store->NewWriteTxn(position.work);
  if (position.work == nullptr &&
      IsLongChange(static_cast<int64_t>(txn.CountNewest(request.key, request.range_end)))) {
    const auto span = mvcc::KeySpan::OfRange(request.key, request.range_end);
    if (auto ended = UnlessSwept(!request.range_end.empty() &&
                                 parts_.store->CanSweepRanges({span}))) {
      txn.End();
      return *std::move(ended);
    }
    txn.SweepRanges();
  }
  OldPairs old;
  if (request.prev_kv && position.awaited) {
    old.late =
        PairsOfChange(parts_.short_range_keys_max, position.reply_bytes_max)
            .ReadOld(request.key, request.range_end, kDeleteRangePrevKvsField, txn, &old.read);
  }
  const int64_t deleted = txn.DeleteRange(request.key, request.range_end);
  txn.End();
  parts_.metrics->deletes.Add();
  ApplyResult applied;
  AppendReplyHeader(position.term, &applied.reply);
  base::AppendVarintField(2, static_cast<uint64_t>(deleted), &applied.reply.text());
  old.AppendTo(&applied);
  return applied;
}

ApplyResult Applier::ApplyTxn(const InternalRequest& internal, ParsedRequest read,
                              LogPosition position) {
  // Stays where it is while its ranges are read later.
  OwnedMessage<etcdserverpb::TxnRequest> parsed(
      static_cast<etcdserverpb::TxnRequest*>(read.message.release()));
  etcdserverpb::TxnRequest& request = *parsed;
  const membership::Release release = this->release();
  const bool is_lenient = membership::IsLenient(release);
  const auto may_do = [&](const Access& access) {
    return is_lenient ? access.Txn(CheckedPart(request)) : access.Txn(request);
  };
  // Up to 3.6 the ranges do not decide whether it is carried out; a client may still not see them.
  bool hides_ranges = false;
  if (release.level <= membership::kEtcd36) {
    hides_ranges = position.awaited && MayWrite(request) && !MaySender(internal, may_do).ok();
    if (hides_ranges || !position.awaited) RemoveRanges(&request);
  }
  if (parts_.alarms->Active(kAlarmCorrupt)) return Refuse(ApiError(ErrorId::kCorrupt));
  const int64_t cost = is_lenient ? OuterTxnCost(request) : TxnCost(request);
  if (cost > 0 && parts_.alarms->Active(kAlarmNoSpace)) return Refuse(ApiError(ErrorId::kNoSpace));
  absl::Status may = MaySender(internal, may_do);
  if (!may.ok()) return Refuse(std::move(may));
  std::vector<std::string_view> kept;
  AnyOp(request, [&kept](const etcdserverpb::RequestOp& op) {
    if (op.request_put().ignore_value()) kept.push_back(op.request_put().key());
    return false;
  });
  if (auto ended = FetchValues(kept, position.work)) return *std::move(ended);
  const bool fits = parts_.quota->Available(cost);
  const bool is_wide = IsWide(internal, parts_);
  std::optional<absl::StatusOr<TxnPath>> path;
  const auto decide = [&] { path = DecidePath(request, parts_.store->NewReadTxn()); };
  if (!is_wide) {
    path = FindPath(request, position.work);
  } else if (!AwaitWide(position.work, decide)) {
    return Refuse(ApiError(ErrorId::kStopped));
  }
  if (!path) return Long();
  if (!path->ok()) return Refuse(path->status());
  PrefixQuotas::NewReserves reserves;
  if (PutsAny(request, [this](std::string_view key) { return HasQuota(key); })) {
    const auth::AuthInfo who{std::string(internal.username), internal.auth_revision};
    std::optional<NetChange> change;
    const auto sum_up = [&] { change.emplace(*parts_.store, request, **path); };
    if (!is_wide) {
      sum_up();
    } else if (!AwaitWide(position.work, sum_up)) {
      return Refuse(ApiError(ErrorId::kStopped));
    }
    absl::Status within =
        parts_.prefix_quotas->Check(*change, position.awaited ? &who : nullptr, &reserves);
    if (!within.ok()) return Refuse(std::move(within));
  }
  if (position.txn_path != nullptr) *position.txn_path = **path;
  mvcc::WriteTxn txn = parts_.store->NewWriteTxn(position.work);
  if (position.work == nullptr && IsLongChange(KeysChanged(request, **path, txn))) {
    std::vector<mvcc::KeySpan> ranges;
    const int64_t others = KeysChanged(request, **path, txn, &ranges);
    if (auto ended = UnlessSwept(!IsLongChange(others) && parts_.store->CanSweepRanges(ranges))) {
      txn.End();
      return *std::move(ended);
    }
    txn.SweepRanges();
  }
  TxnAnswer answer(PairsOfChange(parts_.short_range_keys_max, position.reply_bytes_max));
  TxnCounts counts;
  absl::Status status = RunTxn(request, txn, **std::move(path), *parts_.lessor,
                               position.awaited ? &answer : nullptr, &counts, position.work);
  txn.End();
  if (!status.ok()) return Refuse(std::move(status));
  if (!reserves.empty()) parts_.prefix_quotas->Begin(reserves);
  parts_.metrics->puts.Add(counts.puts);
  parts_.metrics->put_bytes.Add(counts.put_bytes);
  parts_.metrics->deletes.Add(counts.deletes);
  parts_.metrics->ranges.Add(counts.ranges);
  if (counts.puts + counts.deletes + counts.ranges > 1) parts_.metrics->txns.Add();
  if (!fits) return OutOfSpace();
  ApplyResult applied;
  if (!position.awaited) return applied;
  if (hides_ranges) {
    applied.status = base::RequestError(
        absl::StatusCode::kUnknown,
        "etcdserver: the transaction was carried out, but permissions changed meanwhile and its "
        "ranges cannot be shown: read them again");
    return applied;
  }
  AppendReplyHeader(position.term, &applied.reply);
  if (answer.complete()) {
    // It does not wait for a reader: wide Txns would pile up there, each with its parsed request.
    if (is_wide) position.work->Pause();
    answer.AppendTo(&applied.reply);
    if (is_wide) position.work->Pause();  // to free the request takes as long again
    return applied;
  }
  applied.read_reply = [request = std::move(parsed), answer = std::move(answer),
                        reply = std::exchange(applied.reply, {})](
                           mvcc::ReadBudget* budget) mutable -> absl::StatusOr<base::Reply> {
    ETCDD_RETURN_IF_ERROR(answer.Complete(budget));
    answer.AppendTo(&reply);
    request.reset();  // or the loop would free it
    return std::move(reply);
  };
  return applied;
}

std::optional<absl::StatusOr<TxnPath>> Applier::FindPath(const etcdserverpb::TxnRequest& request,
                                                         base::PausableWork* work) const {
  std::optional<absl::StatusOr<TxnPath>> path;
  const std::optional<int64_t>& keys_max = parts_.short_range_keys_max;
  auto budget = mvcc::ReadBudget::OfOneTurn();
  mvcc::WriteTxn txn = parts_.store->NewWriteTxn();  // it sees the entries before it in the batch
  if (!keys_max || !HasLongCompare(request, *keys_max, txn)) {
    path = DecidePath(request, txn.Within(keys_max ? &budget : nullptr));
  }
  txn.End();
  if (path && budget.lack() == mvcc::ReadBudget::Lack::kNothing) return path;
  if (work == nullptr) return std::nullopt;
  if (work->Await([&] { path = DecidePath(request, parts_.store->NewReadTxn()); })) return path;
  return ApiError(ErrorId::kStopped);
}

ApplyResult Applier::ApplyCompaction(const ParsedRequest& read, uint64_t raft_term) {
  const auto& request = read.as<etcdserverpb::CompactionRequest>();
  if (parts_.alarms->Active(kAlarmCorrupt)) return Refuse(ApiError(ErrorId::kCorrupt));
  ApplyResult applied;
  applied.status = parts_.store->ScheduleCompaction(request.revision());
  applied.compaction_scheduled = applied.status.ok();
  const bool refused_as_done = base::IsApiError(applied.status, ErrorId::kCompacted);
  if (request.physical() && (applied.status.ok() || refused_as_done)) {
    applied.wait_for_compaction = parts_.store->latest_compact_revision();
  }
  if (applied.status.ok()) AppendReplyHeader(raft_term, &applied.reply);
  return applied;
}

ApplyResult Applier::ApplyLeaseGrant(const InternalRequest& internal, const ParsedRequest& read,
                                     LogPosition position, mvcc::Batch& batch) {
  const auto& request = read.as<etcdserverpb::LeaseGrantRequest>();
  if (parts_.alarms->Active(kAlarmCorrupt)) return Refuse(ApiError(ErrorId::kCorrupt));
  if (parts_.alarms->Active(kAlarmNoSpace)) return Refuse(ApiError(ErrorId::kNoSpace));
  if (request.id() == 0) return Refuse(ApiError(ErrorId::kLeaseNotFound));  // as etcd
  const bool fits = parts_.quota->Available(kLeaseGrantCostBytes);
  // LEASE-003. A member of etcdd has raised the TTL to its own minimum; others leave that to apply.
  const int64_t least = internal.marked ? 1 : lease::kLeaseTtlSecondsMinDefault;
  auto ttl =
      parts_.lessor->Grant(request.id(), std::max(request.ttl(), least), batch, position.index);
  if (!ttl.ok()) return Refuse(ttl.status());
  parts_.metrics->leases_granted.Add();
  parts_.metrics->lease_ttl_seconds.Observe(static_cast<double>(*ttl));
  if (!fits) return OutOfSpace();
  ApplyResult applied;
  AppendReplyHeader(position.term, &applied.reply);
  base::AppendVarintField(2, static_cast<uint64_t>(request.id()), &applied.reply.text());
  base::AppendVarintField(3, static_cast<uint64_t>(*ttl), &applied.reply.text());
  return applied;
}

ApplyResult Applier::ApplyLeaseRevoke(const InternalRequest& internal, const ParsedRequest& read,
                                      LogPosition position, mvcc::Batch& batch) {
  const auto& request = read.as<etcdserverpb::LeaseRevokeRequest>();
  if (parts_.alarms->Active(kAlarmCorrupt)) return Refuse(ApiError(ErrorId::kCorrupt));
  absl::Status may = MaySender(internal, [&](const Access& access) {
    return access.Revoke(request.id(),
                         shares_log_with_etcd() && release().level != membership::kEtcd34);
  });
  if (!may.ok()) return Refuse(std::move(may));
  if (!parts_.lessor->Exists(request.id())) return Refuse(ApiError(ErrorId::kLeaseNotFound));
  auto count = static_cast<int64_t>(parts_.lessor->SizeOf(request.id()).keys);
  const bool is_long = position.work == nullptr && IsLongChange(count);
  if (is_long) {
    // No sum tells how much of a lease lies in a prefix.
    const auto [first, last] = parts_.lessor->AttachedBounds(request.id());
    const mvcc::KeySpan span{first, last + '\0'};
    const bool has_quota = parts_.prefix_quotas != nullptr && parts_.prefix_quotas->Overlaps(span);
    if (auto ended = UnlessSwept(!has_quota && parts_.store->CanSweepKeys(span))) {
      return *std::move(ended);
    }
  }
  // LEASE-005: all keys and the record go together, in ascending key order, in one revision.
  mvcc::WriteTxn txn = parts_.store->NewWriteTxn(position.work);
  if (is_long) {
    txn.SweepKeys(parts_.lessor->TakeKeys(request.id()));
  } else {
    count = DeleteKeysOfLease(request.id(), txn);
  }
  txn.End();
  parts_.lessor->Remove(request.id(), batch);
  parts_.metrics->leases_revoked.Add();
  parts_.metrics->deletes.Add(static_cast<uint64_t>(count));
  ApplyResult applied;
  AppendReplyHeader(position.term, &applied.reply);
  return applied;
}

// They leave the lease as they are deleted.
int64_t Applier::DeleteKeysOfLease(int64_t id, mvcc::WriteTxn& txn) const {
  txn.Expect(parts_.lessor->SizeOf(id).keys);
  int64_t deleted = 0;
  std::vector<std::string> together;
  do {
    const std::string from = together.empty() ? "" : together.back() + '\0';
    together.clear();
    parts_.lessor->ForEachKey(id, from, [&together](const std::string& key) {
      together.push_back(key);
      return together.size() < kKeysTogether;
    });
    deleted += txn.DeleteKeys(together);
  } while (together.size() == kKeysTogether);
  return deleted;
}

ApplyResult Applier::ApplyLeaseCheckpoint(const ParsedRequest& read, uint64_t raft_term,
                                          mvcc::Batch& batch) {
  const auto& request = read.as<etcdserverpb::LeaseCheckpointRequest>();
  for (const auto& checkpoint : request.checkpoints()) {
    parts_.lessor->ApplyCheckpoint({checkpoint.id(), checkpoint.remaining_ttl()}, batch);
  }
  ApplyResult applied;
  AppendReplyHeader(raft_term, &applied.reply);
  return applied;
}

ApplyResult Applier::ApplyAlarm(const ParsedRequest& read, AlarmSender sender, uint64_t raft_term,
                                mvcc::Batch& batch) {
  const auto& request = read.as<etcdserverpb::AlarmRequest>();
  const Alarm alarm{request.alarm(), request.memberid()};
  std::vector<Alarm> listed;
  switch (request.action()) {
    case etcdserverpb::AlarmRequest::GET:
      listed = parts_.alarms->List(request.alarm());
      break;
    case etcdserverpb::AlarmRequest::ACTIVATE:
      if (alarm.type == kAlarmNone) break;  // MAINT-001: a no-op
      parts_.alarms->Activate(alarm, batch, sender);
      listed.push_back(alarm);
      parts_.metrics->SetAlarm(alarm.member_id, AlarmName(alarm.type), true);
      LogRaised(alarm, *parts_.quota);
      break;
    case etcdserverpb::AlarmRequest::DEACTIVATE:
      if (!parts_.alarms->Deactivate(alarm, batch, sender)) break;
      listed.push_back(alarm);
      parts_.metrics->SetAlarm(alarm.member_id, AlarmName(alarm.type), false);
      break;
    default:  // a client of etcd can have this written; no member does anything
      break;
  }
  ApplyResult applied;
  AppendReplyHeader(raft_term, &applied.reply);
  for (const Alarm& one : listed) {
    std::string member;
    base::AppendVarintField(1, one.member_id, &member);
    base::AppendVarintField(2, static_cast<uint64_t>(static_cast<int64_t>(one.type)), &member);
    base::AppendBytesField(2, member, &applied.reply.text());
  }
  return applied;
}

ApplyResult Applier::ApplyAuth(const InternalRequest& request, const ParsedRequest& read,
                               LogPosition position, mvcc::Batch& batch) {
  ApplyResult applied;
  if (parts_.auth == nullptr) return applied;
  AppendReplyHeader(position.term, &applied.reply);
  // AUTH-042. Up to 3.4 it is the entry's own index, since then that of the one before.
  const membership::Version level = release().level;
  const uint64_t token_index =
      level == membership::kEtcd34 ? position.index : position.index - 1;
  const bool as_etcd = level <= membership::kEtcd36 || (!request.marked && shares_log_with_etcd());
  applied.status = ApplyAuthRequest(
      request, read, {parts_.identity.cluster_id, position.index, token_index, as_etcd},
      *parts_.auth, batch, &applied.reply.text());
  return applied;
}

void Applier::AppendReplyHeader(uint64_t raft_term, base::Reply* out) const {
  AppendHeader(parts_.identity, parts_.store->latest_revision(), raft_term, &out->text());
}

}  // namespace etcdd::apply
