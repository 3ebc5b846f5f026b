#pragma once

// A deletion of many keys that has taken effect, and that the index does not show yet (ADR 0023).
// It has its revision and all its sub revisions. A key that it covers counts as dead, until the
// sweep arrives there and gives it its tombstone.
//
// A put does not wait for that. It gives its key a tombstone with the deletion's last sub revision,
// which readers cannot tell from the true one, and the sweep corrects the number.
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

// What a sweep leaves for the backend.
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

  KeySpan rest;  // where the sweep has not been
  // It deletes only these keys of `rest`.
  bool by_name = false;
  absl::btree_set<std::string> names;
  Revision last;
  uint64_t covered = 0;  // keys that are alive in the index
  // Unless by_name: the live pairs that were put into `rest` after the deletion. They give the
  // usage of a span there.
  TreeIndex newer;
  Tombstones done;
};

}  // namespace etcdd::mvcc
