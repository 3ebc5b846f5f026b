#pragma once

// A RocksDB file system that reaches files through open directory descriptors (base::HeldPaths).
// RocksDB's default one uses paths, so if the directory were moved or replaced, it would write and
// delete in the wrong one. No file access falls back to it. Private to this folder.

#include <memory>

#include "rocksdb/file_system.h"
#include "server/base/disk/held_paths.h"

namespace etcdd::mvcc {

// The error of a failed LockFile contains this text, so that callers can recognize it.
inline constexpr char kLockAct[] = "take the lock";

// Registers each file with `held` while it is open for writing. Errors have the same codes as those
// of RocksDB's default file system.
std::shared_ptr<rocksdb::FileSystem> HeldFiles(std::shared_ptr<base::HeldPaths> held);

}  // namespace etcdd::mvcc
