#pragma once

// Completes the install of a database snapshot that a stop, a crash or a repair has left open.
//
// Blocks. The data directory is locked, and neither its WAL nor a backend is open.

#include <cstdint>

#include "absl/status/statusor.h"
#include "server/base/clock.h"
#include "server/base/file_system.h"
#include "server/config/data_dir.h"

namespace etcdd::server {

// If raft had accepted a received snapshot, completes its record in the WAL and makes its backend
// the current one. Removes all other received backends. Returns the index of the WAL's newest
// snapshot; 0 without a WAL. If the WAL is corrupt, PartDamagedBy says so.
absl::StatusOr<uint64_t> FinishInterruptedInstall(base::FileSystem& fs, const base::Clock& clock,
                                                  const DataDir& dir);

}  // namespace etcdd::server
