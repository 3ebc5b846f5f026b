#pragma once

// Finds the keys that the running cluster has deleted. A key that is absent may be lost, or a
// client may have written and deleted it after the failover. Only the history tells which.
//
// Blocks.

#include <cstdint>
#include <string>
#include <string_view>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "cmd/etcddutl/archive/work.h"
#include "cmd/etcddutl/undo/cluster.h"
#include "cmd/etcddutl/undo/lost/old_history.h"

namespace etcdd::undo {

using DeletionVisitor = absl::FunctionRef<void(std::string_view key)>;

// Visits the keys in `range` that the cluster has deleted from `revision` on.
absl::Status VisitDeletionsFrom(int64_t revision, const KeyRange& range, Cluster& cluster,
                                DeletionVisitor visit);

// Visits the keys in `range` that the cluster has deleted since the branch, and perhaps deleted
// keys outside it. It reads compacted revisions from the archive. Returns why some deletions may be
// missing, or an empty text if none is.
absl::StatusOr<std::string> VisitDeletionsSinceBranch(const OldHistory& old, const KeyRange& range,
                                                      Cluster& cluster,
                                                      const utl::ScratchDir& scratch,
                                                      const replay::ReplayOptions& place,
                                                      DeletionVisitor visit);

}  // namespace etcdd::undo
