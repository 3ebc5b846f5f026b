#pragma once

// Makes the plan of an undo from the cluster's history, or from its archive when the history does
// not have the moment. Blocks.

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
  int64_t revision;      // of the moment
  std::string timeline;  // in which that was read; empty: the history
  std::optional<int64_t> branch_revision = std::nullopt;  // as in PlanOptions
};

// For a namespace the moment is the last one before its deletion began.
// Without --timeline, it takes only the timeline that the cluster is writing.
absl::StatusOr<Comparison> CompareWithThen(const Flags& flags, Cluster& cluster);

}  // namespace etcdd::undo
