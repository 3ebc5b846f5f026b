#pragma once

// The index from its records (index_records.h) and from what the key bucket has behind them.
// Values stay where they are.

#include <cstdint>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "mvcc/backend/view.h"
#include "mvcc/index/index_journal.h"
#include "mvcc/index/inventory.h"
#include "mvcc/index/key_slot.h"
#include "server/base/bytes.h"

namespace etcdd::mvcc {

struct LoadedIndex {
  LoadedIndex() = default;
  LoadedIndex(LoadedIndex&&) = default;
  LoadedIndex& operator=(LoadedIndex&&) = default;
  ~LoadedIndex();  // frees the slots that are still here

  std::vector<KeySlot> slots;  // by key
  int64_t revision = 0;        // the newest one
  uint64_t resident_bytes = 0;
  uint64_t evicted = 0;
  uint64_t stub_bytes = 0;
  Inventory inventory;
  std::vector<std::pair<int64_t, base::Bytes>> leased;  // lease id, record of a live key
  IndexedState state;
};

// `finished_compact`, `compact`: the newest compaction whose removal is finished, and the newest
// one accepted; -1: none. NotFound: there are no such records. FailedPrecondition: they are not of
// this store's present state. DataLoss: they are damaged. After each of these the key bucket tells.
absl::StatusOr<LoadedIndex> LoadIndex(const View& view, int64_t finished_compact, int64_t compact);

// What LoadIndex would take, about: told by the head and the first record. Zeros without an index.
struct IndexSize {
  uint64_t keys = 0;
  uint64_t bytes = 0;  // of memory
};
IndexSize StoredIndexSize(const View& view);

// Names of all records of the index, to be removed.
absl::StatusOr<std::vector<std::string>> IndexRecordNames(const View& view);

}  // namespace etcdd::mvcc
