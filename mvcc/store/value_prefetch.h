#pragma once

// Brings values into memory after a start that has read only keys, in the order in which they were
// written, until the room for them is nearly full. Reads that meet a value earlier get it from the
// backend.
//
//   std::unique_ptr<ValuePrefetch> prefetch = store->NewValuePrefetch();   // null: nothing to do
//   while (*prefetch->Step()) { pause }
//
// Confined to one thread at a time (a worker); must not outlive the store.

#include <cstdint>
#include <memory>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "mvcc/backend/view.h"
#include "mvcc/revision.h"
#include "server/base/bytes.h"

namespace etcdd::mvcc {

class StoreState;

class ValuePrefetch {
 public:
  // Reads about a megabyte. True: call again.
  absl::StatusOr<bool> Step();

 private:
  friend class Store;
  explicit ValuePrefetch(StoreState* state);

  // Takes in those that are still current; false: there is no more room.
  bool Admit(const std::vector<std::pair<Revision, base::Bytes>>& records);

  StoreState* const state_;
  std::shared_ptr<Backend> backend_;
  uint64_t load_ = 0;  // of the store's content
  Revision next_;
};

}  // namespace etcdd::mvcc
