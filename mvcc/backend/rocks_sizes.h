#pragma once

// The sizes of a database and the pressure of its garbage, for callers that must not block. It adds
// writes and flushes to the cleaner's last measurement, because a step can take a while.
//
// Thread-safe. Private to this folder.

#include <atomic>
#include <cstdint>
#include <map>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/synchronization/mutex.h"
#include "mvcc/backend/cleanup_plan.h"
#include "mvcc/backend/rocks_reads.h"
#include "rocksdb/db.h"

namespace etcdd::mvcc {

class RocksSizes {
 public:
  // `db` must outlive this object. At `size_bytes_max`, the member refuses writes.
  // `spare_bytes` is as in GrownBytesMax.
  RocksSizes(rocksdb::DB* db, Families families, uint64_t size_bytes_max, uint64_t spare_bytes)
      : db_(db),
        families_(families),
        size_bytes_max_(size_bytes_max),
        grown_bytes_max_(GrownBytesMax(size_bytes_max, spare_bytes)) {
    OnLoaded();
  }
  uint64_t size_bytes_max() const { return size_bytes_max_; }
  uint64_t grown_bytes_max() const { return grown_bytes_max_; }

  // As in Backend.
  uint64_t all_bytes() const { return all_bytes_ + written_bytes_; }
  uint64_t in_use_bytes() const;
  uint64_t put_bytes_per_second_max() const { return put_bytes_per_second_max_; }
  // As in GarbagePressure.
  double paced_share() const { return paced_share_; }

  void OnWrite(uint64_t bytes) { written_bytes_ += bytes; }
  // Reads the current sizes from RocksDB. OnLoaded, OnFlush and OnMeasured do that too.
  void Refresh();
  // Counts all records in the files as live, until the next measurement.
  void OnLoaded();
  // A flush has added the table with this number to the key bucket. `bytes` includes blob files.
  void OnFlush(uint64_t table, uint64_t bytes);
  // The number of the newest such table.
  uint64_t last_flush() const;
  // The bytes of the memtables, and of the tables that were flushed after this one.
  uint64_t BytesAfter(uint64_t flush) const;
  // Takes a new measurement from the cleaner, which covers the flushes up to `last_flush`.
  void OnMeasured(uint64_t last_flush, const std::vector<TableState>& tables,
                  const GarbagePressure& pressure);

 private:
  void RefreshLocked() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);

  rocksdb::DB* const db_;
  const Families families_;
  const uint64_t size_bytes_max_;
  const uint64_t grown_bytes_max_;

  mutable absl::Mutex mu_;
  uint64_t live_bytes_ ABSL_GUARDED_BY(mu_) = 0;
  GarbagePressure pressure_ ABSL_GUARDED_BY(mu_);
  uint64_t measured_flush_ ABSL_GUARDED_BY(mu_) = 0;
  std::map<uint64_t, uint64_t> later_flushes_ ABSL_GUARDED_BY(mu_);  // bytes, by table

  std::atomic<uint64_t> written_bytes_ = 0;
  std::atomic<uint64_t> all_bytes_ = 0;
  std::atomic<uint64_t> in_use_bytes_ = 0;
  std::atomic<uint64_t> growth_bytes_ = 0;
  std::atomic<uint64_t> put_bytes_per_second_max_ = UINT64_MAX;
  std::atomic<double> paced_share_ = 1;
};

}  // namespace etcdd::mvcc
