#include "server/start/applied_revision.h"

#include "absl/strings/str_cat.h"
#include "mvcc/index/inventory.h"
#include "mvcc/revision.h"
#include "mvcc/store/record_facts.h"
#include "server/base/status_macros.h"

namespace etcdd::server {

void PutAppliedRevision(uint64_t index, const mvcc::Store& store, mvcc::Batch* batch) {
  batch->Put(mvcc::Bucket::kMeta, mvcc::kProgressKey, store.ProgressAt(index).Encode());
}

void DropAppliedRevision(mvcc::Batch* batch) {
  batch->Delete(mvcc::Bucket::kMeta, mvcc::kProgressKey);
}

// One record without a key stands for the new revision, and everything up to it counts as
// compacted; the first start finishes that.
absl::Status BumpRevision(const mvcc::View& view, uint64_t by, mvcc::Batch& batch) {
  ETCDD_ASSIGN_OR_RETURN(const int64_t last, mvcc::LastRevision(view));
  if (by > static_cast<uint64_t>(INT64_MAX - last)) {
    return absl::InvalidArgumentError(absl::StrCat("revision ", last, " cannot be raised by ", by));
  }
  const std::string raised = mvcc::EncodeRevision({last + static_cast<int64_t>(by), 0});
  batch.Put(mvcc::Bucket::kKey, raised, "");
  batch.Put(mvcc::Bucket::kMeta, "scheduledCompactRev", raised);
  return absl::OkStatus();
}

absl::Status CheckAppliedRevision(const mvcc::View& view, uint64_t index,
                                  const mvcc::Store& store) {
  const auto record = view.Get(mvcc::Bucket::kMeta, mvcc::kProgressKey);
  if (absl::IsNotFound(record.status())) return absl::OkStatus();
  ETCDD_RETURN_IF_ERROR(record.status());
  const auto progress = mvcc::Progress::Decode(*record);
  if (!progress || progress->index != index) return absl::OkStatus();
  if (progress->revision != store.revision()) {
    return absl::DataLossError(absl::StrCat(
        "the backend is damaged: its records end at revision ", store.revision(), ", and at index ",
        index, " of the log it had revision ", progress->revision, "; see docs/damage.md"));
  }
  ETCDD_ASSIGN_OR_RETURN(const auto stored, mvcc::StoredInventory(view));
  if (!stored) return absl::OkStatus();
  return mvcc::CompareInventory(store.ProgressAt(index).inventory, *stored);
}

}  // namespace etcdd::server
