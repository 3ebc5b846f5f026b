#include "server/backup/replay/replayer.h"

#include <algorithm>
#include <utility>

#include "absl/functional/bind_front.h"
#include "absl/strings/str_cat.h"
#include "proto/rpc.pb.h"
#include "server/backup/replay/cancellable_backend.h"
#include "server/base/log/quiet_thread.h"
#include "server/base/status_macros.h"
#include "server/member/admission/write_costs.h"
#include "server/start/applied_revision.h"

namespace etcdd::replay {
namespace {

constexpr uint64_t kMiB = 1 << 20;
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
      memory_(place.memory_bytes),
      applier_(place.clock, OptionsWith(memory_),
               {.cluster_id = base.generation.timeline.cluster_id},
               {absl::bind_front(&Replayer::CheckMemoryFor, this),
                absl::bind_front(&Replayer::AfterBatch, this)}) {}

absl::StatusOr<std::unique_ptr<Replayer>> Replayer::Open(const ReplayOptions& place,
                                                         std::shared_ptr<mvcc::Backend> backend,
                                                         const archive::File& base) {
  const base::QuietThread quiet;
  std::unique_ptr<Replayer> replayer(new Replayer(place, base));
  ETCDD_RETURN_IF_ERROR(
      replayer->applier_.Open(Cancellable(std::move(backend), place.cancelled), base.end.index));
  return replayer;
}

absl::Status Replayer::Apply(const archive::ArchivedEntry& archived) {
  const base::QuietThread quiet;
  return applier_.Apply(archived.entry,
                        {archived.rules.joined_release, archived.rules.learners_max});
}

absl::Status Replayer::Settle() {
  ETCDD_RETURN_IF_ERROR(applier_.WriteBatch());
  return RemoveCompacted();
}

absl::Status Replayer::CheckMemoryFor(const apply::InternalRequest& request) {
  const uint64_t bytes = check_memory_ ? DeletionBytes(request) : 0;
  return bytes > server::OfflineApplier::kBatchBytesMax ? check_memory_(bytes) : absl::OkStatus();
}

// The Applier reports a request that cannot be parsed.
uint64_t Replayer::DeletionBytes(const apply::InternalRequest& request) {
  const auto parse = [&](google::protobuf::Message* message) {
    return message->ParseFromArray(request.body.data(), static_cast<int>(request.body.size()));
  };
  if (etcdserverpb::LeaseRevokeRequest revoke;
      request.kind == apply::RequestKind::kLeaseRevoke && parse(&revoke)) {
    const lease::LeaseSize size = applier_.state().lessor().SizeOf(revoke.id());
    return server::Deletion{size.keys, size.key_bytes}.bytes();
  }
  etcdserverpb::TxnRequest txn;
  const bool may_delete = request.kind == apply::RequestKind::kDeleteRange
                              ? parse(txn.add_success()->mutable_request_delete_range())
                              : request.kind == apply::RequestKind::kTxn && parse(&txn);
  return may_delete ? server::MeasureDeletion(txn, store()).bytes() : 0;
}

absl::Status Replayer::AfterBatch(uint64_t records, uint64_t bytes) {
  unswept_records_ += records;
  unswept_bytes_ += bytes;
  if (IsRemovalDue() || store().stats().key_bytes > memory_.key_bytes) {
    ETCDD_RETURN_IF_ERROR(RemoveCompacted());
  }
  const uint64_t key_bytes = store().stats().key_bytes;
  if (key_bytes <= memory_.key_bytes) return check_memory_ ? check_memory_(0) : absl::OkStatus();
  return OutOfMemory(absl::StrCat("the keys take ", key_bytes, " bytes of memory at entry ",
                                  applier_.index(), ", and the replay has ", memory_.key_bytes,
                                  " for them: give it more memory"));
}

bool Replayer::IsRemovalDue() {
  return unswept_records_ >= std::max(kUnsweptRecordsMin, store().stats().index_keys / 2) ||
         unswept_bytes_ >= std::max(kUnsweptBytesMin, applier_.state().backend()->SizeBytes() / 2);
}

absl::Status Replayer::RemoveCompacted() {
  const std::unique_ptr<mvcc::Compaction> compaction = store().NewCompaction();
  if (compaction == nullptr) return absl::OkStatus();
  const std::unique_ptr<mvcc::Batch> batch = applier_.state().backend()->NewBatch();
  for (bool more = true; more; batch->Clear()) {
    ETCDD_RETURN_IF_ERROR(CheckCancelled(cancelled_));
    ETCDD_ASSIGN_OR_RETURN(more, compaction->Step(batch.get()));
    if (!more) {
      store().TakeOffRemoved(compaction.get());
      server::PutAppliedRevision(applier_.index(), store(), batch.get());
    }
    if (batch->count() > 0) ETCDD_RETURN_IF_ERROR(applier_.state().backend()->Write(*batch));
  }
  compaction->Finish();
  unswept_records_ = unswept_bytes_ = 0;
  return absl::OkStatus();
}

}  // namespace etcdd::replay
