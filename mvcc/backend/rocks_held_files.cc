#include "mvcc/backend/rocks_held_files.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <string>
#include <system_error>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/synchronization/mutex.h"
#include "mvcc/backend/rocks_files.h"
#include "mvcc/backend/rocks_read_places.h"
#include "server/base/disk/descriptor.h"
#include "server/base/disk/volume.h"
#include "server/base/seccomp.h"

namespace etcdd::mvcc {
namespace {

using base::Retry;
using Fixed = base::HeldPaths::Fixed;
using rocksdb::FileOptions;
using rocksdb::IODebugContext;
using rocksdb::IOOptions;
using rocksdb::IOStatus;
using rocksdb::Slice;

// For what base::HeldPaths returns.
IOStatus StatusOf(int result, const char* act, const std::string& path) {
  if (result >= 0) return IOStatus::OK();
  const std::string what = absl::StrCat(act, " ", path);
  const std::string why = std::system_category().message(-result);
  if (result == -ENOENT) return IOStatus::PathNotFound(what, why);
  if (result != -ENOSPC && result != -EDQUOT) return IOStatus::IOError(what, why);
  IOStatus status = IOStatus::NoSpace(what, why);
  status.SetRetryable(true);
  return status;
}

class OpenFile {
 public:
  OpenFile(int fd, std::string path) : fd_(fd), path_(std::move(path)) {}

  int fd() const { return fd_.get(); }
  // Of a system call that has just returned.
  IOStatus Outcome(ssize_t result, const char* act) const {
    return StatusOf(result < 0 ? -errno : 0, act, path_);
  }

  // Short only at the end of the file.
  IOStatus Read(uint64_t offset, size_t size, Slice* result, char* scratch) const {
    *result = Slice(scratch, 0);
    size_t done = 0;
    while (done < size) {
      const ssize_t got = Retry([&] {
        return pread(fd(), scratch + done, size - done, static_cast<off_t>(offset + done));
      });
      if (got < 0) return Outcome(got, "read");
      if (got == 0) break;
      done += static_cast<size_t>(got);
    }
    *result = Slice(scratch, done);
    return IOStatus::OK();
  }
  IOStatus Write(uint64_t offset, Slice data) const {
    while (!data.empty()) {
      const ssize_t put =
          Retry([&] { return pwrite(fd(), data.data(), data.size(), static_cast<off_t>(offset)); });
      if (put <= 0) return StatusOf(put < 0 ? -errno : -EIO, "write", path_);
      offset += static_cast<uint64_t>(put);
      data.remove_prefix(static_cast<size_t>(put));
    }
    return IOStatus::OK();
  }
  IOStatus SyncData() const {
    return Outcome(Retry([&] { return fdatasync(fd()); }), "fdatasync");
  }
  IOStatus SyncAll() const {
    return Outcome(Retry([&] { return fsync(fd()); }), "fsync");
  }
  IOStatus Close() { return fd() < 0 ? IOStatus::OK() : Outcome(close(fd_.Release()), "close"); }

 private:
  base::Descriptor fd_;
  std::string path_;
};

class SequentialFile final : public rocksdb::FSSequentialFile {
 public:
  explicit SequentialFile(OpenFile file) : file_(std::move(file)) {}

  IOStatus Read(size_t size, const IOOptions&, Slice* result, char* scratch,
                IODebugContext*) override {
    IOStatus status = file_.Read(offset_, size, result, scratch);
    offset_ += result->size();
    return status;
  }
  IOStatus Skip(uint64_t size) override {
    offset_ += size;
    return IOStatus::OK();
  }

 private:
  const OpenFile file_;
  uint64_t offset_ = 0;
};

class RandomAccessFile final : public rocksdb::FSRandomAccessFile {
 public:
  explicit RandomAccessFile(OpenFile file) : file_(std::move(file)) {}

