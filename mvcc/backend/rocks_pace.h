#pragma once

// Spreads the writes of flushes and compactions over time. On a disk that limits bytes a second,
// the WAL's syncs wait behind each burst. The limit is unknown, so the rate follows what the store
// takes in. RocksDB's own rate limiter tunes itself by demand, which a burst raises.
//
// Thread-safe. Private to this folder.

#include <cstdint>

#include "absl/base/thread_annotations.h"
#include "absl/synchronization/mutex.h"
#include "absl/time/time.h"

namespace etcdd::mvcc {

// All times are monotonic.
class RocksPace {
 public:
  // Each has the whole rate, so a compaction does not delay a flush.
  enum Job { kFlush, kCompaction, kJobs };
  // While one of these holds, nothing waits.
  enum Haste { kMemtablesFill, kLevel0Fills, kDiskFills, kCallerWaits, kCloses };

  // The store has taken a batch.
  void OnWrite(uint64_t bytes, absl::Duration now);
  void SetHaste(Haste reason, bool holds);
  // Each hint that finds an earlier one unfinished doubles the rate of compactions.
  void OnHint();
  void OnHintsDone();

  // How many bytes to hand to the disk at once: a power of two.
  uint64_t StepBytes() const;
  // How long `job` waits after it has handed `bytes` to the disk.
  absl::Duration PauseAfter(Job job, uint64_t bytes, absl::Duration now);

 private:
  double BytesPerSecond() const ABSL_SHARED_LOCKS_REQUIRED(mu_);

  mutable absl::Mutex mu_;
  double recent_bytes_ ABSL_GUARDED_BY(mu_) = 0;  // of about the second before `last_write_`
  absl::Duration last_write_ ABSL_GUARDED_BY(mu_) = -absl::InfiniteDuration();
  uint32_t haste_ ABSL_GUARDED_BY(mu_) = 0;  // a bit for each reason
  int open_hints_ ABSL_GUARDED_BY(mu_) = 0;
  absl::Duration next_step_[kJobs] ABSL_GUARDED_BY(mu_);
};

}  // namespace etcdd::mvcc
