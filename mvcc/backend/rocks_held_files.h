#pragma once

// RocksDB's files, reached through held directories. RocksDB's own file system goes by path, and
// would write and delete in whatever directory has that path. Nothing here falls back to it: what
// is not implemented is not supported. Private to this folder.

#include <memory>

#include "rocksdb/file_system.h"
#include "server/base/disk/held_paths.h"

namespace etcdd::mvcc {

// In the text of the error of a lock that could not be taken.
inline constexpr char kLockAct[] = "take the lock";

// A file is held while it is written. Errors have the codes that RocksDB's own would have.
std::shared_ptr<rocksdb::FileSystem> HeldFiles(std::shared_ptr<base::HeldPaths> held);

}  // namespace etcdd::mvcc
