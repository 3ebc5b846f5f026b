#pragma once

// What a store needs for its next start and after one, besides requests: the index is written when
// it is due (mvcc/store/index_writer.h), values are measured if the index lacks their sizes, and
// they come back into memory (mvcc/store/value_prefetch.h). All in steps on the background strand,
// with pauses, so that requests do not notice.
//
// Confined to the loop.

#include <functional>
#include <memory>
#include <vector>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "mvcc/store/store.h"
#include "server/base/clock.h"
#include "server/base/lifetime.h"
#include "server/base/strand.h"

namespace etcdd::server {

// How often the runner asks whether the index is due.
inline constexpr absl::Duration kIndexCheckInterval = absl::Seconds(1);

class IndexRunner {
 public:
  // Borrowed; all outlive the runner.
  struct Parts {
    base::Strand* strand = nullptr;
    base::Strand* background = nullptr;
    const base::Clock* clock = nullptr;
    mvcc::Store* store = nullptr;
    mvcc::Backend* backend = nullptr;
    std::function<void(const absl::Status&)> on_fatal;
    // The index is written: a compaction that had to wait for it may begin.
    std::function<void()> on_written;
    std::function<uint64_t()> database_free_bytes = nullptr;  // of its disk; null: unlimited
  };
  explicit IndexRunner(Parts parts) : parts_(std::move(parts)) {}
  ~IndexRunner() { Stop(); }

  void Start();
  // Lets go of the store, as CompactionRunner::Stop does.
  void Stop();
  // As CompactionRunner::OnBatchEnded.
  void OnBatchEnded();
  // Begins to write the index if that is due. Compactions may follow each other without a gap.
  void OnCompacted();
  bool writes() const { return writer_ != nullptr; }
  // Runs `done` when the index is not being written. Stop drops it.
  void WhenWritten(base::Task done);

 private:
  void Check();
  absl::Status Trim(bool may_rewrite);
  void RunStep(absl::Duration pause);
  void OnStep(std::unique_ptr<mvcc::Batch> batch, bool more, absl::Duration took);
  void Finish();
  void Measure(absl::Duration pause);
  void Prefetch(absl::Duration pause);

  const Parts parts_;
  std::shared_ptr<mvcc::IndexWriter> writer_;
  std::shared_ptr<mvcc::ValuePrefetch> prefetch_;
  std::vector<base::Task> waiting_;
  absl::Duration began_;
  base::TimerId timer_ = 0;
  bool awaits_batch_ = false;  // Check or Finish has found one open
  base::Lifetime lifetime_;
};

}  // namespace etcdd::server
