#include "mvcc/backend/rocks_disk.h"

#include <algorithm>
#include <string_view>
#include <utility>

#include "mvcc/backend/rocks_space.h"
#include "rocksdb/file_system.h"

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
    if (is_manifest_) {
      if (IOStatus status = disk_->BeforeManifestWrite(); !status.ok()) return status;
    } else if (has_records_) {
      IOStatus status = disk_->Timed([&] { return RocksSpace::BeforeWrite(data.size()); });
      return status.ok() ? AppendInSteps(data, options, debug) : status;
    }
    return disk_->Timed([&] { return target()->Append(data, options, debug); });
  }
  IOStatus Append(const rocksdb::Slice& data, const IOOptions& options,
                  const rocksdb::DataVerificationInfo& /*checksum*/,
                  IODebugContext* debug) override {
    return Append(data, options, debug);
  }
  IOStatus Sync(const IOOptions& options, IODebugContext* debug) override {
    Pause(size_ - handed_over_ + kSyncCostBytes);
    return disk_->Timed([&] { return target()->Sync(options, debug); });
  }
  IOStatus Fsync(const IOOptions& options, IODebugContext* debug) override {
    return disk_->Timed([&] { return target()->Fsync(options, debug); });
  }
  IOStatus RangeSync(uint64_t offset, uint64_t bytes, const IOOptions& options,
                     IODebugContext* debug) override {
    return disk_->Timed([&] { return target()->RangeSync(offset, bytes, options, debug); });
  }

 private:
  // What the file system writes for a new file, about.
  static constexpr uint64_t kSyncCostBytes = 32 << 10;

  // RocksDB's `bytes_per_sync` would leave the last MiB of each file to one sync.
  IOStatus AppendInSteps(rocksdb::Slice data, const IOOptions& options, IODebugContext* debug) {
    while (!data.empty()) {
      const rocksdb::Slice part(data.data(), std::min(data.size(), handed_over_ + step_ - size_));
      IOStatus status = disk_->Timed([&] { return target()->Append(part, options, debug); });
      if (!status.ok()) return status;
      data.remove_prefix(part.size());
      size_ += part.size();
      if (size_ < handed_over_ + step_) break;
      status = RangeSync(std::exchange(handed_over_, size_), step_, options, debug);
      if (!status.ok()) return status;
      Pause(std::exchange(step_, disk_->pace_.StepBytes()));
    }
    return IOStatus::OK();
  }

  // RocksDB gives these priorities only to the files of flushes and compactions.
  void Pause(uint64_t bytes) {
    const bool is_flush = GetIOPriority() == rocksdb::Env::IO_HIGH;
    if (!is_flush && GetIOPriority() != rocksdb::Env::IO_LOW) return;
    const absl::Duration pause = disk_->pace_.PauseAfter(
        is_flush ? RocksPace::kFlush : RocksPace::kCompaction, bytes, disk_->Now());
    if (pause < absl::Milliseconds(1)) return;  // it adds to the next one
    disk_->env_->SleepForMicroseconds(static_cast<int>(absl::ToInt64Microseconds(pause)));
  }

  RocksDisk* const disk_;
  const bool is_manifest_;
  const bool has_records_;
  uint64_t size_ = 0;
  uint64_t handed_over_ = 0;  // the disk has begun to write up to here
  uint64_t step_ = disk_->pace_.StepBytes();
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

class RocksDisk::Directory final : public rocksdb::FSDirectoryWrapper {
 public:
  Directory(std::unique_ptr<rocksdb::FSDirectory> directory, RocksDisk* disk)
      : FSDirectoryWrapper(std::move(directory)), disk_(disk) {}

  IOStatus FsyncWithDirOptions(const IOOptions& options, IODebugContext* debug,
                               const rocksdb::DirFsyncOptions& why) override {
    if (why.reason != rocksdb::DirFsyncOptions::kNewFileSynced) {
      return FSDirectoryWrapper::FsyncWithDirOptions(options, debug, why);
    }
    disk_->has_unsynced_names_ = true;
    return IOStatus::OK();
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
    IOStatus status =
        disk_->Timed([&] { return target()->NewWritableFile(path, options, file, debug); });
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
  IOStatus NewDirectory(const std::string& path, const IOOptions& options,
                        std::unique_ptr<rocksdb::FSDirectory>* directory,
                        IODebugContext* debug) override {
    IOStatus status = target()->NewDirectory(path, options, directory, debug);
    if (status.ok()) *directory = std::make_unique<Directory>(std::move(*directory), disk_);
    return status;
  }

 private:
  RocksDisk* const disk_;
};

RocksDisk::RocksDisk(std::shared_ptr<rocksdb::FileSystem> below, std::string directory)
    : below_(std::move(below)),
      directory_(std::move(directory)),
      env_(rocksdb::NewCompositeEnv(std::make_shared<Files>(this))) {}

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

// RocksDB writes the manifest on one thread at a time, and without its mutex.
IOStatus RocksDisk::BeforeManifestWrite() {
  if (!has_unsynced_names_.exchange(false)) return IOStatus::OK();
  return Timed([this] {
    std::unique_ptr<rocksdb::FSDirectory> directory;
    IOStatus status = below_->NewDirectory(directory_, {}, &directory, nullptr);
    return status.ok() ? directory->Fsync({}, nullptr) : status;
  });
}

}  // namespace etcdd::mvcc
