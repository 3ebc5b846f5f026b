#pragma once

// A data directory on the real machine: what of it a process holds, and whom it belongs to.
//
// Thread-safe: no state. The functions about owners block.

#include <memory>

#include "absl/status/status.h"
#include "server/base/disk/held_paths.h"
#include "server/config/data_dir.h"

namespace etcdd::server {

// Holds the data directory, member, snap, the directories of storages and of the WAL, and the files
// that a member appends to: the WAL's segments and the storage's manifest. It holds nothing else
// there, so that certificates can be renewed and etcd's former files be deleted under a member.
std::shared_ptr<base::HeldPaths> HoldDataDir(const DataDir& dir);

// Whether the system refused access on the way to `status`, or refuses it to the database in `dir`.
// Such files are not damaged.
bool IsAccessRefused(const absl::Status& status, const DataDir& dir);
// `status` and the command that lets this process use `dir`, if another user's files are in the
// way.
absl::Status WithOwnerAdvice(const absl::Status& status, const DataDir& dir);

// For a directory that was just made: warns if only root can use it, and says what to run.
void WarnIfOwnedByRoot(const DataDir& dir);

}  // namespace etcdd::server
