#pragma once

// Decides for each key whether a write to it was lost, and whether that write can be put back. This
// is a three-way merge: a key is written only if the old history changed it after the branch, and
// the cluster did not.
//
// Blocks.

#include <cstdint>
#include <functional>
#include <set>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "cmd/etcddutl/undo/cluster.h"
#include "cmd/etcddutl/undo/lost/lost_writes.h"
#include "cmd/etcddutl/undo/plan.h"

namespace etcdd::undo {

using KeySet = std::set<std::string, std::less<>>;

struct LostPlan {
  // kRestore, kRevert and kDelete repeat a lost write. kKeep is a conflict.
  Plan plan;
  std::string timeline = {};  // empty: the source is a data directory
  int64_t branch_revision = 0;
  int64_t old_revision = 0;      // at which the old history ends
  KeySet created = {};           // the keys of kRestore
  int64_t checked_revision = 0;  // the plan does not know the cluster's deletions after this one
  uint64_t unchecked = 0;        // keys that are skipped because the cluster may have deleted them
  std::vector<std::string> warnings = {};
};

absl::StatusOr<LostPlan> PlanLostWrites(const LostWritesFlags& flags, Cluster& cluster);

}  // namespace etcdd::undo
