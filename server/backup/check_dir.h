#pragma once

// Checks a stopped member's data directory for corruption: its database, WAL and snapshot files. It
// reports each corrupt or missing file, and the data lost with it. Changes nothing. Blocks.

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "server/backup/offline.h"
#include "server/base/file_system.h"
#include "server/config/data_dir.h"

namespace etcdd::backup {

struct Finding {
  std::string file;  // path
  std::string what;  // the fault and its place in the file
  std::string lost;  // which revisions, keys or entries are concerned; empty: none
};

struct DirReport {
  std::vector<Finding> findings;  // empty: the directory is intact
  // These figures describe the readable data.
  int64_t revision = 0;
  int64_t compact_revision = -1;
  uint64_t records = 0;  // revisions of keys
  uint64_t index = 0;    // the last raft index applied to the database
  uint64_t last_index = 0;
};

// Locks the directory, so that no member can start on it while the returned file is open. Returns
// null if there is no lock file, and creates none. FailedPrecondition: a member runs on it.
absl::StatusOr<std::unique_ptr<base::File>> LockUnused(base::FileSystem& fs,
                                                       const server::DataDir& dir);

// FailedPrecondition: a member runs on the directory, or it is not etcdd's.
absl::StatusOr<DirReport> CheckDir(const Offline& offline, const server::DataDir& dir);

}  // namespace etcdd::backup
