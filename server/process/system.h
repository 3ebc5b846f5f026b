#pragma once

// What the daemon asks of the machine around it: file descriptors and locked memory.
//
// Thread-safe.

#include <cstddef>
#include <cstdint>

#include "absl/status/status.h"
#include "absl/status/statusor.h"

namespace etcdd::server {

// Raises the process's soft limit of descriptors to the hard one, as every program in Go does.
// Returns the limit.
uint64_t RaiseDescriptorLimit();

// Does that, and returns how many connections of clients fit. An error when none do.
absl::StatusOr<size_t> MakeRoomForConnections();

// Keeps all pages of the process in memory from their first use until the allocator gives them back
// (--memory-mlock). An error when the process may not lock as much as it will need: it would fail
// later, in the middle of its work.
absl::Status LockMemory();

}  // namespace etcdd::server