  IOStatus Read(uint64_t offset, size_t size, const IOOptions&, Slice* result, char* scratch,
                IODebugContext*) const override {
    return file_.Read(offset, size, result, scratch);
  }
  // Only a hint. Without it RocksDB would read ahead into buffers of its own.
  IOStatus Prefetch(uint64_t offset, size_t size, const IOOptions&, IODebugContext*) override {
    if (base::MayCall(SYS_readahead)) readahead(file_.fd(), static_cast<off_t>(offset), size);
    return IOStatus::OK();
  }

 private:
  const OpenFile file_;
};

class WritableFile final : public rocksdb::FSWritableFile {
 public:
  WritableFile(OpenFile file, uint64_t size, std::shared_ptr<void> hold)
      : file_(std::move(file)), size_(size), hold_(std::move(hold)) {}

  using FSWritableFile::Append;
  IOStatus Append(const Slice& data, const IOOptions&, IODebugContext*) override {
    IOStatus status = file_.Write(size_, data);
    if (status.ok()) size_ += data.size();
    return status;
  }
  IOStatus Flush(const IOOptions&, IODebugContext*) override { return IOStatus::OK(); }
  IOStatus Sync(const IOOptions&, IODebugContext*) override { return file_.SyncData(); }
  IOStatus Fsync(const IOOptions&, IODebugContext*) override { return file_.SyncAll(); }
  // Begins to write this range. Several ranges are under way, which hides the disk's delay. Their
  // sum is bounded, because the WAL queues behind them when the disk is slower than the writer.
  IOStatus RangeSync(uint64_t offset, uint64_t size, const IOOptions&, IODebugContext*) override {
    constexpr uint64_t kUnderWayBytesMax = 2 << 20;
    if (!base::MayCall(SYS_sync_file_range)) return IOStatus::OK();
    const auto sync_range = [this](uint64_t begin, uint64_t bytes, unsigned flags) {
      return Retry([&] {
        return sync_file_range(file_.fd(), static_cast<off_t>(begin), static_cast<off_t>(bytes),
                               flags);
      });
    };
    int result = sync_range(offset, size, SYNC_FILE_RANGE_WRITE);
    if (result == 0 && offset > kUnderWayBytesMax) {
      result = sync_range(0, offset - kUnderWayBytesMax, SYNC_FILE_RANGE_WAIT_BEFORE);
    }
    const bool is_unsupported = errno == ENOSYS || errno == EPERM || errno == EACCES ||
                                errno == EINVAL || errno == EOPNOTSUPP;
    // The kernel reports a write error only once, so the later sync would succeed.
    return result < 0 && !is_unsupported ? file_.Outcome(result, "sync_file_range")
                                         : IOStatus::OK();
  }
  IOStatus Close(const IOOptions&, IODebugContext*) override {
    hold_.reset();
    return file_.Close();
  }
  uint64_t GetFileSize(const IOOptions&, IODebugContext*) override { return size_; }

 private:
  OpenFile file_;
  uint64_t size_;
  std::shared_ptr<void> hold_;
};

class Directory final : public rocksdb::FSDirectory {
 public:
  explicit Directory(OpenFile file) : file_(std::move(file)) {}

  IOStatus Fsync(const IOOptions&, IODebugContext*) override { return file_.SyncAll(); }
  IOStatus Close(const IOOptions&, IODebugContext*) override { return file_.Close(); }

 private:
  OpenFile file_;
};

struct Lock final : rocksdb::FileLock {
  explicit Lock(OpenFile locked) : file(std::move(locked)) {}
  const OpenFile file;
};

class Files final : public rocksdb::FileSystem {
 public:
  explicit Files(std::shared_ptr<base::HeldPaths> held) : held_(std::move(held)) {}
  const char* Name() const override { return "HeldFiles"; }

