#pragma once

// What we tell RocksDB; why is in README.md. Private to this folder.

#include <cstdint>
#include <memory>

#include "mvcc/backend/backend.h"
#include "rocksdb/cache.h"
#include "rocksdb/listener.h"
#include "rocksdb/options.h"

namespace etcdd::mvcc {

// Values from this size on are kept in blob files, apart from their keys.
inline constexpr uint64_t kBlobBytesMin = 4 << 10;

// A family has no room (Backend::HasRoom) with so many memtables that wait for their flush, or so
// many files in level 0. RocksDB itself holds up writes only some way beyond the former.
inline constexpr int kWaitingMemtablesMax = 3;
inline constexpr int kKeyLevel0FilesMax = 88;
inline constexpr int kOtherLevel0FilesMax = 248;

// Of a blob file, and of a table that a load writes.
inline constexpr uint64_t kFileBytes = 16 << 20;
// Of a table's block before compression.
inline constexpr uint64_t kTableBlockBytes = 16 << 10;
// How much nicer than the process a thread is that compacts.
inline constexpr int kCompactionNice = 5;

// Of all memtables together.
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
