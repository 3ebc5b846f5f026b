#pragma once

// Moves the files of a stopped member out of the way, and keeps them. Mount
// points, symbolic links and the operator's own files stay where they are.
//
// Blocks.

#include <string>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "server/base/file_system.h"
#include "server/config/data_dir.h"

namespace etcdd::server {

// The names in the WAL's directory that the WAL has made, the first segment after all others.
absl::StatusOr<std::vector<std::string>> WalFileNames(base::FileSystem& fs, const DataDir& dir);

// The paths of all directories with data that was set aside.
std::vector<std::string> SetAsideDirs(base::FileSystem& fs, const DataDir& dir);

inline std::string BlockedRestorePath(const DataDir& dir) {
  return base::JoinPath(dir.MemberDir(), kBlockedRestoreName);
}

// Moves the database, the rest of member/snap and then the WAL to `aside`, which gets the layout of
// `member`. It is durable but not atomic: after a crash, call it again before a member starts.
// Requires: this process has locked the directory, and the database is closed.
absl::Status MoveMemberFiles(base::FileSystem& fs, const DataDir& dir, const std::string& aside);

// Moves a cluster of one that no client has written to, such as that of a package's first start, to
// member.unused.N inside `member`, so that a script which deletes that finds the directory empty.
// After a crash the directory is still an unused cluster. Requires the same.
absl::Status SetAsideUnusedCluster(base::FileSystem& fs, const DataDir& dir);

// The next two take the lock, and move the old files to member.replaced.N. Meanwhile the file at
// UnfinishedMarkPath keeps any member from starting. After a crash or an error, call them again.

// Leaves the directory of a member that has never started. Returns what ReplaceMember does.
absl::StatusOr<std::string> SetAsideMember(base::FileSystem& fs, const DataDir& target);

// Calls `make` to fill a temporary data directory durably, and then moves the result into `target`.
// Returns the path of the old files, or "" if there were none. Returns FailedPrecondition if a
// member runs on `target`.
absl::StatusOr<std::string> ReplaceMember(base::FileSystem& fs, const DataDir& target,
                                          absl::FunctionRef<absl::Status(const DataDir&)> make);

}  // namespace etcdd::server
