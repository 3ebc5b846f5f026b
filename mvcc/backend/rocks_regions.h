#pragma once

// Divides the key family into regions: ranges of revisions with a few MiB of records. Compactions
// end their tables where a region ends. So the deletions of each region wait in tables of their
// own, and one region can be rewritten without the others. Regions follow from the present files,
// and are not stored. Private to this folder.

#include <cstdint>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/synchronization/mutex.h"
#include "rocksdb/metadata.h"
#include "rocksdb/sst_partitioner.h"

namespace etcdd::mvcc {

// Of all levels. They point into `family`.
using Tables = std::vector<const rocksdb::SstFileMetaData*>;
Tables TablesOf(const rocksdb::ColumnFamilyMetaData& family);

uint64_t WantedBytes(const rocksdb::BlobMetaData& file);

// RocksDB tells only the oldest blob file of each table. A run is such a file, and the files after
// it that are no table's oldest. Mostly its tables, and no others, refer to all of them.
struct BlobRun {
  Tables tables;
  std::vector<rocksdb::BlobMetaData> files;
  uint64_t wanted_bytes = 0;
  uint64_t wanted_values = 0;
};
// By the number of the first file. The files in `ignored` are in no run.
std::map<uint64_t, BlobRun> BlobRunsOf(const rocksdb::ColumnFamilyMetaData& family,
                                       const std::set<uint64_t>& ignored = {});

// The last key of each region in ascending order. The newest region has no end.
using RegionEnds = std::vector<std::string>;
size_t RegionOf(const RegionEnds& ends, std::string_view key);

// Thread-safe.
class RocksRegions final : public rocksdb::SstPartitionerFactory {
 public:
  void Update(const rocksdb::ColumnFamilyMetaData& family);
  std::shared_ptr<const RegionEnds> ends() const;

  const char* Name() const override { return "RocksRegions"; }
  // RocksDB may hold its mutex, so this cannot ask for the files.
  std::unique_ptr<rocksdb::SstPartitioner> CreatePartitioner(
      const rocksdb::SstPartitioner::Context& context) const override;

 private:
  mutable absl::Mutex mu_;
  // Shared with running compactions.
  std::shared_ptr<const RegionEnds> ends_ ABSL_GUARDED_BY(mu_) = std::make_shared<RegionEnds>();
};

}  // namespace etcdd::mvcc
