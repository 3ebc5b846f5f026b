#pragma once

// File locks and free space, which not every file system offers in the same way. Thread-safe.

#include <cstdint>
#include <string>

namespace etcdd::base {

// Takes an exclusive lock that belongs to the open file, without waiting. Returns 0, or -1 with
// errno; EAGAIN or EACCES if another holds it. Like etcd, uses flock where OFD locks are missing.
int LockOpenFile(int fd);

// The bytes that this process can write to the file system of `fd`. UINT64_MAX if that is not
// known: ramfs and many FUSE drivers report no size. Blocks.
uint64_t VolumeFreeBytesOf(int fd);
// The same for `path`, which need not exist yet.
uint64_t VolumeFreeBytes(std::string path);

}  // namespace etcdd::base
