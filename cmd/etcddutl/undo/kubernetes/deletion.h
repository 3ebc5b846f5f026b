#pragma once

// Finds where the deletion of a namespace began. An API server first gives the namespace a
// deletionTimestamp, then its objects are deleted, and last its key. Blocks.

#include <cstdint>
#include <string>

#include "absl/status/statusor.h"
#include "cmd/etcddutl/undo/cluster.h"
#include "server/backup/archive/catalog.h"
#include "server/backup/replay/replay_options.h"

namespace etcdd::undo {

// The newest revision without the namespace's present key. FailedPrecondition: it is terminating,
// so that all that is put back would be deleted again.
absl::StatusOr<int64_t> LastRevisionWithout(const std::string& name, Cluster& cluster);

// The next two lower `then.revision`. If the history is compacted before they arrive, they fail
// with that error, and leave it at the revision that they could not read.

// To the newest one that has the namespace. NotFound: none has.
absl::Status StepBackToNamespace(const std::string& name, Cluster& cluster, Past& then);
// To the newest one without the deletionTimestamp. NotFound: the namespace is absent. An encrypted
// namespace is an error, unless the user has chosen the revision or the time.
absl::Status StepBackToActive(const std::string& name, bool is_chosen, Past& then);

// The raft index of the newest request up to `last_index` to delete the namespace's key. It may
// have failed its compare. NotFound: there is none since the timeline's last gap.
absl::StatusOr<uint64_t> FindDeletionInLog(const std::string& name, uint64_t last_index,
                                           const archive::Timeline& timeline,
                                           const replay::ReplayOptions& place);

}  // namespace etcdd::undo
