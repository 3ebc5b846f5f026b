#include "server/member/state/offline_applier.h"

#include <utility>

#include "mvcc/backend/backend.h"
#include "raft/conf_change.h"
#include "server/apply/request_reader.h"
#include "server/base/api_error.h"
#include "server/base/check.h"
#include "server/base/coding.h"
#include "server/base/status_macros.h"
#include "server/member/cluster/removal_context.h"
#include "server/member/state/applier_parts.h"
#include "server/membership/cluster_version.h"
#include "server/start/applied_revision.h"
#include "server/start/bootstrap.h"

namespace etcdd::server {
namespace {

constexpr uint64_t kOfflineBatchRecordsMax = 4096;

EtcdServerParts PartsWithClock(const base::Clock* clock) {
  EtcdServerParts parts;
  parts.clock = clock;
  return parts;
}

// Ignores a change that is malformed, or that the cluster has refused.
void ApplyChangeOffline(const raft::ConfChange& change, std::optional<uint64_t> learners_max,
                        membership::Cluster& cluster, mvcc::Batch& batch) {
  using enum raft::ConfChangeType;
  const uint64_t id = change.node_id;
  if (change.type == kRemoveNode) {
    cluster.TakeRefusedLearner(id, batch);
    if (cluster.CheckRemove(id).ok())
      cluster.Remove(id, batch, change.context.view() == kRemovalKeepsOut);
    return;
  }
  auto context = membership::MemberChangeFromJson(change.context.view());
  if (!context.ok() || context->member.id != id) return;
  membership::Member& member = context->member;
  member.is_learner = change.type == kAddLearnerNode;
  const uint64_t limit = learners_max ? context->learners_max.value_or(*learners_max) : UINT64_MAX;
  if (change.type == kUpdateNode) {
    if (cluster.CheckUpdate(member).ok()) cluster.UpdatePeerUrls(id, member.peer_urls, batch);
  } else if (context->is_promote) {
    if (cluster.CheckPromote(id).ok()) cluster.Promote(id, batch);
  } else if (cluster.CheckAdd(member, limit).ok()) {
    cluster.Add(member, batch);
  }
}

}  // namespace

OfflineApplier::OfflineApplier(const base::Clock* clock, EtcdServerOptions options,
                               apply::Identity identity, Hooks hooks)
    : options_(std::move(options)),
      identity_(identity),
      hooks_(std::move(hooks)),
      state_(PartsWithClock(clock), options_, &metrics_, identity_) {}

absl::Status OfflineApplier::Open(std::shared_ptr<mvcc::Backend> backend, uint64_t applied_index) {
  ETCDD_RETURN_IF_ERROR(state_.Restore({std::move(backend), applied_index, nullptr}));
  quota_.emplace(*state_.backend(), /*limit_bytes=*/-1);  // it only changes replies
  batch_ = state_.backend()->NewBatch();
  index_ = applied_index;
  return absl::OkStatus();
}

absl::Status OfflineApplier::Apply(const raft::Entry& entry, const Rules& rules) {
  ETCDD_CHECK(entry.index == index_ + 1);
  if (!state_.store().batch_open()) state_.store().BeginBatch(batch_.get());
  if (entry.type == raft::EntryType::kNormal && !entry.data.empty()) {
    ETCDD_RETURN_IF_ERROR(ApplyRequest(entry, rules));
  } else if (entry.type == raft::EntryType::kConfChange) {
    // No data depends on it, so a malformed one must not stop a recovery.
    if (const auto change = raft::DecodeConfChange(entry.data.view()); change.ok()) {
      ApplyChangeOffline(*change, rules.learners_max, state_.cluster(), *batch_);
    }
  }
  index_ = entry.index;
  term_ = entry.term;
  const bool is_full =
      batch_->bytes() >= kBatchBytesMax || batch_->count() >= kOfflineBatchRecordsMax;
  return is_full ? WriteBatch() : absl::OkStatus();
}

absl::Status OfflineApplier::ApplyRequest(const raft::Entry& entry, const Rules& rules) {
  const auto request = apply::ParseInternalRequest(entry.data.view());
  if (!request) return apply::UnreadableEntry(entry.index, entry.term, "it is no request");
  if (!applier_.has_value() || release_ != rules.joined_release) {
    apply::ApplierParts parts = ApplierPartsOf(state_);
    parts.metrics = &metrics_;
    parts.quota = &*quota_;
    parts.identity = identity_;
    parts.joined_release = release_ = rules.joined_release;
    applier_.emplace(parts);
  }
  if (hooks_.before_request) ETCDD_RETURN_IF_ERROR(hooks_.before_request(*request));
  absl::Status status = applier_->Apply(*request, {entry.index, entry.term}, *batch_).status;
  if (!status.ok() && !base::IsRequestError(status)) return status;
  const bool sets_version = request->kind == apply::RequestKind::kClusterVersionSet ||
                            request->kind == apply::RequestKind::kV2;
  return sets_version ? membership::CheckServerVersion(state_.cluster()) : absl::OkStatus();
}

absl::Status OfflineApplier::WriteBatch() {
  mvcc::Store& store = state_.store();
  if (!store.batch_open()) return absl::OkStatus();
  batch_->Put(mvcc::Bucket::kMeta, kConsistentIndexKey, base::BigEndian64(index_));
  batch_->Put(mvcc::Bucket::kMeta, kTermKey, base::BigEndian64(term_));
  PutAppliedRevision(index_, store, batch_.get());
  ETCDD_RETURN_IF_ERROR(state_.backend()->Write(*batch_));
  store.FinishBatch();
  const uint64_t records = batch_->count();
  const uint64_t bytes = batch_->bytes();
  batch_->Clear();
  return hooks_.after_batch ? hooks_.after_batch(records, bytes) : absl::OkStatus();
}

}  // namespace etcdd::server
