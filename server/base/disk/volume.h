#pragma once

// File locks and free space, which not every file system offers in the same way. Thread-safe.

#include <cstdint>
#include <string>

namespace etcdd::base {

class File;

// Takes an exclusive lock that belongs to the open file, without waiting. Returns 0, or -1 with
// errno; EAGAIN or EACCES if another holds it. Like etcd, uses flock where OFD locks are missing.
int LockOpenFile(int fd);

// The bytes that this process can write to the file system of `fd`. UINT64_MAX if that is not
// known: ramfs and many FUSE drivers report no size. Blocks.
uint64_t VolumeFreeBytesOf(int fd);
// The same for `path`, which need not exist yet.
uint64_t VolumeFreeBytes(std::string path);

// Whether writes to the first `bytes` of a file, which were preallocated, need no free space. False
// on a file system that copies on write, cannot preallocate, or is not known. True for a file that
// is not of the operating system. Blocks.
bool KeepsPreallocation(const File& file, uint64_t bytes);

}  // namespace etcdd::base
