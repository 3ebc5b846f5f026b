#include "server/upkeep/index_runner.h"

#include <algorithm>
#include <utility>

#include "mvcc/backend/backend.h"
#include "server/base/disk/disk_budget.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/upkeep/paced_step.h"

namespace etcdd::server {
namespace {

// Each step is followed by a pause of this many times its length.
constexpr int kPauseFactor = 2;
constexpr absl::Duration kPauseMax = absl::Milliseconds(10);

absl::Duration PauseAfter(absl::Duration step) { return std::min(kPauseMax, kPauseFactor * step); }

}  // namespace

void IndexRunner::Start() {
  if (!parts_.store->knows_sizes()) {
    ETCDD_LOG(kInfo, "measuring the values, whose sizes the stored index lacks");
    Measure(absl::ZeroDuration());
  }
  prefetch_ = parts_.store->NewValuePrefetch();
  if (prefetch_ != nullptr) Prefetch(absl::ZeroDuration());
  Check();
}

void IndexRunner::Stop() {
  lifetime_.End();
  if (timer_ != 0) parts_.strand->Cancel(std::exchange(timer_, 0));
  writer_.reset();
  prefetch_.reset();
}

void IndexRunner::OnBatchEnded() {
  if (!awaits_batch_) return;
  writer_ == nullptr ? Check() : Finish();
}

void IndexRunner::OnCompacted() {
  if (writer_ != nullptr) return;
  parts_.strand->Cancel(std::exchange(timer_, 0));
  Check();
}

void IndexRunner::WhenWritten(base::Task done) {
  if (!writes()) return done();
  waiting_.push_back(std::move(done));
}

absl::Status IndexRunner::Trim(bool may_rewrite) {
  const std::unique_ptr<mvcc::Batch> batch = parts_.backend->NewBatch();
  parts_.store->TrimIndex(batch.get(), may_rewrite);
  if (batch->count() == 0) return absl::OkStatus();
  ETCDD_RETURN_IF_ERROR(parts_.backend->Write(*batch));
  parts_.backend->CompactIndexHint();
  return absl::OkStatus();
}

void IndexRunner::Check() {
  awaits_batch_ = !parts_.store->settled();
  if (awaits_batch_) return;
  if (parts_.backend->HasRoom()) {
    // A flush that fills the disk stops the member. Without an index, only the next start is
    // slower.
    const uint64_t free = parts_.database_free_bytes ? parts_.database_free_bytes() : UINT64_MAX;
    const bool fits = base::DivideDisk(free).copy_bytes > parts_.store->stats().key_bytes;
    if (const absl::Status trimmed = Trim(fits); !trimmed.ok()) {
      // The caller still uses this runner, which `on_fatal` destroys.
      return parts_.strand->Post(lifetime_.Guard([this, trimmed] { parts_.on_fatal(trimmed); }));
    }
    if (fits) writer_ = parts_.store->NewIndexWriter();
  }
  if (writer_ != nullptr) {
    began_ = parts_.clock->Monotonic();
    return RunStep(absl::ZeroDuration());
  }
  timer_ = parts_.strand->PostAfter(kIndexCheckInterval, lifetime_.Guard([this] { Check(); }));
}

void IndexRunner::RunStep(absl::Duration pause) {
  const auto step = [backend = parts_.backend](mvcc::IndexWriter& writer) {
    std::unique_ptr<mvcc::Batch> batch = backend->NewBatch();
    const bool more = writer.Step(batch.get());
    return std::pair(std::move(batch), more);
  };
  PostStep(parts_, pause, writer_, step, lifetime_.Guard([this](auto made, absl::Duration took) {
    OnStep(std::move(made.first), made.second, took);
  }));
}

void IndexRunner::OnStep(std::unique_ptr<mvcc::Batch> batch, bool more, absl::Duration took) {
  // On a full disk, the memtables are for the clients.
  const bool awaits_space = parts_.backend->Memtables().flush_awaits_space;
  if (awaits_space || !parts_.backend->HasRoom() || parts_.store->holds_writes()) {
    parts_.strand->PostAfter(
        awaits_space ? kIndexCheckInterval : mvcc::kRoomAwaited,
        lifetime_.Guard([this, batch = std::move(batch), more, took]() mutable {
          OnStep(std::move(batch), more, took);
        }));
    return;
  }
  const absl::Status written = parts_.backend->Write(*batch);
  if (!written.ok()) return parts_.on_fatal(written);
  if (more) return RunStep(PauseAfter(took));
  Finish();
}

void IndexRunner::Finish() {
  awaits_batch_ = !parts_.store->settled();
  if (awaits_batch_) return;
  if (!parts_.backend->HasRoom()) {
    parts_.strand->PostAfter(mvcc::kRoomAwaited, lifetime_.Guard([this] { Finish(); }));
    return;
  }
  const std::unique_ptr<mvcc::Batch> batch = parts_.backend->NewBatch();
  writer_->Finish(batch.get());
  const absl::Status written = parts_.backend->Write(*batch);
  if (!written.ok()) return parts_.on_fatal(written);
  ETCDD_LOG(
      kInfo, "wrote the index for the next start",
      {{"keys", writer_->keys()}, {"took", base::LogDuration(parts_.clock->Monotonic() - began_)}});
  writer_.reset();
  parts_.backend->CompactIndexHint();
  parts_.on_written();
  Check();
  for (base::Task& done : std::exchange(waiting_, {})) done();
}

void IndexRunner::Measure(absl::Duration pause) {
  auto step = [this, alive = lifetime_.token(), parts = parts_] {
    const absl::Duration begin = parts.clock->Monotonic();
    const absl::StatusOr<bool> more = parts.store->MeasureStep();
    const absl::Duration took = parts.clock->Monotonic() - begin;
    parts.strand->Post([this, alive, more, took] {
      if (!alive) return;
      if (!more.ok()) return parts_.on_fatal(more.status());
      if (*more) return Measure(PauseAfter(took));
      ETCDD_LOG(kInfo, "measured the values");
    });
  };
  PostAfter(parts_.background, pause, std::move(step));
}

void IndexRunner::Prefetch(absl::Duration pause) {
  const auto then = [this](const absl::StatusOr<bool>& more, absl::Duration took) {
    if (!more.ok()) return parts_.on_fatal(more.status());
    if (*more) return Prefetch(PauseAfter(took));
    prefetch_.reset();
  };
  PostStep(parts_, pause, prefetch_, std::mem_fn(&mvcc::ValuePrefetch::Step),
           lifetime_.Guard(then));
}

}  // namespace etcdd::server
