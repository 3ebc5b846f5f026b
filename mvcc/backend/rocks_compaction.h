#pragma once

// Gives the room of deleted records back, in steps of bounded size. Private to this folder.

#include <atomic>
#include <cstdint>
#include <string>
#include <vector>

#include "mvcc/backend/rocks_reads.h"
#include "mvcc/backend/rocks_space.h"
#include "rocksdb/db.h"
#include "rocksdb/metadata.h"

namespace etcdd::mvcc {

// A blob file goes when nothing in it is wanted any more; what is still wanted can be copied out of
// the oldest files. Returns how many of them to empty: those that give back at least what is
// written for them, with `table_bytes`. If the garbage exceeds `garbage_bytes_max`, then also as
// many as leave half of that.
size_t BlobFilesToEmpty(const std::vector<rocksdb::BlobMetaData>& files, uint64_t table_bytes,
                        uint64_t garbage_bytes_max);

struct Cleanup {
  std::string key_bucket_end;  // deleted records up to and including it go; empty: none
  bool other_buckets = false;
  // No view keeps the records that were deleted up to this sequence number.
  uint64_t unseen_up_to = 0;
  uint64_t size_goal_bytes = UINT64_MAX;  // as for Backend::CompactHint
  bool thorough = false;                  // no garbage stays in blob files
};

// Blocks for as long as the work takes; `*canceled` ends it early, with an error. NoSpace: the disk
// has no room for the next step. The steps before an error keep their effect.
rocksdb::Status RemoveGarbage(rocksdb::DB* db, const Families& families, const RocksSpace& space,
                              const Cleanup& cleanup, std::atomic<bool>* canceled);

}  // namespace etcdd::mvcc
