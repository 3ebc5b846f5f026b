#include "mvcc/backend/rocks_space.h"

#include <algorithm>
#include <utility>

#include "rocksdb/db.h"
#include "server/base/disk/disk_budget.h"

namespace etcdd::mvcc {
namespace {

// A compaction asks for the free space each time that it has written so much.
constexpr uint64_t kSpaceCheckBytes = 512 << 10;
// RocksDB repeats a failed compaction every second, which would wear out the disk.
constexpr absl::Duration kPauseWithoutSpace = absl::Minutes(1);
// Longer than the time between two attempts.
constexpr absl::Duration kShortageShownFor = absl::Seconds(5);
// A waiting flush asks for the free space so often.
constexpr int kFlushRetryMicroseconds = 20'000;

struct RunningCompaction {
  // Weak, because a database that closes does not report the end of its compactions.
  std::weak_ptr<RocksSpace> space;
  uint64_t oldest_table = UINT64_MAX;
  uint64_t written_bytes = 0;
  uint64_t checked_bytes = 0;  // it may write up to here
};
thread_local RunningCompaction running_compaction;

// The last flush that has begun on this thread. Such a thread writes for nothing else.
struct RunningFlush {
  std::weak_ptr<RocksSpace> space;
  bool is_refused = false;
};
thread_local RunningFlush running_flush;

}  // namespace

RocksSpace::RocksSpace(std::shared_ptr<rocksdb::FileSystem> files, std::string directory,
                       std::shared_ptr<const rocksdb::WriteBufferManager> memtables)
    : files_(std::move(files)),
      directory_(std::move(directory)),
      memtables_(std::move(memtables)) {}

uint64_t RocksSpace::FreeBytes() const {
  uint64_t free = 0;
  return files_->GetFreeSpace(directory_, {}, &free, nullptr).ok() ? free : UINT64_MAX;
}

uint64_t RocksSpace::StepBytes(uint64_t written_bytes) const {
  const base::DiskDemands demands{.memtable_bytes = memtables_->memory_usage(),
                                  .step_written_bytes = written_bytes};
  return base::DivideDisk(FreeBytes(), demands).cleanup_bytes;
}

rocksdb::IOStatus RocksSpace::BeforeWrite(uint64_t bytes) {
  if (running_flush.is_refused && !running_flush.space.expired())
    return rocksdb::IOStatus::NoSpace();
  RunningCompaction& job = running_compaction;
  const std::shared_ptr<RocksSpace> space = job.space.lock();
  if (space == nullptr) return rocksdb::IOStatus::OK();
  job.written_bytes += bytes;
  if (job.written_bytes <= job.checked_bytes) return rocksdb::IOStatus::OK();
  if (!space->Allows(job.oldest_table, job.written_bytes)) return rocksdb::IOStatus::NoSpace();
  job.checked_bytes = job.written_bytes + kSpaceCheckBytes;
  return rocksdb::IOStatus::OK();
}

bool RocksSpace::Allows(uint64_t oldest_table, uint64_t written_bytes) {
  const uint64_t granted = StepBytes(written_bytes);
  const absl::Duration now = clock_->Monotonic();
  const absl::MutexLock lock(&mu_);
  std::erase_if(pauses_, [&](const auto& pause) {
    return now >= pause.second.until || granted > pause.second.too_few_bytes;
  });
  if (pauses_.contains(oldest_table)) return false;
  if (granted > written_bytes) return true;
  pauses_[oldest_table] = {now + kPauseWithoutSpace, granted + written_bytes / 3};
  return false;
}

bool RocksSpace::IsShort() const {
  const absl::MutexLock lock(&mu_);
  return clock_->Monotonic() < short_until_;
}

void RocksSpace::TryAgain() {
  const absl::MutexLock lock(&mu_);
  pauses_.clear();
}

void RocksSpace::LetFlushesWait(std::function<bool(bool)> may_wait) {
  const absl::MutexLock lock(&flush_mu_);
  may_wait_ = std::move(may_wait);
}

void RocksSpace::OnClose() {
  is_closing_ = true;
  LetFlushesWait(nullptr);
}

bool RocksSpace::FlushFits() const {
  return base::FlushFits(FreeBytes(), memtables_->memory_usage());
}

bool RocksSpace::MayFlushWait(bool has_begun) {
  const absl::MutexLock lock(&flush_mu_);
  return may_wait_ != nullptr && may_wait_(has_begun);
}

void RocksSpace::OnFlushBegin(rocksdb::DB* /*db*/, const rocksdb::FlushJobInfo& /*info*/) {
  while (MayFlushWait(/*has_begun=*/false) && !FlushFits()) {
    has_waiting_flush_ = true;
    rocksdb::Env::Default()->SleepForMicroseconds(kFlushRetryMicroseconds);
  }
  has_waiting_flush_ = false;
  running_flush = {.space = weak_from_this(), .is_refused = is_closing_ && !FlushFits()};
}

rocksdb::IOStatus RocksSpace::WithSpace(absl::FunctionRef<rocksdb::IOStatus()> call) {
  rocksdb::IOStatus status = call();
  const std::shared_ptr<RocksSpace> space = status.ok() ? nullptr : running_flush.space.lock();
  if (space == nullptr) return status;
  while (status.IsNoSpace() && space->MayFlushWait(/*has_begun=*/true)) {
    space->has_waiting_flush_ = space->has_interrupted_flush_ = true;
    rocksdb::Env::Default()->SleepForMicroseconds(kFlushRetryMicroseconds);
    if (space->FlushFits()) status = call();
  }
  space->has_waiting_flush_ = space->has_interrupted_flush_ = false;
  return status;
}

void RocksSpace::BeginCompaction(uint64_t table) {
  running_compaction = {.space = weak_from_this(), .oldest_table = table};
}

void RocksSpace::EndCompaction(const rocksdb::Status& status) {
  running_compaction = {};
  if (!status.IsNoSpace()) return;
  const absl::MutexLock lock(&mu_);
  short_until_ = clock_->Monotonic() + kShortageShownFor;
}

void RocksSpace::OnCompactionBegin(rocksdb::DB* /*db*/, const rocksdb::CompactionJobInfo& info) {
  uint64_t oldest = UINT64_MAX;
  for (const auto& table : info.input_file_infos) oldest = std::min(oldest, table.file_number);
  BeginCompaction(oldest);
}

void RocksSpace::OnCompactionCompleted(rocksdb::DB* /*db*/,
                                       const rocksdb::CompactionJobInfo& info) {
  EndCompaction(info.status);
}

}  // namespace etcdd::mvcc
