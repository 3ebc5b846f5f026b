#include "wal/segment_pipeline.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/synchronization/mutex.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "wal/segment.h"

namespace etcdd::wal {

struct SegmentPipeline::State {
  enum class Phase {
    kIdle,    // nothing asked for
    kWanted,  // posted, not begun
    kMaking,  // somebody is at it, outside the mutex
    kReady,   // `result` is filled
    kClosed,
  };

  // Makes the file if it is wanted and nobody is at it.
  void Make();
  absl::StatusOr<Prepared> Create(uint64_t number, uint64_t free);
  // After a lack of space, only when the free space has doubled. A limit that the free space does
  // not show, such as a quota, must not cost a call each time.
  bool MayTryAgain(uint64_t free) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex);

  base::FileSystem& fs;
  const std::string dir;
  base::Strand* const strand;
  const uint64_t segment_bytes;
  const PrewriteOptions prewrite;
  const std::function<uint64_t()> disk_free_bytes;  // may be null

  absl::Mutex mutex{};
  Phase phase ABSL_GUARDED_BY(mutex) = Phase::kIdle;
  uint64_t made ABSL_GUARDED_BY(mutex) = 0;  // files made so far
  bool was_rest_refused ABSL_GUARDED_BY(mutex) = false;
  uint64_t least_free_bytes ABSL_GUARDED_BY(mutex) = 0;  // since the latest try
  absl::StatusOr<Prepared> result ABSL_GUARDED_BY(mutex) = absl::UnavailableError("not made");
};

void SegmentPipeline::State::Make() {
  uint64_t number = 0;
  {
    absl::MutexLock lock(&mutex);
    if (phase != Phase::kWanted) return;
    phase = Phase::kMaking;
    number = made++;
  }
  const uint64_t free = disk_free_bytes ? disk_free_bytes() : UINT64_MAX;
  absl::StatusOr<Prepared> prepared = Create(number, free);
  absl::MutexLock lock(&mutex);
  result = std::move(prepared);
  was_rest_refused = false;
  least_free_bytes = free;
  phase = Phase::kReady;
}

absl::StatusOr<SegmentPipeline::Prepared> SegmentPipeline::State::Create(uint64_t number,
                                                                         uint64_t free) {
  Prepared prepared;
  prepared.path = base::JoinPath(dir, absl::StrCat(number % 2, ".tmp"));
  ETCDD_ASSIGN_OR_RETURN(prepared.file, CreateSegmentFile(fs, prepared.path, segment_bytes, free));
  prepared.preallocated_end = PreallocatedEnd(0, segment_bytes, free);
  if (strand != nullptr && prewrite.chunk_bytes > 0) {
    ETCDD_ASSIGN_OR_RETURN(auto file, fs.Open(prepared.path, base::OpenMode::kReadWrite));
    prepared.prewriter =
        std::make_shared<Prewriter>(std::move(file), *strand, prewrite, 0, segment_bytes);
  }
  return prepared;
}

SegmentPipeline::SegmentPipeline(base::FileSystem& fs, std::string dir, base::Strand* strand,
                                 uint64_t segment_bytes, PrewriteOptions prewrite,
                                 std::function<uint64_t()> disk_free_bytes)
    : state_(new State{fs, std::move(dir), strand, segment_bytes, prewrite,
                       std::move(disk_free_bytes)}) {}

SegmentPipeline::~SegmentPipeline() {
  State& state = *state_;
  absl::MutexLock lock(&state.mutex);
  const auto settled = [&state] {
    state.mutex.AssertReaderHeld();
    return state.phase != State::Phase::kMaking;
  };
  state.mutex.Await(absl::Condition(&settled));
  const bool ready = state.phase == State::Phase::kReady;
  state.phase = State::Phase::kClosed;
  if (!ready || !state.result.ok()) return;
  Prepared prepared = *std::move(state.result);
  if (prepared.prewriter != nullptr) {
    if (absl::Status status = prepared.prewriter->Stop(); !status.ok()) {
      ETCDD_LOG(kWarn, "failed to pre-write a WAL segment", {base::LogField(status)});
    }
  }
  // A leftover does no harm, so a failure is only worth a line.
  if (absl::Status status = state.fs.RemoveFile(prepared.path); !status.ok()) {
    ETCDD_LOG(kWarn, "failed to remove a prepared WAL segment", {base::LogField(status)});
  }
}

void SegmentPipeline::Prepare() {
  {
    absl::MutexLock lock(&state_->mutex);
    if (state_->phase != State::Phase::kIdle) return;
    state_->phase = State::Phase::kWanted;
  }
  if (state_->strand == nullptr) {
    state_->Make();
  } else {
    state_->strand->Post([state = state_] { state->Make(); });
  }
}

void SegmentPipeline::Prewrite() {
  std::shared_ptr<Prewriter> prewriter;
  {
    absl::MutexLock lock(&state_->mutex);
    if (state_->phase != State::Phase::kReady || !state_->result.ok()) return;
    prewriter = state_->result->prewriter;
  }
  if (prewriter != nullptr) prewriter->Start();
}

bool SegmentPipeline::State::MayTryAgain(uint64_t free) {
  least_free_bytes = std::min(least_free_bytes, free);
  return free / 2 > least_free_bytes;
}

void SegmentPipeline::PreallocateRest() {
  State& state = *state_;
  const uint64_t bytes = state.segment_bytes;
  absl::ReleasableMutexLock lock(&state.mutex);
  if (state.phase != State::Phase::kReady) return;
  if (absl::IsResourceExhausted(state.result.status())) {  // a full XFS creates no empty file
    if (!state.MayTryAgain(state.disk_free_bytes())) return;
    state.phase = State::Phase::kIdle;
    lock.Release();
    return Prepare();
  }
  if (!state.result.ok() || state.result->preallocated_end >= bytes) return;
  const uint64_t free = state.disk_free_bytes();
  if (state.was_rest_refused && !state.MayTryAgain(free)) return;
  const uint64_t end = PreallocatedEnd(0, bytes, free);
  if (!IsWorthPreallocating(0, state.result->preallocated_end, end, bytes)) return;
  state.least_free_bytes = free;
  state.was_rest_refused = !state.result->file->Preallocate(end).ok();
  if (!state.was_rest_refused) state.result->preallocated_end = end;
}

uint64_t SegmentPipeline::preallocated_end() const {
  absl::MutexLock lock(&state_->mutex);
  return state_->result.ok() ? state_->result->preallocated_end : 0;
}

absl::StatusOr<SegmentPipeline::Prepared> SegmentPipeline::Take() {
  bool prepared_earlier;
  {
    absl::MutexLock lock(&state_->mutex);
    prepared_earlier = state_->phase == State::Phase::kReady;
  }
  absl::StatusOr<Prepared> taken = TakeNext();
  // The disk may have been full then and have room now. Other failures are not tried again.
  if (prepared_earlier && absl::IsResourceExhausted(taken.status())) return TakeNext();
  return taken;
}

absl::StatusOr<SegmentPipeline::Prepared> SegmentPipeline::TakeNext() {
  State& state = *state_;
  {
    absl::MutexLock lock(&state.mutex);
    if (state.phase == State::Phase::kIdle) state.phase = State::Phase::kWanted;
  }
  state.Make();
  absl::MutexLock lock(&state.mutex);
  const auto ready = [&state] {
    state.mutex.AssertReaderHeld();
    return state.phase == State::Phase::kReady;
  };
  state.mutex.Await(absl::Condition(&ready));
  state.phase = State::Phase::kIdle;
  return std::exchange(state.result, absl::UnavailableError("taken"));
}

}  // namespace etcdd::wal