  IOStatus NewSequentialFile(const std::string& path, const FileOptions&,
                             std::unique_ptr<rocksdb::FSSequentialFile>* file,
                             IODebugContext*) override {
    return Open<SequentialFile>(path, O_RDONLY, file);
  }
  IOStatus NewRandomAccessFile(const std::string& path, const FileOptions&,
                               std::unique_ptr<rocksdb::FSRandomAccessFile>* file,
                               IODebugContext*) override {
    IOStatus status = Open<RandomAccessFile>(path, O_RDONLY, file);
    if (status.ok()) *file = RememberReads(path, std::move(*file));
    return status;
  }
  IOStatus NewWritableFile(const std::string& path, const FileOptions&,
                           std::unique_ptr<rocksdb::FSWritableFile>* file,
                           IODebugContext*) override {
    return OpenToAppend(path, O_TRUNC, file);
  }
  IOStatus ReopenWritableFile(const std::string& path, const FileOptions&,
                              std::unique_ptr<rocksdb::FSWritableFile>* file,
                              IODebugContext*) override {
    return OpenToAppend(path, 0, file);
  }
  IOStatus NewDirectory(const std::string& path, const IOOptions&,
                        std::unique_ptr<rocksdb::FSDirectory>* directory,
                        IODebugContext*) override {
    return Open<Directory>(path, O_RDONLY | O_DIRECTORY, directory);
  }

  // The lock belongs to the open file, so it keeps out another store of this process too. It also
  // keeps out RocksDB's own kind of lock, which older releases take.
  IOStatus LockFile(const std::string& path, const IOOptions&, rocksdb::FileLock** lock,
                    IODebugContext*) override {
    *lock = nullptr;
    std::unique_ptr<Lock> opened;
    if (IOStatus status = Open<Lock>(path, O_RDWR | O_CREAT, &opened); !status.ok()) return status;
    IOStatus status = opened->file.Outcome(base::LockOpenFile(opened->file.fd()), kLockAct);
    if (status.ok()) *lock = opened.release();
    return status;
  }
  IOStatus UnlockFile(rocksdb::FileLock* lock, const IOOptions&, IODebugContext*) override {
    delete lock;
    return IOStatus::OK();
  }

  IOStatus FileExists(const std::string& path, const IOOptions&, IODebugContext*) override {
    struct stat info {};
    return StatusOfSearch(held_->Stat(path, &info), "stat", path);
  }
  IOStatus GetChildren(const std::string& path, const IOOptions&, std::vector<std::string>* names,
                       IODebugContext*) override {
    return StatusOfSearch(held_->List(path, names), "list", path);
  }
  IOStatus GetFileSize(const std::string& path, const IOOptions&, uint64_t* size,
                       IODebugContext*) override {
    return Stat(path, size, [](const struct stat& info) { return info.st_size; });
  }
  IOStatus GetFileModificationTime(const std::string& path, const IOOptions&, uint64_t* seconds,
                                   IODebugContext*) override {
    return Stat(path, seconds, [](const struct stat& info) { return info.st_mtime; });
  }
  IOStatus IsDirectory(const std::string& path, const IOOptions&, bool* is_directory,
                       IODebugContext*) override {
    return Stat(path, is_directory, [](const struct stat& info) { return S_ISDIR(info.st_mode); });
  }
  IOStatus GetFreeSpace(const std::string& path, const IOOptions&, uint64_t* bytes,
                        IODebugContext*) override {
    const OpenFile directory(held_->Open(path, O_PATH | O_DIRECTORY), path);
    if (directory.fd() < 0) return StatusOf(directory.fd(), "open", path);
    *bytes = base::VolumeFreeBytesOf(directory.fd());
    return *bytes != UINT64_MAX ? IOStatus::OK() : IOStatus::NotSupported("statfs", path);
  }

