#pragma once

// Gives the room of deleted records back, in steps of bounded size. Private to this folder.

#include <atomic>
#include <cstdint>
#include <string>

#include "absl/functional/function_ref.h"
#include "mvcc/backend/rocks_pace.h"
#include "mvcc/backend/rocks_reads.h"
#include "mvcc/backend/rocks_regions.h"
#include "mvcc/backend/rocks_space.h"
#include "rocksdb/db.h"

namespace etcdd::mvcc {

struct Cleanup {
  std::string key_bucket_end;  // deleted records up to and including it go; empty: none
  bool other_buckets = false;
  // No view keeps the records that were deleted up to this sequence number.
  uint64_t unseen_up_to = 0;
  uint64_t size_goal_bytes = UINT64_MAX;  // as for Backend::CompactHint
  bool thorough = false;                  // no garbage stays
};

struct CleanupParts {
  rocksdb::DB* db;
  Families families;
  const RocksSpace* space;
  RocksRegions* regions;
  RocksPace* pace;
  absl::FunctionRef<rocksdb::Status()> flush;  // both families
  std::atomic<bool>* canceled;                 // ends the work early, with an error
};

// Blocks for as long as the work takes. NoSpace: the disk had no room for some steps, and all
// others are done. The steps before any other error keep their effect.
rocksdb::Status RemoveGarbage(const CleanupParts& parts, const Cleanup& cleanup);

}  // namespace etcdd::mvcc
