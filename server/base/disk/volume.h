#pragma once

// File locks and free space, which not every file system offers in the same way. Thread-safe.

#include <cstdint>
#include <optional>

namespace etcdd::base {

// Takes an exclusive lock that belongs to the open file, without waiting. Returns 0, or -1 with
// errno; EAGAIN or EACCES if another holds it. Like etcd, uses flock where OFD locks are missing.
int LockOpenFile(int fd);

// Free bytes on the file system of `fd`; `for_root` includes the reserved blocks. nullopt if the
// file system reports no size, as ramfs and many FUSE drivers do.
std::optional<uint64_t> VolumeFreeBytes(int fd, bool for_root);
// The same for a path, without the reserved blocks.
std::optional<uint64_t> VolumeFreeBytes(const char* path);

}  // namespace etcdd::base
