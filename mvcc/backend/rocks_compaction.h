#pragma once

// Carries out the steps of cleanup_plan.h as RocksDB's manual compactions. Each compaction is
// atomic, so a failed step or a crash loses nothing. Private to this folder.

#include <atomic>
#include <memory>
#include <string>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/synchronization/mutex.h"
#include "mvcc/backend/cleanup_plan.h"
#include "mvcc/backend/rocks_reads.h"
#include "mvcc/backend/rocks_space.h"
#include "rocksdb/db.h"
#include "rocksdb/sst_partitioner.h"

namespace etcdd::mvcc {

// Tells the compactions of the key bucket where to begin new tables. Thread-safe.
class TableCuts final : public rocksdb::SstPartitionerFactory {
 public:
  void Set(const std::vector<std::string>& cuts);

  const char* Name() const override { return "TableCuts"; }
  std::unique_ptr<rocksdb::SstPartitioner> CreatePartitioner(
      const rocksdb::SstPartitioner::Context& context) const override;

 private:
  mutable absl::Mutex mu_;
  std::vector<std::string> cuts_ ABSL_GUARDED_BY(mu_);
};

struct CompactionParts {
  rocksdb::DB* db;
  Families families;
  RocksSpace* space;
  TableCuts* cuts;
  std::atomic<bool>* canceled;
};

// Both block, and may flush. NoSpace: the disk has filled up meanwhile.
rocksdb::Status RunStep(const CompactionParts& parts, const CleanupStep& step);
rocksdb::Status RewriteOtherBuckets(const CompactionParts& parts);

}  // namespace etcdd::mvcc
