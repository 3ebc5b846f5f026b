#include "mvcc/backend/rocks_disk.h"

#include <algorithm>
#include <string>
#include <string_view>
#include <utility>

#include "mvcc/backend/rocks_space.h"
#include "rocksdb/file_system.h"
#include "server/base/disk/write_pacer.h"

namespace etcdd::mvcc {

using rocksdb::IODebugContext;
using rocksdb::IOOptions;
using rocksdb::IOStatus;

class RocksDisk::File final : public rocksdb::FSWritableFileOwnerWrapper {
 public:
  File(std::unique_ptr<rocksdb::FSWritableFile> file, RocksDisk* disk, std::string_view name)
      : FSWritableFileOwnerWrapper(std::move(file)),
        disk_(disk),
        is_manifest_(name.starts_with("MANIFEST-")),
        has_records_(name.ends_with(".sst") || name.ends_with(".blob")) {}

  IOStatus Append(const rocksdb::Slice& data, const IOOptions& options,
                  IODebugContext* debug) override {
    if (has_records_) {
      IOStatus status = Timed([&] { return RocksSpace::BeforeWrite(data.size()); });
      return status.ok() ? AppendInSteps(data, options, debug) : status;
    }
    IOStatus status = AppendWithSpace(data, options, debug);
    if (!status.ok() && is_manifest_) disk_->has_manifest_failed_ = true;
    return status;
  }
  IOStatus Append(const rocksdb::Slice& data, const IOOptions& options,
                  const rocksdb::DataVerificationInfo& /*checksum*/,
                  IODebugContext* debug) override {
    return Append(data, options, debug);
  }
  IOStatus Sync(const IOOptions& options, IODebugContext* debug) override {
    Sleep(DelayAfter(kSyncCostBytes));
    return Timed([&] { return target()->Sync(options, debug); });
  }
  IOStatus Fsync(const IOOptions& options, IODebugContext* debug) override {
    return Timed([&] { return target()->Fsync(options, debug); });
  }
  IOStatus RangeSync(uint64_t offset, uint64_t bytes, const IOOptions& options,
                     IODebugContext* debug) override {
    return Timed([&] { return target()->RangeSync(offset, bytes, options, debug); });
  }

 private:
  // What the file system writes for a new file, about.
  static constexpr uint64_t kSyncCostBytes = 32 << 10;
  // A job that does not pause hands so much to the disk at once.
  static constexpr uint64_t kUnpacedStepBytes = 1 << 20;

  IOStatus Timed(absl::FunctionRef<IOStatus()> call) {
    IOStatus status = disk_->Timed(call);
    if (!status.ok() && is_manifest_) disk_->has_manifest_failed_ = true;
    return status;
  }

  // The file below writes at its own offset, so a second attempt overwrites the first.
  IOStatus AppendWithSpace(const rocksdb::Slice& data, const IOOptions& options,
                           IODebugContext* debug) {
    return RocksSpace::WithSpace(
        [&] { return disk_->Timed([&] { return target()->Append(data, options, debug); }); });
  }

  // RocksDB's `bytes_per_sync` would leave the last MiB of each file to one sync.
  IOStatus AppendInSteps(rocksdb::Slice data, const IOOptions& options, IODebugContext* debug) {
    constexpr uint64_t kStep = base::WritePacer::kStepBytes;
    while (!data.empty()) {
      const rocksdb::Slice part(data.data(), std::min(data.size(), 2 * kStep));
      IOStatus status = AppendWithSpace(part, options, debug);
      if (!status.ok()) return status;
      data.remove_prefix(part.size());
      size_ += part.size();
      const absl::Duration delay = DelayAfter(part.size());
      // Only whole steps: the disk would get a partial page twice.
      const uint64_t ready = size_ / kStep * kStep - handed_over_;
      if (ready >= (delay > absl::ZeroDuration() ? kStep : kUnpacedStepBytes)) {
        status = RangeSync(handed_over_, ready, options, debug);
        if (!status.ok()) return status;
        handed_over_ += ready;
      }
      Sleep(delay);
    }
    return IOStatus::OK();
  }

