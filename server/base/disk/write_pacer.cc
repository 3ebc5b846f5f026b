#include "server/base/disk/write_pacer.h"

#include <algorithm>
#include <cmath>
#include <utility>

#include "absl/base/thread_annotations.h"
#include "absl/synchronization/mutex.h"
#include "absl/time/clock.h"
#include "server/base/clock.h"

namespace etcdd::base {
namespace {

constexpr absl::Duration kWalIdleAfter = absl::Seconds(2);
constexpr absl::Duration kJobEndsAfter = absl::Milliseconds(250);
constexpr absl::Duration kSyncJitter = absl::Milliseconds(2);
// Without this bound, a queue that grows slowly would become the usual time.
constexpr absl::Duration kNormalSyncMax = absl::Milliseconds(10);
constexpr int kSyncsInUsualTime = 64;
constexpr int kNormalDeviations = 3;
// The disk may still be busy with a job's bytes for so long after its last step.
constexpr absl::Duration kJobDisturbsFor = absl::Seconds(1);
// The rate settles where the WAL stalls for the ratio of these two: 0.5 % of the time.
constexpr absl::Duration kRateHalvingStall = absl::Milliseconds(20);
constexpr absl::Duration kRateDoublingTime = absl::Seconds(4);
// A shorter delay adds to the next one.
constexpr absl::Duration kDelayMin = absl::Milliseconds(1);
// A busy WAL syncs many steps' worth at once.
constexpr uint64_t kFreeBytesMax = 8 << 20;

struct ProcessWal {
  const std::unique_ptr<Clock> clock = NewSystemClock();
  absl::Mutex mutex;
  WalSyncs syncs ABSL_GUARDED_BY(mutex);
};

ProcessWal& TheProcessWal() {
  static auto* const wal = new ProcessWal;
  return *wal;
}

WalSyncs NoteJobStep(absl::Duration now) {
  ProcessWal& wal = TheProcessWal();
  const absl::MutexLock lock(&wal.mutex);
  wal.syncs.last_job_step = now;
  return wal.syncs;
}

}  // namespace

void WalSyncs::Add(absl::Duration begin, absl::Duration end, uint64_t synced_bytes) {
  const absl::Duration took = end - begin;
  const absl::Duration normal = std::min({took, 2 * usual + kSyncJitter, kNormalSyncMax});
  const absl::Duration without_job = undisturbed + kNormalDeviations * deviation + kSyncJitter;
  stalled += took - std::clamp(without_job, normal, took);
  if (begin - last_job_step > kJobDisturbsFor) {
    const absl::Duration error = std::min(took, 2 * without_job) - undisturbed;
    undisturbed += error / kSyncsInUsualTime;
    deviation += (absl::AbsDuration(error) - deviation) / kSyncsInUsualTime;
  }
  usual += (normal - usual) / kSyncsInUsualTime;
  bytes += synced_bytes;
  last_end = end;
}

WalSyncTimer::WalSyncTimer(uint64_t bytes)
    : bytes_(bytes), begin_(TheProcessWal().clock->Monotonic()) {}

WalSyncTimer::~WalSyncTimer() {
  ProcessWal& wal = TheProcessWal();
  const absl::MutexLock lock(&wal.mutex);
  wal.syncs.Add(begin_, wal.clock->Monotonic(), bytes_);
}

void WritePacer::Wait(uint64_t bytes) { absl::SleepFor(DelayAfter(bytes)); }

absl::Duration WritePacer::DelayAfter(uint64_t bytes) {
  step_bytes_ += bytes;
  if (step_bytes_ < kStepBytes / 2) return absl::ZeroDuration();
  const absl::Duration now = TheProcessWal().clock->Monotonic();
  const absl::Duration delay = NextDelay(std::exchange(step_bytes_, 0), now, NoteJobStep(now));
  return delay < kDelayMin ? absl::ZeroDuration() : delay;
}

absl::Duration WritePacer::NextDelay(uint64_t bytes, absl::Duration now, const WalSyncs& wal) {
  // Work that leaves pauses keeps up, so it need not search for the disk's limit.
  if (now - resumed_ > kJobEndsAfter) *this = {};
  if (!seen_.has_value()) resumed_ = now;
  const WalSyncs before = seen_.value_or(wal);
  seen_ = wal;
  const double halvings = absl::FDivDuration(wal.stalled - before.stalled, kRateHalvingStall);
  bytes_per_second_ = std::max(kBytesPerSecondMin, bytes_per_second_ * std::exp2(-halvings));

  const bool is_idle = now - wal.last_end > kWalIdleAfter;
  free_bytes_ += wal.bytes - before.bytes;
  const uint64_t matched_bytes = std::min(bytes, free_bytes_);
  free_bytes_ = std::min(free_bytes_ - matched_bytes, kFreeBytesMax);
  const uint64_t paced_bytes = is_idle ? 0 : bytes - matched_bytes;
  const absl::Duration step = absl::Seconds(static_cast<double>(paced_bytes) / bytes_per_second_);
  resumed_ = std::max(now, resumed_ + step);
  // A rate that the job does not reach says nothing about the disk.
  if (resumed_ > now) bytes_per_second_ *= std::exp2(absl::FDivDuration(step, kRateDoublingTime));
  return resumed_ - now;
}

}  // namespace etcdd::base