  IOStatus DeleteFile(const std::string& path, const IOOptions&, IODebugContext*) override {
    if (KeptTables::Keeps(path)) return IOStatus::OK();
    return StatusOf(held_->RemoveFile(path), "remove", path);
  }
  IOStatus RenameFile(const std::string& from, const std::string& to, const IOOptions&,
                      IODebugContext*) override {
    const int renamed = held_->Rename(from, to);
    if (renamed == 0 && to.ends_with("/CURRENT")) HoldCurrent(to);
    return StatusOf(renamed, "rename", absl::StrCat(from, " to ", to));
  }
  // File systems without hard links refuse with many different errors. RocksDB then copies.
  IOStatus LinkFile(const std::string& from, const std::string& to, const IOOptions&,
                    IODebugContext*) override {
    const int linked = held_->Link(from, to);
    const bool is_fault = linked == -EIO || linked == -ENOSPC || linked == -ESTALE;
    if (linked < 0 && !is_fault) return IOStatus::NotSupported("link", to);
    return StatusOf(linked, "link", absl::StrCat(from, " to ", to));
  }
  IOStatus CreateDir(const std::string& path, const IOOptions&, IODebugContext*) override {
    return StatusOf(held_->MakeDirectory(path), "mkdir", path);
  }
  IOStatus CreateDirIfMissing(const std::string& path, const IOOptions&, IODebugContext*) override {
    const int made = held_->MakeDirectory(path);
    return StatusOf(made == -EEXIST ? 0 : made, "mkdir", path);
  }

  IOStatus GetAbsolutePath(const std::string& path, const IOOptions& options, std::string* absolute,
                           IODebugContext* debug) override {
    return Default()->GetAbsolutePath(path, options, absolute, debug);
  }
  IOStatus DeleteDir(const std::string& path, const IOOptions&, IODebugContext*) override {
    return IOStatus::NotSupported("remove", path);
  }
  IOStatus GetTestDirectory(const IOOptions&, std::string*, IODebugContext*) override {
    return IOStatus::NotSupported("a directory for tests");
  }

 private:
  static IOStatus StatusOfSearch(int result, const char* act, const std::string& path) {
    if (result == -ENOENT || result == -ENOTDIR) return IOStatus::NotFound();
    return StatusOf(result, act, path);
  }

  template <typename Kind, typename Interface>
  IOStatus Open(const std::string& path, int flags, std::unique_ptr<Interface>* file) {
    const int fd = held_->Open(path, flags);
    *file = fd < 0 ? nullptr : std::make_unique<Kind>(OpenFile(fd, path));
    return StatusOf(fd, (flags & O_CREAT) != 0 ? "create" : "open", path);
  }
  IOStatus OpenToAppend(const std::string& path, int flags,
                        std::unique_ptr<rocksdb::FSWritableFile>* file) {
    OpenFile opened(held_->Open(path, O_WRONLY | O_CREAT | flags), path);
    if (opened.fd() < 0) return StatusOf(opened.fd(), "create", path);
    const off_t size = lseek(opened.fd(), 0, SEEK_END);
    if (size < 0) return opened.Outcome(size, "seek");
    std::shared_ptr<void> hold = held_->HoldFile(path, opened.fd(), Fixed::kAll);
    *file = std::make_unique<WritableFile>(std::move(opened), size, std::move(hold));
    return IOStatus::OK();
  }
  template <typename Value, typename Pick>
  IOStatus Stat(const std::string& path, Value* value, Pick pick) {
    struct stat info {};
    const int result = held_->Stat(path, &info);
    *value = static_cast<Value>(pick(info));
    return StatusOf(result, "stat", path);
  }

  // A storage that is copied over this one may have no other name in common with it.
  void HoldCurrent(const std::string& path) {
    const base::Descriptor fd(held_->Open(path, O_RDONLY));
    std::shared_ptr<void> hold = held_->HoldFile(path, fd.get(), Fixed::kAll);
    const absl::MutexLock lock(&mu_);
    current_ = std::move(hold);
  }

  const std::shared_ptr<base::HeldPaths> held_;
  absl::Mutex mu_;
  std::shared_ptr<void> current_ ABSL_GUARDED_BY(mu_);
};

}  // namespace

std::shared_ptr<rocksdb::FileSystem> HeldFiles(std::shared_ptr<base::HeldPaths> held) {
  return std::make_shared<Files>(std::move(held));
}

}  // namespace etcdd::mvcc