  // RocksDB gives these priorities only to the files of flushes and compactions.
  absl::Duration DelayAfter(uint64_t bytes) {
    const bool is_flush = GetIOPriority() == rocksdb::Env::IO_HIGH;
    if (!is_flush && GetIOPriority() != rocksdb::Env::IO_LOW) return absl::ZeroDuration();
    thread_local base::WritePacer pacer;  // a job writes several files
    const double share = disk_->paced_share_(is_flush);
    return pacer.DelayAfter(static_cast<uint64_t>(share * static_cast<double>(bytes)));
  }

  void Sleep(absl::Duration delay) {
    if (delay == absl::ZeroDuration()) return;
    disk_->env_->SleepForMicroseconds(static_cast<int>(absl::ToInt64Microseconds(delay)));
  }

  RocksDisk* const disk_;
  const bool is_manifest_;
  const bool has_records_;
  uint64_t size_ = 0;
  uint64_t handed_over_ = 0;  // the disk has begun to write up to here
};

class RocksDisk::ReadFile final : public rocksdb::FSRandomAccessFileOwnerWrapper {
 public:
  ReadFile(std::unique_ptr<rocksdb::FSRandomAccessFile> file, RocksDisk* disk)
      : FSRandomAccessFileOwnerWrapper(std::move(file)), disk_(disk) {}

  IOStatus Read(uint64_t offset, size_t bytes, const IOOptions& options, rocksdb::Slice* result,
                char* scratch, IODebugContext* debug) const override {
    return disk_->Timed(
        [&] { return target()->Read(offset, bytes, options, result, scratch, debug); });
  }
  IOStatus MultiRead(rocksdb::FSReadRequest* requests, size_t count, const IOOptions& options,
                     IODebugContext* debug) override {
    return disk_->Timed([&] { return target()->MultiRead(requests, count, options, debug); });
  }

 private:
  RocksDisk* const disk_;
};

class RocksDisk::Files final : public rocksdb::FileSystemWrapper {
 public:
  explicit Files(RocksDisk* disk) : FileSystemWrapper(disk->below_), disk_(disk) {}
  const char* Name() const override { return "RocksDisk"; }

  IOStatus NewWritableFile(const std::string& path, const rocksdb::FileOptions& options,
                           std::unique_ptr<rocksdb::FSWritableFile>* file,
                           IODebugContext* debug) override {
    IOStatus status = RocksSpace::WithSpace([&] {
      return disk_->Timed([&] { return target()->NewWritableFile(path, options, file, debug); });
    });
    if (!status.ok()) return status;
    *file = std::make_unique<File>(std::move(*file), disk_, path.substr(path.rfind('/') + 1));
    return status;
  }
  IOStatus NewRandomAccessFile(const std::string& path, const rocksdb::FileOptions& options,
                               std::unique_ptr<rocksdb::FSRandomAccessFile>* file,
                               IODebugContext* debug) override {
    IOStatus status =
        disk_->Timed([&] { return target()->NewRandomAccessFile(path, options, file, debug); });
    if (status.ok()) *file = std::make_unique<ReadFile>(std::move(*file), disk_);
    return status;
  }

 private:
  RocksDisk* const disk_;
};

RocksDisk::RocksDisk(std::shared_ptr<rocksdb::FileSystem> below, PacedShare paced_share)
    : below_(std::move(below)),
      env_(rocksdb::NewCompositeEnv(std::make_shared<Files>(this))),
      paced_share_(std::move(paced_share)) {}

absl::Duration RocksDisk::Wait() const {
  const absl::MutexLock lock(&mu_);
  if (calls_began_.empty()) return absl::ZeroDuration();
  return clock_->Monotonic() - *calls_began_.begin();
}

IOStatus RocksDisk::Timed(absl::FunctionRef<IOStatus()> call) {
  mu_.Lock();
  const auto began = calls_began_.insert(clock_->Monotonic());
  mu_.Unlock();
  IOStatus status = call();
  const absl::MutexLock lock(&mu_);
  calls_began_.erase(began);
  return status;
}

}  // namespace etcdd::mvcc
