#pragma once

// Reads single table files of the key bucket, to learn what their entries take on disk. It never
// reads a blob file. All calls block. Private to this folder.

#include <atomic>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "rocksdb/metadata.h"
#include "rocksdb/options.h"

namespace etcdd::mvcc {

struct TableContent {
  uint64_t uncompressed_bytes = 0;
  std::optional<std::string> first_record;  // the first key that is not a deletion
  uint64_t deletion_bytes = 0;              // of the deletions themselves
  bool deletes_own_records = false;         // which a view needed when the table was written
  std::map<uint64_t, uint64_t> blob_bytes;  // that it refers to, by the blob file's number
  std::vector<std::string> split_keys;      // as in TableState
  // Only for a table in which the loader has put large values: what its records take once a rewrite
  // has moved those to blob files. Without this field, the fields of that name below are 0.
  std::optional<uint64_t> rewritten_bytes;
};
// Reads the whole table only if it is the loader's, refers to blob files, or has both records and
// deletions.
absl::StatusOr<TableContent> ReadTableContent(const rocksdb::Options& options,
                                              const rocksdb::SstFileMetaData& table,
                                              const std::atomic<bool>& canceled);

struct DeletedRecords {
  uint64_t sequence = 0;            // of the newest deletion; 0: none
  uint64_t uncompressed_bytes = 0;  // in the table
  uint64_t table_bytes = 0;  // an estimate: what they take when they are compressed by themselves
  uint64_t blob_bytes = 0;
  uint64_t rewritten_bytes = 0;
};
// Finds the records of `table` that `deleting` has deletions for.
// Deletions up to the sequence number `after` do not count. Requires: the table has records.
absl::StatusOr<DeletedRecords> FindDeletedRecords(const rocksdb::Options& options,
                                                  const rocksdb::SstFileMetaData& table,
                                                  const TableContent& content,
                                                  const rocksdb::SstFileMetaData& deleting,
                                                  uint64_t after);

struct LiveBytes {
  uint64_t table_bytes = 0;
  uint64_t rewritten_bytes = 0;
};
// Returns the bytes that the live records of `table` would take in a new table. `deleting` are all
// tables with deletions for it. This reads and compresses the whole table.
absl::StatusOr<LiveBytes> CountLiveBytes(const rocksdb::Options& options,
                                         const rocksdb::SstFileMetaData& table,
                                         const TableContent& content,
                                         const std::vector<rocksdb::SstFileMetaData>& deleting);

}  // namespace etcdd::mvcc
