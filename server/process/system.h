#pragma once

// What the daemon asks of the machine around it: file descriptors, locked memory, room on the disk,
// and the ear of the service manager.
//
// Thread-safe.

#include <cstddef>
#include <cstdint>
#include <functional>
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

// Sends a message such as "READY=1" to the socket that systemd names in NOTIFY_SOCKET, without
// waiting for a socket that is full. `done` runs within the call, or later on another thread; it
// gets OK as well when there is no socket.
void NotifyServiceManager(const std::string& message,
                          const std::function<void(const absl::Status&)>& done);

}  // namespace etcdd::server
