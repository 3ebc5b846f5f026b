#pragma once

// Checks at a start that no volume is mounted over the member's files.
//
// Earlier releases renamed `member` to member.etcd in an in-place migration. A volume mounted at
// member/wal or member/snap moved with it, and the member wrote to the parent disk instead. Once
// the volume is mounted at its usual place again, etcd's old files hide the member's
// (docs/upgrades.md).
//
// Blocks.

#include "absl/status/status.h"
#include "server/base/file_system.h"
#include "server/config/data_dir.h"

namespace etcdd::server {

// FailedPrecondition, with the remedy, if a volume hides the member's files: a repair or a salvage
// would lose their writes. Logs a warning while the volume is still in member.etcd.
absl::Status CheckNoHiddenFiles(base::FileSystem& fs, const DataDir& dir);

}  // namespace etcdd::server
