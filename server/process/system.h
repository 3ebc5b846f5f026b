#pragma once

// What the daemon asks of the machine around it: file descriptors, locked memory and disk space.
//
// Thread-safe.

#include <cstddef>
#include <cstdint>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"

namespace etcdd::server {

// Raises the process's soft limit of descriptors to the hard one (as every program in Go does), and
// returns how many connections of clients fit. An error when none do.
absl::StatusOr<size_t> MakeRoomForConnections();

// Keeps all pages of the process in memory from their first use until the allocator gives them back
// (--memory-mlock). An error when the process may not lock as much as it will need: it would fail
// later, in the middle of its work.
absl::Status LockMemory();

// What this process may still write to the disk that `path` is on; UINT64_MAX: it cannot be told.
uint64_t DiskFreeBytes(const std::string& path);

}  // namespace etcdd::server
