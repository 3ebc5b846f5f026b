#include "server/upkeep/compaction_runner.h"

#include <algorithm>

#include "mvcc/backend/backend.h"
#include "server/base/failpoint.h"
#include "server/base/log.h"
#include "server/metrics/server_metrics.h"
#include "server/upkeep/paced_step.h"

namespace etcdd::server {
namespace {

constexpr absl::Duration kDiskSpaceAwaited = absl::Milliseconds(100);
// Without space for a flush, compactions may fill this part of a memtable. The rest is for clients.
constexpr uint64_t kPartOfMemtable = 4;
constexpr uint64_t kMemtableBytesPerRecord = 32;  // beside its key

}  // namespace

void CompactionRunner::Kick() {
  if (stopped_) return;
  if (index_ == nullptr) {
    index_ = std::make_unique<IndexRunner>(
        IndexRunner::Parts{parts_.strand, parts_.background, parts_.clock, parts_.store,
                           parts_.backend, parts_.on_fatal, [this] { Kick(); },
                           parts_.database_free_bytes});
    index_->Start();
  }
  if (compaction_ != nullptr) return;
  compaction_ = parts_.store->NewCompaction();
  if (!IsBusy()) {
    backlog_bytes_ = 0;
    holds_up_backlog_ = false;
  }
  if (compaction_ == nullptr) return;
  started_ = parts_.clock->Monotonic();
  RunStep(absl::ZeroDuration());
}

void CompactionRunner::OnBatchEnded() {
  if (last_step_ != nullptr) std::exchange(last_step_, nullptr)();
  if (index_ != nullptr) index_->OnBatchEnded();
}

void CompactionRunner::WhenFinished(int64_t revision, absl::AnyInvocable<void()> done) {
  if (parts_.store->finished_compact_revision() >= revision) {
    done();
    return;
  }
  waiting_.emplace_back(revision, std::move(done));
}

void CompactionRunner::WhenIndexWritten(base::Task done) {
  index_ == nullptr ? done() : index_->WhenWritten(std::move(done));
}

bool CompactionRunner::IsBusy() const {
  return compaction_ != nullptr ||
         (index_ != nullptr && index_->writes() &&
          parts_.store->compact_revision() > parts_.store->finished_compact_revision());
}

// Each compaction passes all keys. If apply waited for every one, a large store that is compacted
// often would never catch up.
void CompactionRunner::OnBacklogApplied(uint64_t bytes) {
  constexpr uint64_t kKeyBytesPerByteAhead = 16;
  if (!IsBusy()) return;
  backlog_bytes_ += bytes;
  holds_up_backlog_ = backlog_bytes_ > parts_.store->stats().key_bytes / kKeyBytesPerByteAhead;
}

void CompactionRunner::RunStep(absl::Duration pause) {
  const auto step = [backend = parts_.backend](mvcc::Compaction& compaction) {
    ETCDD_FAILPOINT(compactAfterAcquiredBatchTxLock);
    std::unique_ptr<mvcc::Batch> batch = backend->NewBatch();
    absl::StatusOr<bool> more = compaction.Step(batch.get());
    return std::pair(std::move(batch), std::move(more));
  };
  const auto then = [this](auto made, absl::Duration took) {
    if (!stopped_) OnStep(std::move(made.first), std::move(made.second), took);
  };
  PostStep(parts_, pause, compaction_, step, lifetime_.Guard(then));
}

void CompactionRunner::OnStep(std::unique_ptr<mvcc::Batch> batch, absl::StatusOr<bool> more,
                              absl::Duration took) {
  const bool is_last = more.ok() && !*more;
  // The loop would block on full memtables, or behind the worker's write of a held batch.
  const mvcc::MemtableUsage memtables = parts_.backend->Memtables();
  if (!memtables.flush_awaits_space) unflushed_bytes_ = 0;
  const bool awaits_flush = unflushed_bytes_ > memtables.memtable_bytes_max / kPartOfMemtable;
  if (more.ok() &&
      (awaits_flush || !parts_.backend->HasRoom() || (*more && parts_.store->holds_writes()))) {
    auto again = [this, batch = std::move(batch), is_last, took]() mutable {
      if (!stopped_) OnStep(std::move(batch), /*more=*/!is_last, took);
    };
    parts_.strand->PostAfter(awaits_flush ? kDiskSpaceAwaited : mvcc::kRoomAwaited,
                             lifetime_.Guard(std::move(again)));
    return;
  }
  if (is_last && !parts_.store->settled()) {
    last_step_ = [this, batch = std::move(batch), took]() mutable {
      OnStep(std::move(batch), /*more=*/false, took);
    };
    return;
  }
  parts_.metrics->compaction_step_ms.Observe(absl::ToDoubleMilliseconds(took));
  unflushed_bytes_ += batch->bytes() + batch->count() * kMemtableBytesPerRecord;
  absl::Status status = more.status();
  if (status.ok() && batch->count() > 0) {
    if (is_last) {
      parts_.store->TakeOffRemoved(compaction_.get());
      parts_.put_progress(batch.get());
      ETCDD_FAILPOINT(compactBeforeSetFinishedCompact);
    }
    ETCDD_FAILPOINT(compactBeforeCommitBatch);
    status = parts_.backend->Write(*batch);
    ETCDD_FAILPOINT(compactAfterCommitBatch);
  }
  if (!status.ok()) {
    parts_.on_fatal(status);
    return;
  }
  if (*more && holds_up_backlog_) {
    RunStep(absl::ZeroDuration());
  } else if (*more) {
    const bool told = pause_ > absl::ZeroDuration() && compaction_->removes_next();
    RunStep(told ? pause_ : std::min(pause_max_, kCompactionPauseFactor * took));
  } else {
    Finished();
  }
}

void CompactionRunner::Finished() {
  ETCDD_FAILPOINT(compactAfterSetFinishedCompact);
  compaction_->Finish();
  const absl::Duration whole = parts_.clock->Monotonic() - started_;
  parts_.metrics->compaction_ms.Observe(absl::ToDoubleMilliseconds(whole));
  parts_.metrics->compacted_keys.Add(compaction_->removed());
  parts_.metrics->last_compaction_seconds.Set(
      absl::ToDoubleSeconds(parts_.clock->Wall() - absl::UnixEpoch()));
  ETCDD_LOG(kInfo, "finished scheduled compaction",
            {{"compact-revision", compaction_->revision()},
             {"took", base::LogDuration(whole)},
             {"number-of-keys-compacted", compaction_->removed()},
             {"current-db-size-bytes", parts_.backend->SizeBytes()},
             {"current-db-size-in-use-bytes", parts_.backend->SizeInUseBytes()}});
  compaction_.reset();
  index_->OnCompacted();
  const int64_t finished = parts_.store->finished_compact_revision();
  auto ready = std::stable_partition(waiting_.begin(), waiting_.end(), [&](const auto& waiting) {
    return waiting.first > finished;
  });
  std::vector<std::pair<int64_t, absl::AnyInvocable<void()>>> done(
      std::make_move_iterator(ready), std::make_move_iterator(waiting_.end()));
  waiting_.erase(ready, waiting_.end());
  for (auto& [revision, callback] : done) callback();
  Kick();
}

}  // namespace etcdd::server
