#pragma once

// Finds the revisions to which an operator may want to go back after a mistaken delete. Blocks.

#include <string>

#include "absl/status/statusor.h"
#include "cmd/etcddutl/undo/cluster.h"

namespace etcdd::undo {

// Lists the largest and the latest deletions under `prefix` in the cluster's history, each with the
// --revision that undoes it.
absl::StatusOr<std::string> RecentDeletionsText(const std::string& prefix, Cluster& cluster);

}  // namespace etcdd::undo
