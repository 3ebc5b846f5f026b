#pragma once

// Moves away the files of a single-member cluster that no client has written to, such as the one
// that a package's first start creates. A start with `auto` does this when --initial-cluster lists
// other members, so that the member can form a cluster with them.
//
// Blocks. Requires: this process has locked the directory, and has not opened the database.

#include "absl/status/status.h"
#include "server/base/file_system.h"
#include "server/config/data_dir.h"

namespace etcdd::server {

// Moves the files to member.unused.N, and leaves the directory of a member that has never started.
// The WAL's first segment moves last, so after a crash the directory is still an unused cluster.
absl::Status SetAsideUnusedCluster(base::FileSystem& fs, const DataDir& dir);

}  // namespace etcdd::server
