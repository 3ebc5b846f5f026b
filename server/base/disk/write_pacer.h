#pragma once

// Slows down a large background job, so that the WAL's syncs do not queue behind its writes.
//
// A disk does not report its limit, so each job searches for it. The job starts slowly, speeds up
// while the WAL's syncs stay fast, and slows down when they stall. It may always write 8 MiB/s more
// than the WAL does, so it finishes under any load. While the WAL is idle, it has no limit.
// A sync is no stall if the disk often takes as long while no job runs.
//
//   WritePacer pacer;
//   for (...) {
//     file->WriteAt(offset, piece);
//     pacer.Wait(piece.size());
//   }

#include <cstdint>
#include <optional>

#include "absl/time/time.h"

namespace etcdd::base {

// Totals of a WAL's syncs. Points in time are those of Clock::Monotonic.
struct WalSyncs {
  void Add(absl::Duration begin, absl::Duration end, uint64_t synced_bytes);

  uint64_t bytes = 0;      // only grows
  absl::Duration stalled;  // what syncs took beyond their usual time; only grows
  absl::Duration usual;    // a recent mean, which outliers hardly move
  absl::Duration last_end = -absl::InfiniteDuration();
  // The recent mean of the syncs that no job has disturbed, and their mean deviation from it.
  absl::Duration undisturbed;
  absl::Duration deviation;
  absl::Duration last_job_step = -absl::InfiniteDuration();
};

// Counts its own lifetime as a sync of this process's WAL. Only real files use it, so no job waits
// in the simulator. Any thread may create one.
class WalSyncTimer {
 public:
  explicit WalSyncTimer(uint64_t bytes);
  ~WalSyncTimer();
  WalSyncTimer(const WalSyncTimer&) = delete;
  WalSyncTimer& operator=(const WalSyncTimer&) = delete;

 private:
  const uint64_t bytes_;
  const absl::Duration begin_;
};

// Paces one job, or several in a row. One thread at a time uses it, and never the loop.
class WritePacer {
 public:
  static constexpr double kBytesPerSecondMin = 8 << 20;
  static constexpr uint64_t kStepBytes = 64 << 10;

  // Counts `bytes` as written. About once in a step, it blocks: for at most their time at
  // kBytesPerSecondMin.
  void Wait(uint64_t bytes);
  // The same, but the caller waits for the returned time.
  absl::Duration DelayAfter(uint64_t bytes);
  // Returns how long a step blocks at the time `now`. The caller must wait that long.
  absl::Duration NextDelay(uint64_t bytes, absl::Duration now, const WalSyncs& wal);

 private:
  double bytes_per_second_ = kBytesPerSecondMin;
  uint64_t step_bytes_ = 0;
  uint64_t free_bytes_ = 0;       // that the WAL has written, and the job has not matched yet
  std::optional<WalSyncs> seen_;  // at the last step
  absl::Duration resumed_;        // when the last wait ended
};

}  // namespace etcdd::base
