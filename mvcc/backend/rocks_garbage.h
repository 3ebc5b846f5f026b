#pragma once

// Measures the garbage in each table of the key bucket: it looks up each flushed deletion in the
// table that has its record. All results follow from the files, so a restart finds the same.
//
// One thread uses it, and no compaction of the key bucket may run meanwhile. Private to this
// folder.

#include <atomic>
#include <cstdint>
#include <map>
#include <set>
#include <vector>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "mvcc/backend/cleanup_plan.h"
#include "mvcc/backend/rocks_table_scan.h"
#include "rocksdb/metadata.h"
#include "rocksdb/options.h"

namespace etcdd::mvcc {

class GarbageMeter {
 public:
  // Both outlive the meter. `canceled` ends an Update early, with an error.
  GarbageMeter(rocksdb::Env* env, const std::atomic<bool>* canceled);

  // Reads only new tables, and the records of new deletions. Blocks. After an error, a later call
  // goes on where this one has stopped.
  absl::Status Update(const rocksdb::ColumnFamilyMetaData& files);
  // Records compress with the help of their neighbours, so the estimates of Update can drift. This
  // corrects the tables with the most new garbage, and takes a small share of the time. Blocks.
  // Requires: the last Update has succeeded.
  absl::Status Recount();

  // As in CleanupState. `views` has the sequence number of each open view.
  // Requires: the last Update has succeeded.
  std::vector<TableState> States(const std::multiset<uint64_t>& views);
  // The highest number of a table or blob file.
  uint64_t NewestFile() const;

 private:
  struct Table {
    rocksdb::SstFileMetaData file;
    TableContent content;
    uint64_t rewritten_bytes = content.rewritten_bytes.value_or(0);  // of the live records
    int level = 0;
    uint64_t blob_file_bytes = 0;  // its share of the blob files, with values that no table names
    uint64_t measured_up_to = 0;   // `deleted` covers the deletions up to this sequence number
    uint64_t estimated_bytes = 0;  // uncompressed; deleted since the last recount
    std::vector<DeletedRecords> deleted = {};
  };

  absl::Status ListTables(const rocksdb::ColumnFamilyMetaData& files);
  void ShareBlobFiles(const rocksdb::ColumnFamilyMetaData& files);
  absl::Status Measure(const std::vector<const Table*>& with_deletions, Table* table) const;
  absl::Status RecountTable(Table* table) const;
  TableState StateOf(const Table& table, const std::multiset<uint64_t>& views) const;

  const std::atomic<bool>* const canceled_;
  rocksdb::Options options_;
  std::map<uint64_t, Table> tables_;  // by file number
  absl::Duration next_recount_ = -absl::InfiniteDuration();
  uint64_t level0_since_ = UINT64_MAX;  // the lowest sequence number in level 0
};

}  // namespace etcdd::mvcc
