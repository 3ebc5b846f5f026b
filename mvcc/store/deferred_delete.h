#pragma once

// A deletion of many keys that has taken effect but is not in the index yet (ADR 0023). It already
// has its revision and all its sub revisions. The store writes its tombstones in steps, in key
// order; this pass is called the sweep. Until the sweep reaches a covered key, reads treat the key
// as deleted.
//
// A put does not wait for the sweep. It gives its key a tombstone with the deletion's last sub
// revision, which readers cannot tell from the right one. The sweep corrects the number later.
//
// Internal to mvcc. The loop changes it under the store's lock.

#include <cstddef>
#include <cstdint>
#include <deque>
#include <string>

#include "absl/container/btree_set.h"
#include "mvcc/index/tree_index.h"
#include "mvcc/revision.h"
#include "mvcc/usage.h"
#include "server/base/bytes.h"

namespace etcdd::mvcc {

// The tombstones that a sweep has made and that are still to be written to the backend.
struct Tombstones {
  Revision first;
  std::deque<base::Bytes> records;  // in the order of their sub revisions
  size_t journal_place = 0;         // IndexJournal::Postpone

  Revision next() const { return {first.main, first.sub + static_cast<int64_t>(records.size())}; }
};

struct DeferredDelete {
  bool Covers(const KeySlot& slot) const {
    if (slot.dead()) return false;
    const std::string_view key = slot.key();
    if (!rest.Contains(key) || slot.current().revision >= done.first) return false;
    return !by_name || names.contains(absl::string_view(key.data(), key.size()));
  }
  bool finished() const { return done.next() > last; }

  KeySpan rest;  // the keys that the sweep has not reached
  // If set, the deletion covers only the keys of `rest` that are in `names`.
  bool by_name = false;
  absl::btree_set<std::string> names;
  Revision last;
  uint64_t covered = 0;  // deleted keys that are still live in the index
  // Unless by_name: the live pairs that were put into `rest` after the deletion. They are needed to
  // compute the usage of a key span there.
  TreeIndex newer;
  Tombstones done;
};

}  // namespace etcdd::mvcc
