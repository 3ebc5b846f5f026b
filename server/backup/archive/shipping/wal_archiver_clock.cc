// WalArchiver's records of the steps of this member's clock.

#include <algorithm>

#include "server/backup/archive/header.h"
#include "server/backup/archive/shipping/wal_archiver.h"
#include "server/base/log.h"

namespace etcdd::archive {
namespace {

constexpr absl::Duration kClockWatchInterval = absl::Seconds(1);

}  // namespace

void WalArchiver::WatchClock() {
  clock_timer_ = context_.loop->PostAfter(kClockWatchInterval, [this] { WatchClock(); });
  NoteClockStep();
}

// The step names the last entry that has this member's time from before it. The clock of a member
// that has uploaded nothing says nothing about the archive.
void WalArchiver::NoteClockStep() {
  const absl::Duration length = clock_watch_.TakeStep();
  if (absl::AbsDuration(length) <= kClockSkewMax) return;
  ETCDD_LOG(kWarn, "the clock has stepped", {{"step", base::LogDuration(length)}});
  File step;
  const bool skips_time = ships() && length > absl::ZeroDuration();
  if (skips_time) {
    // The skipped span begins at the step, which may be long after the last entry.
    step.end = {.index = marks_.last().index,
                .time = WholeMicroseconds(context_.clock->Wall() - length - kClockWatchInterval)};
    step.end.time = std::max(step.end.time, WholeMicroseconds(marks_.last().time));
  } else if (last_upload_.has_value() && last_upload_->generation == tail_->generation) {
    step.end = {.index = last_upload_->position.index, .time = last_upload_->position.time};
  } else {
    return;
  }
  step.kind = FileKind::kClockStep;
  step.generation = tail_->generation;
  // A step back adds to an earlier step after the same entry, and may cancel it.
  const bool follows_step = last_step_.has_value() && !skips_time &&
                            last_step_->generation == step.generation &&
                            last_step_->end.index == step.end.index;
  const absl::Duration earlier =
      follows_step ? last_step_->stepped_to - last_step_->end.time : absl::ZeroDuration();
  step.stepped_to = WholeMicroseconds(step.end.time + earlier + length);
  step.tag = context_.NewTag();
  clock_steps_.push_back(step);
  last_step_ = step;
  Wake();
}

void WalArchiver::UploadClockStep() {
  BeginWork();
  context_.Run(
      context_.shipping, lifetime_,
      [store = context_.store, step = clock_steps_.front()] {
        return store->Put(step.Name(), EncodeHeader(step, {}));
      },
      [this](const absl::Status& status) {
        if (status.ok()) clock_steps_.erase(clock_steps_.begin());
        EndWork(status);
      });
}

}  // namespace etcdd::archive
