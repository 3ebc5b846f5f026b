#pragma once

// Refuses data of a newer etcd than the one that this build replaces. No member would start on it,
// and a conversion would drop the buckets that this build does not know.
//
// Both functions block and change nothing. A refusal is FailedPrecondition, and names the remedy.

#include <cstdint>
#include <string>

#include "absl/status/status.h"
#include "mvcc/backend/view.h"
#include "server/base/file_system.h"
#include "wal/types.h"

namespace etcdd::backup {

absl::Status CheckSnapshotVersion(const mvcc::View& snapshot);

// For a data directory of etcd, whose database has the entries up to `applied`. It also reads the
// WAL from `start` on, because a killed etcd may have its new version only there.
absl::Status CheckDirectoryVersion(const mvcc::View& database, uint64_t applied,
                                   base::FileSystem& fs, const std::string& wal_dir,
                                   const wal::SnapshotRecord& start);

}  // namespace etcdd::backup
