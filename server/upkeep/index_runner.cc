#include "server/upkeep/index_runner.h"

#include <algorithm>
#include <utility>

#include "server/base/log.h"

namespace etcdd::server {
namespace {

// Each step is followed by a pause of this many times its length.
constexpr int kPauseFactor = 2;
constexpr absl::Duration kPauseMax = absl::Milliseconds(10);

absl::Duration PauseAfter(absl::Duration step) { return std::min(kPauseMax, kPauseFactor * step); }

void PostAfter(base::Strand* strand, absl::Duration pause, base::Task task) {
  if (pause > absl::ZeroDuration()) {
    strand->PostAfter(pause, std::move(task));
  } else {
    strand->Post(std::move(task));
  }
}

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

void IndexRunner::Check() {
  awaits_batch_ = parts_.store->batch_open();
  if (awaits_batch_) return;
  writer_ = parts_.store->NewIndexWriter();
  if (writer_ != nullptr) {
    began_ = parts_.clock->Monotonic();
    return RunStep(absl::ZeroDuration());
  }
  timer_ = parts_.strand->PostAfter(kIndexCheckInterval, lifetime_.Guard([this] { Check(); }));
}

void IndexRunner::RunStep(absl::Duration pause) {
  // Between steps only this object holds the writer, so that it can be let go of.
  auto step = [this, alive = lifetime_.token(), parts = parts_,
               weak = std::weak_ptr<mvcc::IndexWriter>(writer_)] {
    const std::shared_ptr<mvcc::IndexWriter> writer = weak.lock();
    if (writer == nullptr) return;
    const absl::Duration begin = parts.clock->Monotonic();
    std::unique_ptr<mvcc::Batch> batch = parts.backend->NewBatch();
    const bool more = writer->Step(batch.get());
    const absl::Duration took = parts.clock->Monotonic() - begin;
    parts.strand->Post([this, alive, batch = std::move(batch), more, took]() mutable {
      if (alive) OnStep(std::move(batch), more, took);
    });
  };
  PostAfter(parts_.background, pause, std::move(step));
}

void IndexRunner::OnStep(std::unique_ptr<mvcc::Batch> batch, bool more, absl::Duration took) {
  if (!parts_.backend->HasRoom()) {
    parts_.strand->PostAfter(
        mvcc::kRoomAwaited, lifetime_.Guard([this, batch = std::move(batch), more, took]() mutable {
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
  awaits_batch_ = parts_.store->batch_open();
  if (awaits_batch_) return;
  const std::unique_ptr<mvcc::Batch> batch = parts_.backend->NewBatch();
  writer_->Finish(batch.get());
  const absl::Status written = parts_.backend->Write(*batch);
  if (!written.ok()) return parts_.on_fatal(written);
  ETCDD_LOG(
      kInfo, "wrote the index for the next start",
      {{"keys", writer_->keys()}, {"took", base::LogDuration(parts_.clock->Monotonic() - began_)}});
  writer_.reset();
  parts_.on_written();
  Check();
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
  auto step = [this, alive = lifetime_.token(), parts = parts_,
               weak = std::weak_ptr<mvcc::ValuePrefetch>(prefetch_)] {
    const std::shared_ptr<mvcc::ValuePrefetch> prefetch = weak.lock();
    if (prefetch == nullptr) return;
    const absl::Duration begin = parts.clock->Monotonic();
    const absl::StatusOr<bool> more = prefetch->Step();
    const absl::Duration took = parts.clock->Monotonic() - begin;
    parts.strand->Post([this, alive, more, took] {
      if (!alive) return;
      if (!more.ok()) return parts_.on_fatal(more.status());
      if (*more) return Prefetch(PauseAfter(took));
      prefetch_.reset();
    });
  };
  PostAfter(parts_.background, pause, std::move(step));
}

}  // namespace etcdd::server
