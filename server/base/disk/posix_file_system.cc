// FileSystem on Linux system calls.

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <memory>
#include <optional>
#include <system_error>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/base/check.h"
#include "server/base/disk/descriptor.h"
#include "server/base/disk/directories.h"
#include "server/base/disk/error_number.h"
#include "server/base/disk/held_paths.h"
#include "server/base/disk/permissions.h"
#include "server/base/disk/volume.h"
#include "server/base/disk/write_pacer.h"
#include "server/base/file_system.h"
#include "server/base/seccomp.h"
#include "server/base/status_macros.h"

namespace etcdd::base {
namespace {

// Linux takes at most IOV_MAX pieces a call.
constexpr size_t kPiecesPerCallMax = 1024;
// The kernel caches a file in pieces of up to this size, and drops only whole ones.
constexpr uint64_t kCachedPieceBytes = 2 << 20;
constexpr uint64_t kWritebackStepBytes = 256 << 10;

absl::Status SystemError(int error, const char* act, const std::string& path) {
  absl::StatusCode code = absl::StatusCode::kInternal;
  switch (error) {
    case ENOENT:
    case ENOTDIR:
      code = absl::StatusCode::kNotFound;
      break;
    case EACCES:
    case EPERM:
    case EROFS:
      code = absl::StatusCode::kPermissionDenied;
      break;
    case ENOSPC:
    case EDQUOT:
      code = absl::StatusCode::kResourceExhausted;
      break;
    default:
      break;
  }
  return WithErrno(
      error, {code, absl::StrCat(act, " ", path, ": ", std::system_category().message(error))});
}

// For what HeldPaths returns.
absl::Status StatusOf(int result, const char* act, const std::string& path) {
  return result < 0 ? SystemError(-result, act, path) : absl::OkStatus();
}

class PosixFile final : public File, public SystemFile {
 public:
  PosixFile(Descriptor fd, std::string path, std::shared_ptr<HeldPaths> held, bool is_new)
      : fd_(std::move(fd)), path_(std::move(path)), held_(std::move(held)), is_new_(is_new) {}

  int descriptor() const override { return fd_.get(); }
  const std::string& path() const override { return path_; }

  absl::Status ReadAt(uint64_t offset, size_t size, std::string* out) override {
    out->resize(size);
    size_t done = 0;
    while (done < size) {
      const ssize_t got = Retry([&] {
        return pread(fd_.get(), out->data() + done, size - done,
                     static_cast<off_t>(offset + done));
      });
      if (got < 0) {
        const int error = errno;
        out->clear();
        const absl::Status failed = SystemError(error, "read", path_);
        // A block that the disk cannot read is as lost as one with a wrong checksum.
        return error == EIO ? WithErrno(EIO, absl::DataLossError(failed.message())) : failed;
      }
      if (got == 0) break;
      done += static_cast<size_t>(got);
    }
    out->resize(done);
    return absl::OkStatus();
  }

  absl::Status WriteAt(uint64_t offset, absl::Span<const std::string_view> pieces) override {
    iovec batch[kPiecesPerCallMax];
    const uint64_t begin = offset;
    size_t next = 0;
    while (next < pieces.size()) {
      size_t count = 0;
      for (; next < pieces.size() && count < kPiecesPerCallMax; ++next) {
        if (pieces[next].empty()) continue;
        // pwritev only reads through this pointer, its type just cannot say so.
        batch[count++] = {const_cast<char*>(pieces[next].data()), pieces[next].size()};
      }
      ETCDD_RETURN_IF_ERROR(WriteBatch(batch, count, &offset));
    }
    written_end_ = offset;
    unsynced_bytes_ += offset - begin;
    if (is_new_ && !reserved_) StartWriteback();
    return absl::OkStatus();
  }
  using File::WriteAt;

  absl::Status Sync() override {
    std::optional<WalSyncTimer> timer;
    if (reserved_) timer.emplace(unsynced_bytes_);
    unsynced_bytes_ = 0;
    if (Retry([&] { return fdatasync(fd_.get()); }) != 0) {
      return SystemError(errno, "fdatasync", path_);
    }
    if (reserved_) UncacheSynced();
    return absl::OkStatus();
  }

  void DropCache(uint64_t offset, uint64_t size) override {
    if (!AdviseToDrop(offset, size)) DropByDirectWrite(offset, size);
  }

  absl::Status Truncate(uint64_t size) override {
    if (size < HeldPaths::kHeaderBytes) hold_.reset();  // else it would count as overwritten
    if (Retry([&] { return ftruncate(fd_.get(), static_cast<off_t>(size)); }) != 0) {
      return SystemError(errno, "truncate", path_);
    }
    return absl::OkStatus();
  }

