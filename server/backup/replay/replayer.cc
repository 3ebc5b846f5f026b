#include "server/backup/replay/replayer.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "proto/rpc.pb.h"
#include "raft/conf_change.h"
#include "server/apply/request_reader.h"
#include "server/backup/replay/cancellable_backend.h"
#include "server/base/api_error.h"
#include "server/base/check.h"
#include "server/base/coding.h"
#include "server/base/log/quiet_thread.h"
#include "server/base/status_macros.h"
#include "server/member/admission/write_costs.h"
#include "server/member/cluster/offline_change.h"
#include "server/member/state/applier_parts.h"
#include "server/membership/cluster_version.h"
#include "server/start/applied_revision.h"
#include "server/start/bootstrap.h"

namespace etcdd::replay {
namespace {

constexpr uint64_t kMiB = 1 << 20;
constexpr uint64_t kBatchBytesMax = kMiB;
constexpr uint64_t kBatchRecordsMax = 4096;
// A file of the log: packed, unpacked, and as entries.
constexpr uint64_t kEntriesBytes = 3 * archive::kLogFileBytes;

// A removal walks all keys, however little it removes. So it waits until at least this much was
// written, and a fair part of the store's size: then the time of a replay grows with its length
// alone, however often the cluster compacted.
constexpr uint64_t kUnsweptRecordsMin = 100'000;
constexpr uint64_t kUnsweptBytesMin = 256 * kMiB;

server::EtcdServerOptions OptionsWith(const MemoryShares& memory) {
  server::EtcdServerOptions options;
  options.store.resident_bytes_max = memory.value_bytes;
  return options;
}

server::EtcdServerParts PartsWith(const base::Clock* clock) {
  server::EtcdServerParts parts;
  parts.clock = clock;
  return parts;
}

}  // namespace

MemoryShares::MemoryShares(uint64_t memory_bytes)
    : backend{.block_cache_bytes = std::clamp(memory_bytes / 32, kMiB, 16 * kMiB),
              .write_buffer_bytes = std::clamp(memory_bytes / 32, kMiB, 16 * kMiB)},
      value_bytes(std::clamp(memory_bytes / 16, kMiB, 56 * kMiB)) {
  const uint64_t buffers =
      backend.block_cache_bytes + 4 * backend.write_buffer_bytes + value_bytes + kEntriesBytes;
  key_bytes = std::max(memory_bytes - std::min(memory_bytes, buffers), memory_bytes / 4);
  const uint64_t at_load = buffers - kEntriesBytes - 3 * backend.write_buffer_bytes;
  load_bytes = std::max(memory_bytes - std::min(memory_bytes, at_load), key_bytes);
}

Replayer::Replayer(const ReplayOptions& place, const archive::File& base)
    : cancelled_(place.cancelled),
      check_memory_(place.check_memory),
      identity_{.cluster_id = base.generation.timeline.cluster_id},
      memory_(place.memory_bytes),
      options_(OptionsWith(memory_)),
      state_(PartsWith(place.clock), options_, &metrics_, identity_),
      index_(base.end.index) {}

absl::StatusOr<std::unique_ptr<Replayer>> Replayer::Open(const ReplayOptions& place,
                                                         std::shared_ptr<mvcc::Backend> backend,
                                                         const archive::File& base) {
  const base::QuietThread quiet;
  std::unique_ptr<Replayer> replayer(new Replayer(place, base));
  server::ReplicatedState& state = replayer->state_;
  ETCDD_RETURN_IF_ERROR(
      state.Restore({Cancellable(std::move(backend), place.cancelled), base.end.index, nullptr}));
  replayer->quota_.emplace(*state.backend(), /*limit_bytes=*/-1);  // it only changes replies
  replayer->batch_ = state.backend()->NewBatch();
  return replayer;
}

absl::Status Replayer::Apply(const archive::ArchivedEntry& archived) {
  const raft::Entry& entry = archived.entry;
  ETCDD_CHECK(entry.index == index_ + 1);
  const base::QuietThread quiet;
  if (!store().batch_open()) store().BeginBatch(batch_.get());
  if (entry.type == raft::EntryType::kNormal && !entry.data.empty()) {
    ETCDD_RETURN_IF_ERROR(ApplyRequest(archived));
  } else if (entry.type == raft::EntryType::kConfChange) {
    // No data depends on it, so a malformed one must not stop a restore.
    if (const auto change = raft::DecodeConfChange(entry.data.view()); change.ok()) {
      server::ApplyChangeOffline(*change, archived.rules.learners_max, state_.cluster(), *batch_);
    }
  }
  index_ = entry.index;
  term_ = entry.term;
  if (batch_->bytes() < kBatchBytesMax && batch_->count() < kBatchRecordsMax) {
    return absl::OkStatus();
  }
  ETCDD_RETURN_IF_ERROR(WriteBatch());
  return IsRemovalDue() ? RemoveCompacted() : absl::OkStatus();
}

absl::Status Replayer::Settle() {
  if (store().batch_open()) ETCDD_RETURN_IF_ERROR(WriteBatch());
  return RemoveCompacted();
}

absl::Status Replayer::ApplyRequest(const archive::ArchivedEntry& archived) {
  const raft::Entry& entry = archived.entry;
  const auto request = apply::ParseInternalRequest(entry.data.view());
  if (!request) return apply::UnreadableEntry(entry.index, entry.term, "it is no request");
  if (!applier_.has_value() || rules_ != archived.rules) {
    rules_ = archived.rules;
    apply::ApplierParts parts = server::ApplierPartsOf(state_);
    parts.metrics = &metrics_;
    parts.quota = &*quota_;
    parts.identity = identity_;
    parts.joined_release = rules_.joined_release;
    applier_.emplace(parts);
  }
  if (const uint64_t bytes = check_memory_ ? DeletionBytes(*request) : 0; bytes > kBatchBytesMax) {
    ETCDD_RETURN_IF_ERROR(check_memory_(bytes));
  }
  absl::Status status = applier_->Apply(*request, {entry.index, entry.term}, *batch_).status;
  if (!status.ok() && !base::IsRequestError(status)) return status;
  const bool sets_version = request->kind == apply::RequestKind::kClusterVersionSet ||
                            request->kind == apply::RequestKind::kV2;
  return sets_version ? membership::CheckServerVersion(state_.cluster()) : absl::OkStatus();
}

// The Applier reports a request that cannot be parsed.
uint64_t Replayer::DeletionBytes(const apply::InternalRequest& request) {
  const auto parse = [&](google::protobuf::Message* message) {
    return message->ParseFromArray(request.body.data(), static_cast<int>(request.body.size()));
  };
  if (etcdserverpb::LeaseRevokeRequest revoke;
      request.kind == apply::RequestKind::kLeaseRevoke && parse(&revoke)) {
    const lease::LeaseSize size = state_.lessor().SizeOf(revoke.id());
    return server::Deletion{size.keys, size.key_bytes}.bytes();
  }
  etcdserverpb::TxnRequest txn;
  const bool may_delete = request.kind == apply::RequestKind::kDeleteRange
                              ? parse(txn.add_success()->mutable_request_delete_range())
                              : request.kind == apply::RequestKind::kTxn && parse(&txn);
  return may_delete ? server::MeasureDeletion(txn, store()).bytes() : 0;
}

absl::Status Replayer::WriteBatch() {
  batch_->Put(mvcc::Bucket::kMeta, server::kConsistentIndexKey, base::BigEndian64(index_));
  batch_->Put(mvcc::Bucket::kMeta, server::kTermKey, base::BigEndian64(term_));
  server::PutAppliedRevision(index_, store(), batch_.get());
  ETCDD_RETURN_IF_ERROR(state_.backend()->Write(*batch_));
  store().FinishBatch();
  unswept_records_ += batch_->count();
  unswept_bytes_ += batch_->bytes();
  batch_->Clear();
  if (store().stats().key_bytes > memory_.key_bytes) ETCDD_RETURN_IF_ERROR(RemoveCompacted());
  const uint64_t key_bytes = store().stats().key_bytes;
  if (key_bytes <= memory_.key_bytes) return check_memory_ ? check_memory_(0) : absl::OkStatus();
  return OutOfMemory(absl::StrCat("the keys take ", key_bytes, " bytes of memory at entry ", index_,
                                  ", and the replay has ", memory_.key_bytes,
                                  " for them: give it more memory"));
}

bool Replayer::IsRemovalDue() {
  return unswept_records_ >= std::max(kUnsweptRecordsMin, store().stats().index_keys / 2) ||
         unswept_bytes_ >= std::max(kUnsweptBytesMin, state_.backend()->SizeBytes() / 2);
}

absl::Status Replayer::RemoveCompacted() {
  const std::unique_ptr<mvcc::Compaction> compaction = store().NewCompaction();
  if (compaction == nullptr) return absl::OkStatus();
  for (bool more = true; more; batch_->Clear()) {
    ETCDD_RETURN_IF_ERROR(CheckCancelled(cancelled_));
    ETCDD_ASSIGN_OR_RETURN(more, compaction->Step(batch_.get()));
    if (!more) {
      store().TakeOffRemoved(compaction.get());
      server::PutAppliedRevision(index_, store(), batch_.get());
    }
    if (batch_->count() > 0) ETCDD_RETURN_IF_ERROR(state_.backend()->Write(*batch_));
  }
  compaction->Finish();
  unswept_records_ = unswept_bytes_ = 0;
  return absl::OkStatus();
}

}  // namespace etcdd::replay
