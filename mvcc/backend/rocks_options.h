#pragma once

// The options with which RocksDB is opened. README.md gives the reasons. Private to this folder.

#include <cstdint>
#include <memory>

#include "mvcc/backend/backend.h"
#include "rocksdb/cache.h"
#include "rocksdb/listener.h"
#include "rocksdb/options.h"

namespace etcdd::mvcc {

// Values from this size on are kept in blob files, apart from their keys.
inline constexpr uint64_t kBlobBytesMin = 4 << 10;

// Backend::HasRoom is false once a column family has this many unflushed full memtables, or this
// many files in level 0. RocksDB's own write stall begins only with more memtables.
inline constexpr int kWaitingMemtablesMax = 3;
inline constexpr int kKeyLevel0FilesMax = 88;
inline constexpr int kOtherLevel0FilesMax = 248;

// The target size of a blob file, and of a table that a bulk load writes.
inline constexpr uint64_t kFileBytes = 16 << 20;
// The size of a table's block before compression.
inline constexpr uint64_t kTableBlockBytes = 16 << 10;
// How far the nice value of a compaction thread is above that of the process.
inline constexpr int kCompactionNice = 5;

// The memory limit for all memtables together.
uint64_t MemtablesBytesMax(const BackendMemory& ours);

rocksdb::DBOptions MakeDbOptions(const BackendMemory& ours,
                                 std::shared_ptr<rocksdb::EventListener> listener);

// The families share the cache.
struct FamilyOptions {
  rocksdb::ColumnFamilyOptions other;
  rocksdb::ColumnFamilyOptions key;
  std::shared_ptr<rocksdb::Cache> cache;
};
FamilyOptions MakeFamilyOptions(const BackendMemory& ours);

}  // namespace etcdd::mvcc
