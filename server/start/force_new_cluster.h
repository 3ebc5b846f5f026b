#pragma once

// --force-new-cluster (BOOT-007): rewrites the end of the log so that this member is its cluster's
// only one.
//
// A member answers a write before its WAL says that the entry is committed. So every request in the
// log stays, committed or not; one that was never answered may take effect, as after any timeout.
// A change of membership that the log does not show as committed becomes an empty entry.
// A downgrade is cancelled.
//
// Blocks; runs before the loop does.

#include <cstdint>
#include <string>

#include "absl/status/status.h"
#include "server/base/file_system.h"
#include "server/membership/cluster.h"
#include "server/start/bootstrap.h"
#include "wal/types.h"

namespace etcdd::server {

// `cluster` is that of the storage, which has the entries up to `applied`. A crash leaves the log
// as it was or as it is to be, and a second call changes nothing. FailedPrecondition: this member
// was removed. Requires: the log is closed, and was opened from `start` before.
absl::Status ForceNewCluster(base::FileSystem& fs, const BootstrapOptions& options,
                             const wal::SnapshotRecord& start, const membership::Cluster& cluster,
                             uint64_t applied);

// Fails if ForceNewCluster would refuse this log and this cluster. Changes nothing.
absl::Status CheckCanForceNewCluster(base::FileSystem& fs, const std::string& wal_dir,
                                     const wal::SnapshotRecord& start,
                                     const membership::Cluster& cluster, uint64_t applied);

}  // namespace etcdd::server
