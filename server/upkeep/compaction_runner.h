#pragma once

// Runs the physical removal that follows an accepted compaction: steps on the background strand,
// their batches written on the loop, pauses in between so that requests do not notice
// (KV-072, KV-075). Between compactions the same happens with the store's index (index_runner.h):
// one of the two at a time.
//
// Confined to the loop.

#include <cstdint>
#include <functional>
#include <memory>
#include <utility>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "absl/time/time.h"
#include "mvcc/store/store.h"
#include "server/base/clock.h"
#include "server/base/lifetime.h"
#include "server/base/strand.h"
#include "server/upkeep/index_runner.h"

namespace etcdd::server {

struct ServerMetrics;

// Unless --compaction-sleep-interval says how long to pause, a step is followed by a pause this
// many times its own length, up to a limit: removal takes a fixed small share of one core however
// fast it is.
inline constexpr int kCompactionPauseFactor = 3;

class CompactionRunner {
 public:
  struct Parts {
    base::Strand* strand = nullptr;
    base::Strand* background = nullptr;
    const base::Clock* clock = nullptr;
    mvcc::Store* store = nullptr;
    mvcc::Backend* backend = nullptr;
    ServerMetrics* metrics = nullptr;
    std::function<void(const absl::Status&)> on_fatal;
    // The batch that ends a compaction says what is left (applied_revision.h).
    std::function<void(mvcc::Batch*)> put_progress;
    std::function<uint64_t()> database_free_bytes = nullptr;  // of its disk; null: unlimited
  };
  // `pause` above 0: before each step that removes records.
  CompactionRunner(Parts parts, absl::Duration pause_max, absl::Duration pause)
      : parts_(std::move(parts)), pause_max_(pause_max), pause_(pause) {}

  // Starts the pending compaction, if there is one and none runs. Called after the batch with the
  // compaction was finished, and once at start.
  void Kick();
  // Apply has finished a batch. What writes down the store's whole state waits for this moment:
  // long changes may follow each other so that a batch is open whenever a timer looks.
  void OnBatchEnded();

  // Runs `done` once everything up to `revision` is removed (at once if it is).
  void WhenFinished(int64_t revision, absl::AnyInvocable<void()> done);
  // As IndexRunner::WhenWritten.
  void WhenIndexWritten(base::Task done);

  // A member that catches up has applied a batch of about so many bytes of memory.
  void OnBacklogApplied(uint64_t bytes);
  // Whether that member is so far ahead of the removal that it must wait for its end. The removal
  // makes no pauses then.
  bool holds_up_backlog() const { return holds_up_backlog_ && !stopped_; }

  bool awaited() const { return !waiting_.empty(); }
  // Lets go of the compaction in progress: the store is about to be closed, or its content
  // replaced. Afterwards the background strand must have had a turn, or be joined, before that
  // happens.
  void Stop() {
    stopped_ = true;
    last_step_ = nullptr;
    compaction_.reset();
    index_.reset();
  }
  // Those who wait, for the runner that takes this one's place.
  using Waiting = std::vector<std::pair<int64_t, absl::AnyInvocable<void()>>>;
  Waiting TakeWaiting() { return std::exchange(waiting_, {}); }

 private:
  void RunStep(absl::Duration pause);
  void OnStep(std::unique_ptr<mvcc::Batch> batch, absl::StatusOr<bool> more, absl::Duration took);
  void Finished();
  // A compaction runs, or waits only for the index. One that a reader holds up does not count.
  bool IsBusy() const;

  const Parts parts_;
  const absl::Duration pause_max_;
  const absl::Duration pause_;
  std::shared_ptr<mvcc::Compaction> compaction_;
  std::unique_ptr<IndexRunner> index_;  // from the first Kick on
  absl::Duration started_;
  Waiting waiting_;
  base::Task last_step_;        // waits for the end of a batch
  uint64_t unflushed_bytes_ = 0;  // written since a flush began to wait for disk space
  uint64_t backlog_bytes_ = 0;  // applied since there was nothing to remove
  bool holds_up_backlog_ = false;
  bool stopped_ = false;
  base::Lifetime lifetime_;
};

}  // namespace etcdd::server
