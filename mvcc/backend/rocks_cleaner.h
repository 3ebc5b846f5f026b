#pragma once

// The control loop of the cleanup (ADR 0030), on a thread of its own. Each iteration measures the
// garbage, asks PlanCleanup for a step, publishes the sizes and rates, and runs the step.
//
// Thread-safe. Private to this folder.

#include <atomic>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <optional>

#include "absl/base/thread_annotations.h"
#include "absl/status/statusor.h"
#include "absl/synchronization/mutex.h"
#include "absl/time/time.h"
#include "mvcc/backend/backend.h"
#include "mvcc/backend/cleanup_plan.h"
#include "mvcc/backend/rocks_compaction.h"
#include "mvcc/backend/rocks_garbage.h"
#include "mvcc/backend/rocks_sizes.h"
#include "server/base/strand.h"

namespace etcdd::mvcc {

class RocksCleaner {
 public:
  // All outlive the cleaner.
  struct Parts {
    CompactionParts compaction;
    RocksSizes* sizes;
    const OpenViews* views;
    uint64_t quota_bytes;
    std::function<rocksdb::Status()> flush;
    std::function<absl::Status()> health;  // an error ends all work
    std::function<void(const absl::Status&)> on_corruption;
  };
  explicit RocksCleaner(Parts parts);

  // Waits for the running step, and drops the callbacks of Defragment. Afterwards, nothing may call
  // the next four methods. Requires: `canceled` is set.
  void Stop();

  void OnNewFiles();
  // As Backend::CompactHint, CompactIndexHint and WhenCompacted.
  void OnDeleted(uint64_t bytes);
  void OnIndexDeleted();
  void Defragment(Backend::Compacted done);

  uint64_t UnmeasuredGarbageBytes() const;
  bool awaits_disk_space() const { return awaits_disk_space_; }
  // Whether a defragmentation is pending. A client waits for it, so it must not be throttled.
  bool is_awaited() const { return defragmentations_count_ > 0; }

 private:
  struct Hint {
    uint64_t sequence = 0;
    uint64_t deleted_bytes = 0;  // with those of all earlier hints
  };
  struct Defragmentation {
    uint64_t sequence = 0;  // it waits for the views below this number
    Backend::Compacted done;
  };

  void RunAfter(absl::Duration delay);
  void Run();
  // Returns whether it has made a step. ResourceExhausted: no due step fits on the disk.
  absl::StatusOr<bool> Iterate();
  absl::Status RemoveAllGarbage();
  void FlushDeletions();
  absl::Status Flush();  // on either thread
  // Returns the part of deleted_bytes_ that is in the files: at least `known_bytes`.
  uint64_t TakeFlushedHints(uint64_t known_bytes);
  // Updates `state_`, and publishes the result.
  absl::StatusOr<CleanupPlan> MeasureAndPlan();
  absl::Status Execute(const CleanupStep& step);
  absl::Status CleanOtherBuckets();
  absl::Status CleanupStatus(const rocksdb::Status& status) const;
  bool HasViewBelow(uint64_t sequence) const;
  void Report(const absl::Status& status);

  const Parts parts_;
  rocksdb::DB* const db_;
  // The sum of OnDeleted, and the parts of it that are certainly flushed and measured. All only
  // grow.
  std::atomic<uint64_t> deleted_bytes_ = 0;
  std::atomic<uint64_t> flushed_deleted_bytes_ = 0;
  std::atomic<uint64_t> measured_deleted_bytes_ = 0;
  absl::Mutex hints_mu_;
  std::deque<Hint> hints_ ABSL_GUARDED_BY(hints_mu_);  // those that may not be flushed
  absl::Mutex flush_mu_;                               // the newest flush stores its sum last
  std::atomic<bool> is_flushing_ = false;
  std::atomic<bool> has_measured_ = false;
  std::atomic<bool> have_files_changed_ = true;
  std::atomic<bool> awaits_disk_space_ = false;
  std::atomic<int> defragmentations_count_ = 0;

  // Confined to the strand.
  GarbageMeter meter_;
  CleanupState state_;
  uint64_t measured_flush_ = 0;
  // The size of a step that ran out of disk space. Smaller steps run before it is tried again.
  uint64_t failed_step_bytes_ = UINT64_MAX;
  std::optional<uint64_t> index_deleted_at_;  // a sequence number
  std::deque<Defragmentation> defragmentations_;
  absl::StatusCode last_code_ = absl::StatusCode::kOk;
  base::TimerId timer_ = 0;
  absl::Duration timer_delay_ = absl::InfiniteDuration();

  // Tasks use the raw pointers, which stay set while Stop() destroys the threads.
  std::unique_ptr<base::Strand> flush_thread_ = base::NewThreadStrand("etcdd-flush");
  base::Strand* const flush_strand_ = flush_thread_.get();
  std::unique_ptr<base::Strand> thread_ = base::NewThreadStrand("etcdd-compact");
  base::Strand* const strand_ = thread_.get();
};

}  // namespace etcdd::mvcc