  absl::Status Preallocate(uint64_t size) override {
    if (size == 0) return absl::OkStatus();
    reserved_ = true;
    int error = EPERM;
    if (MayCall(SYS_fallocate)) {
      if (fallocate(fd_.get(), 0, 0, static_cast<off_t>(size)) == 0) return absl::OkStatus();
      error = errno;
    }
    if (error == ENOSPC) {
      // XFS wants free space for the whole range, also for the part that has its blocks.
      const off_t hole = lseek(fd_.get(), 0, SEEK_HOLE);
      const off_t rest = static_cast<off_t>(size) - hole;
      if (hole > 0 && rest > 0 && fallocate(fd_.get(), 0, hole, rest) == 0) return absl::OkStatus();
    }
    // Some file systems cannot reserve, and a reservation that is always interrupted would never
    // end: then at least the size is right.
    if (error != ENOTSUP && error != ENOSYS && error != EINTR && error != EINVAL &&
        error != EPERM && error != EACCES) {
      return SystemError(error, "fallocate", path_);
    }
    ETCDD_ASSIGN_OR_RETURN(const uint64_t size_now, Size());
    return size_now < size ? Truncate(size) : absl::OkStatus();
  }

  absl::StatusOr<uint64_t> Size() override {
    struct stat info {};
    if (fstat(fd_.get(), &info) != 0) return SystemError(errno, "stat", path_);
    return static_cast<uint64_t>(info.st_size);
  }

  absl::StatusOr<bool> TryLock() override {
    if (LockOpenFile(fd_.get()) == 0) {
      hold_ = held_->HoldFile(path_, fd_.get(), HeldPaths::Fixed::kHeader);
      return true;
    }
    if (errno == EAGAIN || errno == EACCES) return false;
    return SystemError(errno, "lock", path_);
  }

 private:
  bool AdviseToDrop(uint64_t offset, uint64_t size) {
    return MayCall(SYS_fadvise64) &&
           posix_fadvise(fd_.get(), static_cast<off_t>(offset), static_cast<off_t>(size),
                         POSIX_FADV_DONTNEED) == 0;
  }

  // The kernel drops the pages of a range before a direct write to it, even if that write fails.
  // So this writes the range's own bytes. Requires: the range consists of whole blocks.
  void DropByDirectWrite(uint64_t offset, uint64_t size) {
    constexpr size_t kBlockBytes = 4096;
    std::string buffer(size + kBlockBytes, '\0');
    void* aligned = buffer.data();
    size_t space = buffer.size();
    std::align(kBlockBytes, size, aligned, space);
    const int fd = fd_.get();
    const auto at = static_cast<off_t>(offset);
    const uint64_t end = std::clamp(Size().value_or(0), offset, offset + size);
    const size_t bytes = end - offset;
    if (std::cmp_not_equal(Retry([&] { return pread(fd, aligned, bytes, at); }), bytes)) return;
    const int flags = fcntl(fd, F_GETFL);
    if (flags < 0 || fcntl(fd, F_SETFL, flags | O_DIRECT) != 0) return;
    const size_t padded = (bytes + kBlockBytes - 1) / kBlockBytes * kBlockBytes;
    Retry([&] { return pwrite(fd, aligned, padded, at); });
    fcntl(fd, F_SETFL, flags);
    if (padded > bytes) Truncate(end).IgnoreError();  // zeros count as the end of a log
  }

  // A large file goes to the disk as it grows. Otherwise its sync would queue megabytes at once,
  // and the WAL's next sync would wait for them.
  void StartWriteback() {
    const uint64_t end = written_end_ / kWritebackStepBytes * kWritebackStepBytes;
    if (end <= writeback_end_ || !MayCall(SYS_sync_file_range)) return;
    // Without a WAIT flag, it leaves write errors for Sync to report.
    sync_file_range(fd_.get(), static_cast<off_t>(writeback_end_),
                    static_cast<off_t>(end - writeback_end_), SYNC_FILE_RANGE_WRITE);
    writeback_end_ = end;
  }

  // A reserved file is a log: it is written once and seldom read. Its pages would push useful ones
  // out of the cache, and the next write is cheaper on pages that were just in use.
  void UncacheSynced() {
    if (written_end_ < cached_from_ + 2 * kCachedPieceBytes) return;
    const uint64_t end = (written_end_ / kCachedPieceBytes - 1) * kCachedPieceBytes;
    AdviseToDrop(cached_from_, end - cached_from_);
    cached_from_ = end;
  }

  // Writes the pieces and moves `offset` behind them. A short write goes on where it stopped.
  absl::Status WriteBatch(iovec* batch, size_t count, uint64_t* offset) {
    while (count > 0) {
      const ssize_t put = Retry([&] {
        return pwritev(fd_.get(), batch, static_cast<int>(count), static_cast<off_t>(*offset));
      });
      if (put < 0) return SystemError(errno, "write", path_);
      if (put == 0) return SystemError(EIO, "write", path_);
      *offset += static_cast<uint64_t>(put);
      auto left = static_cast<size_t>(put);
      while (count > 0 && left >= batch->iov_len) {
        left -= batch->iov_len;
        ++batch;
        --count;
      }
      if (left > 0) {
        ETCDD_CHECK(count > 0);
        batch->iov_base = static_cast<char*>(batch->iov_base) + left;
        batch->iov_len -= left;
      }
    }
    return absl::OkStatus();
  }

