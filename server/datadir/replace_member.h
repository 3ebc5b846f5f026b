#pragma once

// Puts a new member in the place of a stopped one, whose files are set aside (docs/volumes.md).
//
// The new member is complete before an old file moves. While files move, the mark of
// UnfinishedMarkPath lets no member start. After a crash or an error, call ReplaceMember again.
//
// Blocks.

#include <string>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "server/base/file_system.h"
#include "server/config/data_dir.h"

namespace etcdd::server {

// `make` makes a durable member in the new data directory that it is given. Returns where the old
// files are; empty if there were none. FailedPrecondition: a member runs on `target`.
absl::StatusOr<std::string> ReplaceMember(base::FileSystem& fs, const DataDir& target,
                                          absl::FunctionRef<absl::Status(const DataDir&)> make);

}  // namespace etcdd::server
