// Committed entries become changes of the member's state, and their requests are answered.

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/apply/disputed.h"
#include "server/apply/request_reader.h"
#include "server/base/check.h"
#include "server/base/coding.h"
#include "server/base/failpoint.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/member/etcd_server.h"
#include "server/membership/cluster_version.h"
#include "server/start/applied_revision.h"

namespace etcdd::server {
namespace {

constexpr std::string_view kStorageVersionKey = "storageVersion";
// Of the first etcd that writes it down.
constexpr membership::Version kFirstStorageVersion{3, 6};

std::string EncodeBigEndian(uint64_t value) {
  std::string bytes;
  base::AppendBigEndian64(value, &bytes);
  return bytes;
}

// Has the store prefetch the keys of the puts and Txns at the front of `entries`.
void ForeseeKeys(absl::Span<const raft::Entry> entries, const mvcc::Store& store) {
  constexpr size_t kWorthIt = 4;
  if (entries.size() < kWorthIt) return;
  std::string_view keys[mvcc::Store::kForeseenKeysMax];
  size_t count = 0;
  entries = entries.subspan(0, std::size(keys));
  for (const raft::Entry& entry : entries) __builtin_prefetch(entry.data.view().data());
  for (const raft::Entry& entry : entries) {
    const auto request = apply::ParseInternalRequest(entry.data.view());
    if (!request) continue;
    if (request->kind == apply::RequestKind::kTxn) {
      keys[count++] = apply::FirstComparedKey(request->body);
    } else if (request->kind == apply::RequestKind::kPut) {
      if (const auto put = apply::ParsePut(request->body)) keys[count++] = put->key;
    }
  }
  store.Foresee({keys, count}, mvcc::Store::Access::kChange);
}

void WarnIfDisputed(const apply::InternalRequest& request, auth::AuthStore& auth) {
  const auth::AuthInfo who{std::string(request.username), request.auth_revision};
  const absl::Status agreed = apply::CheckUndisputed(request.kind, request.body, who, auth);
  if (agreed.ok()) return;
  ETCDD_LOG(kWarn, "members of etcd may apply a request differently",
            {{"user-name", who.username}, base::LogField(agreed)});
}

std::string_view ConfChangeName(raft::ConfChangeType type) {
  switch (type) {
    case raft::ConfChangeType::kAddNode:
      return "ConfChangeAddNode";
    case raft::ConfChangeType::kRemoveNode:
      return "ConfChangeRemoveNode";
    case raft::ConfChangeType::kUpdateNode:
      return "ConfChangeUpdateNode";
    case raft::ConfChangeType::kAddLearnerNode:
      return "ConfChangeAddLearnerNode";
  }
  return "";
}

}  // namespace

size_t EtcdServer::Apply(absl::Span<const raft::Entry> entries) {
  if (entries.empty() || stopped_) return entries.size();
  if (long_change_ != nullptr) {
    FinishLongChange(entries.front());
    return 1 + Apply(entries.subspan(1));
  }
  const absl::Duration began =
      std::exchange(deciding_since_, std::nullopt).value_or(parts_.clock->Monotonic());
  ETCDD_FAILPOINT(beforeStartDBTxn);
  batch_->Clear();
  store_->BeginBatch(batch_.get());
  ETCDD_FAILPOINT(afterStartDBTxn);
  results_.clear();
  room_for_results_ = RoomForResults();
  size_t count = 0;
  // Short entries can write much: they keep a long value, or delete many keys.
  bool full = false;
  for (; count < entries.size() && !full; ++count) {
    if (count % mvcc::Store::kForeseenKeysMax == 0) ForeseeKeys(entries.subspan(count), *store_);
    const raft::Entry& entry = entries[count];
    ETCDD_CHECK_MSG(entry.index == applied_ + 1,
                    absl::StrCat("entry ", entry.index, " follows ", applied_));
    ApplyEntry(entry);
    if (stopped_) return entries.size();  // a member failure
    if (decide_ || next_in_turns_) break;
    applied_ = entry.index;
    full = BatchBytes() >= std::min(memory_.apply_bytes_max, kBatchBytesPerTurnMax);
  }
  if (count > 0) {
    FinishBatch(entries.subspan(0, count), began);
  } else {
    store_->FinishBatch();
  }
  if (stopped_) return count;
  if (full && count < entries.size()) ContinueApplyLater();
  if (decide_) DecideElsewhere();
  if (std::exchange(next_in_turns_, false)) BeginLongChange(entries[count]);
  return count;
}

void EtcdServer::FinishBatch(absl::Span<const raft::Entry> entries, absl::Duration began) {
  ETCDD_FAILPOINT(commitBeforePreCommitHook);
  PutProgress(entries.back().index, entries.back().term);
  ETCDD_FAILPOINT(commitAfterPreCommitHook);
  const absl::Duration applied = parts_.clock->Monotonic();
  ETCDD_FAILPOINT(beforeCommit);
  const absl::Status written = backend_->Write(*batch_);
  if (!written.ok()) return Fail(written);
  ETCDD_FAILPOINT(afterCommit);
  ETCDD_FAILPOINT(beforeWritebackBuf);
  store_->FinishBatch();
  ETCDD_FAILPOINT(afterWritebackBuf);
  const absl::Duration now = parts_.clock->Monotonic();
  MeasureApply(entries, began, applied, now);
  FinishApply(now);
}

// Between two large batches replies leave, and other requests have a turn.
void EtcdServer::ContinueApplyLater() {
  parts_.strand->Post([this, alive = alive_] {
    if (*alive) raft_->ContinueApply();
  });
}

// Until the next entry's Txn has made up its mind nothing is applied; consensus goes on.
void EtcdServer::DecideElsewhere() {
  deciding_since_ = parts_.clock->Monotonic();
  parts_.decider->Post([this, alive = alive_, decide = std::exchange(decide_, nullptr)]() mutable {
    decide();
    parts_.strand->Post([this, alive = std::move(alive)] {
      if (*alive) raft_->ContinueApply();
    });
  });
}

void EtcdServer::ApplyEntry(const raft::Entry& entry) {
  if (entry.type == raft::EntryType::kConfChange) return ApplyConfChange(entry);
  if (entry.type != raft::EntryType::kNormal) {
    // Raft has switched to it already, and members of etcd have died of it.
    return Fail(apply::UnreadableEntry(entry.index, entry.term,
                                       "it is a change of several members at once"));
  }
  if (entry.data.empty()) return;  // the empty entry of a new leader
  ETCDD_FAILPOINT(beforeApplyOneEntryNormal);
  const auto request = apply::ParseInternalRequest(entry.data.view());
  if (!request) {
    return Fail(apply::UnreadableEntry(entry.index, entry.term, "it is no request"));
  }
  if (versions_->beside_etcd()) WarnIfDisputed(*request, *auth_);
  const bool awaited = waiter_.Contains(request->id);
  apply::ApplyResult result = applier_->Apply(*request, PositionOf(entry, awaited), *batch_);
  if (result.decide) {
    decide_ = std::move(result.decide);
    return;
  }
  if (result.in_turns) {
    next_in_turns_ = true;
    return;
  }
  if (request->kind == apply::RequestKind::kClusterVersionSet ||
      request->kind == apply::RequestKind::kV2) {
    version_set_ = true;
    const absl::Status own = membership::CheckServerVersion(*cluster_);  // CLUS-042
    if (!own.ok()) return Fail(own);
    WithholdOldLog();
  }
  if (request->kind == apply::RequestKind::kClusterMemberAttrSet) {
    WithholdOldLog();
    // A member has started, perhaps with another program.
    parts_.strand->Post([this, alive = alive_, awaited] {
      if (*alive && !awaited) versions_->Ask();
    });
  }
  TakeResult(request->id, awaited, std::move(result));
}

apply::LogPosition EtcdServer::PositionOf(const raft::Entry& entry, bool awaited) const {
  return {entry.index, entry.term, awaited, std::max(room_for_results_, kFreeWriteReplyBytes)};
}

void EtcdServer::TakeResult(uint64_t id, bool awaited, apply::ApplyResult result) {
  if (!result.status.ok() && !base::IsRequestError(result.status)) return Fail(result.status);
  if (result.compaction_scheduled) {
    kick_compaction_ = true;
    ETCDD_FAILPOINT(compactBeforeCommitScheduledCompact);
  }
  if (!awaited) return;
  // An answer that is not complete may hold all that it was allowed to.
  const uint64_t held = result.read_reply ? room_for_results_ : result.reply.size();
  room_for_results_ -= std::min(room_for_results_, held);
  results_.push_back({id, std::move(result)});
}

// CONS-011: progress is part of the batch whose data it describes.
void EtcdServer::PutProgress(uint64_t index, uint64_t term) {
  batch_->Put(mvcc::Bucket::kMeta, kConsistentIndexKey, EncodeBigEndian(index));
  PutAppliedRevision(index, *store_, batch_.get());
  if (term == applied_term_ && !version_set_) return;
  version_set_ = false;
  applied_term_ = term;
  batch_->Put(mvcc::Bucket::kMeta, kTermKey, EncodeBigEndian(term));
  // A member of etcd that gets this storage does not start on one of a newer version.
  if (versions_->level() < kFirstStorageVersion) {
    batch_->Delete(mvcc::Bucket::kMeta, kStorageVersionKey);
  } else {
    batch_->Put(mvcc::Bucket::kMeta, kStorageVersionKey, membership::StorageVersion(*cluster_));
  }
}

void EtcdServer::FinishApply(absl::Duration now) {
  reader_->OnApplied(applied_);
  std::vector<Result> results;
  results.swap(results_);
  for (Result& result : results) FinishRequest(result.id, std::move(result.result), now);
  results.clear();
  if (results_.empty()) results_.swap(results);  // keep the memory
  if (std::exchange(kick_compaction_, false)) {
    ETCDD_FAILPOINT(compactAfterCommitScheduledCompact);
    compactions_->Kick();
  }
  if (auth_->revision() != told_auth_revision_) TellAuthChanged();
  const uint64_t written = BatchBytes();
  // An emptied batch keeps its memory.
  if (written > 2 * memory_.apply_bytes_max) batch_ = backend_->NewBatch();
  bytes_unseen_by_guard_ += written;
  if (bytes_unseen_by_guard_ > memory_.index_bytes_max / kIndexPartUnseenMax) MeasureIndex();
  MaybeSnapshot();
}

void EtcdServer::FinishRequest(uint64_t id, apply::ApplyResult result, absl::Duration now) {
  std::optional<RequestWaiter::Waiter> waiter = waiter_.Take(id);
  if (!waiter) return;
  if (waiter->kind != kNotTimed) {
    metrics_->request_seconds(static_cast<TimedRequest>(waiter->kind), result.status.ok())
        .Observe(absl::ToDoubleSeconds(now - waiter->started));
  }
  Done& done = waiter->done;
  if (result.raise_no_space) {
    RaiseNoSpace([done = std::move(done), status = std::move(result.status)]() mutable {
      done(std::move(status), {});
    });
  } else if (result.read_reply) {
    late_replies_->Read(id, std::move(result.read_reply), std::move(done));
  } else if (result.wait_for_compaction > 0) {
    const int64_t revision = result.wait_for_compaction;
    compactions_->WhenFinished(revision,
                               [done = std::move(done), result = std::move(result)]() mutable {
                                 done(std::move(result.status), std::move(result.reply));
                               });
  } else {
    done(std::move(result.status), std::move(result.reply));
  }
}

void EtcdServer::ApplyConfChange(const raft::Entry& entry) {
  ETCDD_FAILPOINT(beforeApplyOneConfChange);
  auto change = raft::DecodeConfChange(entry.data.view());
  const absl::Status status = change.ok() ? members_->Apply(*change, *batch_) : change.status();
  if (!status.ok() && !base::IsRequestError(status)) {
    return Fail(apply::UnreadableEntry(
        entry.index, entry.term,
        absl::StrCat("its change of members is malformed (", status.message(), ")")));
  }
  raft::ConfChange applied = *change;
  if (!status.ok()) {
    ETCDD_LOG(kError, "Validation on configuration change failed",
              {{"shouldApplyV3", true}, base::LogField(status)});
    applied.node_id = raft::kNoNode;  // raft takes the change without effect
  }
  others_know_up_to_ = raft_->node().committed();
  conf_state_ = raft_->ApplyConfChange(entry.index, applied);
  batch_->Put(mvcc::Bucket::kMeta, kConfStateKey,
              membership::ConfStateToJson(conf_state_.voters, conf_state_.learners));
  ETCDD_LOG(kInfo, "applied a configuration change through raft",
            {{"local-member-id", base::LogId(identity_.member_id)},
             {"raft-conf-change", ConfChangeName(applied.type)},
             {"raft-conf-change-node-id", base::LogId(applied.node_id)}});
  const bool removes_self =
      applied.type == raft::ConfChangeType::kRemoveNode && applied.node_id == identity_.member_id;
  if (removes_self) OnSelfRemoved();
  if (applied.id != 0 && waiter_.Contains(applied.id)) {
    apply::ApplyResult result;
    result.status = status;
    results_.push_back({applied.id, std::move(result)});
  }
}

}  // namespace etcdd::server