  const Descriptor fd_;
  const std::string path_;
  const std::shared_ptr<HeldPaths> held_;
  const bool is_new_;
  std::shared_ptr<void> hold_;
  bool reserved_ = false;
  uint64_t written_end_ = 0;  // of the last write
  uint64_t cached_from_ = 0;
  uint64_t writeback_end_ = 0;
  uint64_t unsynced_bytes_ = 0;
};

class PosixFileSystem final : public FileSystem, public Volumes {
 public:
  explicit PosixFileSystem(std::shared_ptr<HeldPaths> held) : held_(std::move(held)) {}

  absl::StatusOr<std::unique_ptr<File>> Open(const std::string& path, OpenMode mode) override {
    int flags = O_CLOEXEC | (mode == OpenMode::kRead ? O_RDONLY : O_RDWR);
    if (mode == OpenMode::kCreate) flags |= O_CREAT;
    if (mode == OpenMode::kTruncate) flags |= O_CREAT | O_TRUNC;
    const int fd = held_->Open(path, flags);
    ETCDD_RETURN_IF_ERROR(StatusOf(fd, "open", path));
    return std::make_unique<PosixFile>(Descriptor(fd), path, held_, mode == OpenMode::kTruncate);
  }

  absl::Status Rename(const std::string& from, const std::string& to) override {
    return StatusOf(held_->Rename(from, to), "rename", absl::StrCat(from, " to ", to));
  }

  absl::Status RemoveFile(const std::string& path) override {
    return StatusOf(held_->RemoveFile(path), "remove", path);
  }

  absl::Status RemoveTree(const std::string& path) override {
    return StatusOf(held_->RemoveTree(path), "remove", path);
  }

  absl::Status CreateDirs(const std::string& path) override {
    if (IsDirectory(path)) return absl::OkStatus();
    for (size_t end = 1; end <= path.size(); ++end) {
      if (end < path.size() && path[end] != '/') continue;
      if (path[end - 1] == '/') continue;
      const std::string part = path.substr(0, end);
      const int made = held_->MakeDirectory(part);
      if (made == -EEXIST && !Exists(part)) {
        return absl::FailedPreconditionError(absl::StrCat(
            part, " is a symbolic link whose target is missing. Mount its disk or create it"));
      }
      // A parent which we may not write to but which is there already is as good (EACCES, EROFS).
      if (made < 0 && !IsDirectory(part)) return StatusOf(made, "mkdir", part);
    }
    return absl::OkStatus();
  }

  absl::StatusOr<std::vector<std::string>> List(const std::string& path) override {
    std::vector<std::string> names;
    ETCDD_RETURN_IF_ERROR(StatusOf(held_->List(path, &names), "open", path));
    std::sort(names.begin(), names.end());
    return names;
  }

  bool Exists(const std::string& path) override {
    struct stat info {};
    return held_->Stat(path, &info) == 0;
  }

  absl::Status SyncDir(const std::string& path) override {
    const Descriptor fd(held_->Open(path, O_RDONLY | O_DIRECTORY));
    ETCDD_RETURN_IF_ERROR(StatusOf(fd.get(), "open", path));
    if (Retry([&] { return fsync(fd.get()); }) != 0) return SystemError(errno, "fsync", path);
    return absl::OkStatus();
  }

  absl::Status CheckWritable(const std::string& path) override {
    const std::string probe = JoinPath(path, ".touch");
    ETCDD_RETURN_IF_ERROR(Open(probe, OpenMode::kTruncate).status());
    return RemoveFile(probe);
  }

  bool IsVolume(const std::string& path) override {
    struct stat info {};
    if (!IsDirectory(path) || lstat(path.c_str(), &info) != 0) return false;
    if (S_ISLNK(info.st_mode)) return true;
    // Linux never renames ".", but it first checks that both paths are on one mount. Unlike device
    // numbers this finds bind mounts, and unlike statx it works on every kernel.
    const std::string inside = path + "/.";
    const std::string above = path + "/../.";
    return renameat2(AT_FDCWD, inside.c_str(), AT_FDCWD, above.c_str(), 0) != 0 && errno == EXDEV;
  }

 private:
  bool IsDirectory(const std::string& path) {
    struct stat info {};
    return held_->Stat(path, &info) == 0 && S_ISDIR(info.st_mode);
  }

  const std::shared_ptr<HeldPaths> held_;
};

}  // namespace

std::unique_ptr<FileSystem> NewPosixFileSystem(std::shared_ptr<HeldPaths> held) {
  return std::make_unique<PosixFileSystem>(std::move(held));
}

std::unique_ptr<FileSystem> NewPosixFileSystem() {
  return NewPosixFileSystem(std::make_shared<HeldPaths>([](std::string_view) { return false; }));
}

}  // namespace etcdd::base
