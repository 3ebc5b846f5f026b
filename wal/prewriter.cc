#include "wal/prewriter.h"

#include <algorithm>
#include <string_view>
#include <utility>

#include "server/base/check.h"
#include "server/base/status_macros.h"

namespace etcdd::wal {
namespace {

constexpr uint64_t kPageBytes = 4096;
// When appends have caught up, go on this many steps ahead of them instead of in their way.
constexpr uint64_t kLeadSteps = 2;
// Zeros save a sync one journal commit, which writes 12 KiB or more on ext4 and takes one more
// round trip to the disk. For syncs of this size, the zeros cost more than that.
constexpr uint64_t kLongSyncBytes = 20 << 10;
// The mean follows about so many syncs. It must outlast the pause between two bursts of large
// syncs, or the second burst overwrites zeros that were written for small ones.
constexpr uint64_t kSyncsInMean = 128;
// The length of one write. The kernel may cache it as one large page, and adds that whole page to
// `write_bytes` in /proc/PID/io for each synced append. Shorter writes would cost more CPU.
constexpr char kZeros[16 * 1024] = {};

uint64_t RoundUpToPage(uint64_t offset) {
  return (offset + kPageBytes - 1) / kPageBytes * kPageBytes;
}

}  // namespace

Prewriter::Prewriter(std::unique_ptr<base::File> file, base::Strand& strand,
                     PrewriteOptions options, uint64_t begin, uint64_t end)
    : strand_(strand),
      options_(options),
      end_(end),
      file_(std::move(file)),
      claimed_(begin),
      synced_(begin),
      next_(RoundUpToPage(begin)) {}

void Prewriter::Start(bool pays) {
  {
    absl::MutexLock lock(&mutex_);
    if (!pays) mean_sync_bytes_ = 2 * kLongSyncBytes;
    if (started_ || stopped_ || options_.chunk_bytes == 0) return;
    started_ = true;
  }
  strand_.Post([self = shared_from_this()] { self->Step(); });
}

absl::Status Prewriter::Claim(uint64_t end) {
  absl::MutexLock lock(&mutex_);
  ETCDD_CHECK(!stopped_);
  claimed_ = std::max(claimed_, end);
  const auto clear = [this, end]() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    return !step_ || end <= step_->begin;
  };
  mutex_.Await(absl::Condition(&clear));
  if (resting_ && WantsStep()) {
    resting_ = false;
    strand_.Post([self = shared_from_this()] { self->Step(); });
  }
  return failed_;
}

void Prewriter::NoteSync() {
  absl::MutexLock lock(&mutex_);
  // A sync that reaches no new block needs no journal commit, so zeros save it nothing.
  if (RoundUpToPage(claimed_) == RoundUpToPage(synced_)) return;
  const uint64_t bytes = claimed_ - std::exchange(synced_, claimed_);
  mean_sync_bytes_ = (mean_sync_bytes_ * (kSyncsInMean - 1) + bytes) / kSyncsInMean;
}

bool Prewriter::pays() {
  absl::MutexLock lock(&mutex_);
  return mean_sync_bytes_ < kLongSyncBytes;
}

bool Prewriter::WantsStep() const {
  return mean_sync_bytes_ < kLongSyncBytes &&
         (next_ <= claimed_ || next_ - claimed_ < options_.ahead_bytes);
}

absl::Status Prewriter::Stop() {
  absl::MutexLock lock(&mutex_);
  stopped_ = true;
  const auto idle = [this]() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) { return !step_; };
  mutex_.Await(absl::Condition(&idle));
  file_.reset();
  return failed_;
}

std::optional<Prewriter::Range> Prewriter::BeginStep() {
  absl::MutexLock lock(&mutex_);
  if (stopped_ || !failed_.ok()) return std::nullopt;
  if (claimed_ > next_) next_ = RoundUpToPage(claimed_ + kLeadSteps * options_.chunk_bytes);
  if (next_ >= end_) return std::nullopt;
  if (!WantsStep()) {
    resting_ = true;
    return std::nullopt;
  }
  step_ = Range{next_, std::min(next_ + options_.chunk_bytes, end_)};
  ETCDD_CHECK(step_->begin >= claimed_);
  return step_;
}

absl::Status Prewriter::WriteZeros(const Range& range) {
  for (uint64_t at = range.begin; at < range.end;) {
    const uint64_t size = std::min(range.end - at, sizeof kZeros - at % sizeof kZeros);
    const absl::Status written = file_->WriteAt(at, std::string_view(kZeros, size));
    // The sparse part of a file on a full disk. It reads as zeros all the same.
    if (absl::IsResourceExhausted(written)) break;
    ETCDD_RETURN_IF_ERROR(written);
    at += size;
  }
  // Its own sync, so that nobody else's has to carry these pages.
  return file_->Sync();
}

void Prewriter::Step() {
  const std::optional<Range> range = BeginStep();
  if (!range) return;
  absl::Status status = WriteZeros(*range);
  {
    absl::MutexLock lock(&mutex_);
    next_ = range->end;
    step_.reset();
    if (!status.ok()) failed_ = std::move(status);
  }
  strand_.PostAfter(options_.pause, [self = shared_from_this()] { self->Step(); });
}

}  // namespace etcdd::wal
