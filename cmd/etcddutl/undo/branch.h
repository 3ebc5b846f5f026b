#pragma once

// Finds the branch revision: the last revision that a running cluster shares with another history.
//
// An archive records only a lower bound, because a standby may have been ahead of it. So the keys
// are compared too.
//
// Confined to one thread; blocks.

#include <atomic>
#include <cstdint>
#include <string>

#include "absl/status/statusor.h"
#include "cmd/etcddutl/undo/cluster.h"
#include "mvcc/store/store.h"
#include "server/backup/archive/catalog.h"

namespace etcdd::undo {

// Returns null if the catalog has no timeline with exactly this name.
const archive::Timeline* TimelineWithName(const archive::Catalog& catalog, const std::string& name);

// What the archive records about the way from an old timeline to a later one.
struct Descent {
  const archive::Timeline* child = nullptr;  // of the old timeline; null: there is no such way
  int64_t revision = 0;                      // the histories are equal at least up to here
};
Descent FindDescent(const archive::Catalog& catalog, const archive::TimelineId& old,
                    const std::string& later);

// What the keys themselves show about the branch revision: 1 <= at_least <= at_most.
struct SharedHistory {
  int64_t at_least = 1;
  int64_t at_most = 1;
  // The cluster has compacted revisions in which it wrote keys after the old history's end.
  bool has_compacted_own_writes = false;
};
// Reads all of the cluster's keys in `range`, and looks each one up in `old`.
absl::StatusOr<SharedHistory> FindSharedHistory(const mvcc::Store& old, const KeyRange& range,
                                                Cluster& cluster,
                                                const std::atomic<bool>* cancelled);

}  // namespace etcdd::undo
