#pragma once

// Replaces the files of a stopped member with new ones, such as those of a restore. The old files
// move to member.replaced.N (docs/volumes.md).
//
// The new files are complete before an old file moves. While files move, the file at
// UnfinishedMarkPath keeps any member from starting. After a crash or an error, call ReplaceMember
// again.
//
// Blocks.

#include <string>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "server/base/file_system.h"
#include "server/config/data_dir.h"

namespace etcdd::server {

// Calls `make` to fill a temporary data directory durably, and moves the result into `target`.
// Returns the path of the old files, or "" if there were none. Returns FailedPrecondition if a
// member runs on `target`.
absl::StatusOr<std::string> ReplaceMember(base::FileSystem& fs, const DataDir& target,
                                          absl::FunctionRef<absl::Status(const DataDir&)> make);

}  // namespace etcdd::server
