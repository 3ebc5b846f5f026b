#pragma once

// Estimates from a list of files where the key family has garbage, and what its removal costs.
// Private to this folder.

#include <cstdint>
#include <string>
#include <vector>

#include "mvcc/backend/rocks_regions.h"
#include "rocksdb/metadata.h"

namespace etcdd::mvcc {

// A compaction of the keys from `first` up to and including `last`.
struct CleanupStep {
  std::string first;
  std::string last;
  uint64_t written_bytes = 0;
  uint64_t freed_bytes = 0;
  bool pays = false;      // worth its writes although there is room
  bool may_help = false;  // worth them near a limit

  double yield() const {
    return static_cast<double>(freed_bytes) / static_cast<double>(written_bytes + 1);
  }
};

// The steps for the regions with deletions up to `end`, or with many tables; the best yield first.
// Requires: `num_entries` and `num_deletions` of the tables are filled in.
std::vector<CleanupStep> TableSteps(const rocksdb::ColumnFamilyMetaData& family,
                                    const RegionEnds& ends, const std::string& end);

// A blob file goes when nothing in it is wanted any more. RocksDB can copy what is wanted out of
// the oldest files of a region. Returns how many to empty: those that give back at least what is
// written for them, with `table_bytes`. If there are none, but `must`, then all that have garbage.
size_t BlobFilesToEmpty(const std::vector<rocksdb::BlobMetaData>& files, uint64_t table_bytes,
                        bool must);

}  // namespace etcdd::mvcc
