#pragma once

// What the store holds after each index of the log, kept with the consistent index: its revision,
// how many records, and a digest of which (mvcc/index/inventory.h). A start compares: records that
// got lost, or that were kept without the progress which belongs to them, would otherwise be
// missing, or applied twice, in silence.
//
// Thread-safe.

#include <cstdint>

#include "absl/status/status.h"
#include "mvcc/backend/view.h"
#include "mvcc/store/store.h"

namespace etcdd::server {

// Part of every batch, beside the consistent index `index`. On the store's loop.
void PutAppliedRevision(uint64_t index, const mvcc::Store& store, mvcc::Batch* batch);
// For a backend whose progress is written anew.
void DropAppliedRevision(mvcc::Batch* batch);
// Into `batch`: raises the revision of the store in `view`, and marks it compacted.
absl::Status BumpRevision(const mvcc::View& view, uint64_t by, mvcc::Batch& batch);

// DataLoss when the backend had another revision at `index` than the store that was read from it,
// or other records. Says nothing about the progress that releases without this record wrote.
absl::Status CheckAppliedRevision(const mvcc::View& view, uint64_t index, const mvcc::Store& store);

}  // namespace etcdd::server
