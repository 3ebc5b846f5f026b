#pragma once

// Makes the plan of an undo. It reads the state at the recovery target from the cluster's history,
// or from the archive if the history does not have that state. Blocks.

#include <cstdint>
#include <optional>
#include <string>

#include "absl/status/statusor.h"
#include "cmd/etcddutl/undo/cluster.h"
#include "cmd/etcddutl/undo/plan.h"
#include "cmd/etcddutl/undo/undo.h"

namespace etcdd::undo {

struct Comparison {
  Plan plan;
  int64_t revision;      // of the recovery target
  std::string timeline;  // from which the target was read; empty: from the running cluster
  std::optional<int64_t> branch_revision = std::nullopt;  // as in PlanOptions
};

// For a namespace the target is the last revision before its deletion began.
// Without --timeline, it takes only the timeline that the cluster is writing.
absl::StatusOr<Comparison> CompareWithThen(const Flags& flags, Cluster& cluster);

}  // namespace etcdd::undo
