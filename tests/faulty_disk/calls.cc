// The C library's functions on files, each with a fault on request (faulty_disk.py in tests/e2e).

#include <dlfcn.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <sys/uio.h>
#include <unistd.h>

#include <cerrno>
#include <chrono>
#include <csignal>
#include <cstdarg>
#include <cstdio>
#include <cstdlib>
#include <fstream>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <thread>

#include "tests/faulty_disk/synced_tree.h"

namespace etcdd::testing {
namespace {

std::string Variable(const char* name) {
  const char* const value = std::getenv(name);
  return value == nullptr ? "" : value;
}

// Numbers in names differ from run to run: each becomes "N".
std::string WithoutNumbers(std::string_view path) {
  std::string result;
  while (!path.empty()) {
    const bool is_number = path[0] >= '0' && path[0] <= '9';
    result += is_number ? 'N' : path[0];
    path.remove_prefix(is_number ? std::min(path.size(), path.find_first_not_of("0123456789abcdef"))
                                 : 1);
  }
  return result;
}

// Calls of this library itself go straight to the C library.
thread_local bool inside = false;

class Disk {
 public:
  Disk() {
    if (fault_.starts_with("power")) tree_.emplace(root_, root_ + ".kept");
  }

  // Runs `real`, or returns -1 with errno, or ends the process. Calls on the disk take turns.
  template <typename Real>
  auto Call(std::string_view act, const std::string& path, Real real) -> decltype(real(nullptr)) {
    if (!(path + "/").starts_with(root_ + "/")) return real(nullptr);
    inside = true;
    AwaitEndOfStall(act, path);
    const std::lock_guard lock(mutex_);
    const int error = Decide(act, path);
    const auto result = error == 0 ? real(tree_ ? &*tree_ : nullptr) : -1;
    inside = false;
    if (error != 0) errno = error;
    return result;
  }

  // For a call that may hang, but never fails.
  void Pass(std::string_view act, const std::string& path) const {
    if (inside || !(path + "/").starts_with(root_ + "/")) return;
    inside = true;
    AwaitEndOfStall(act, path);
    inside = false;
  }

 private:
  std::string SiteOf(std::string_view act, const std::string& path) const {
    return std::string(act) + " ." + WithoutNumbers(path.substr(root_.size()));
  }

  // Calls hang while the link ROOT.stall exists and its text, a shell pattern, matches their site.
  void AwaitEndOfStall(std::string_view act, const std::string& path) const {
    for (bool noted = false;; noted = true) {
      std::error_code missing;
      const auto pattern = std::filesystem::read_symlink(root_ + ".stall", missing);
      if (missing || fnmatch(pattern.c_str(), SiteOf(act, path).c_str(), 0) != 0) return;
      if (!noted) std::ofstream(root_ + ".stalled", std::ios::app) << SiteOf(act, path) + "\n";
      std::this_thread::sleep_for(std::chrono::milliseconds(10));
    }
  }

  // The errno of this call, or 0.
  int Decide(std::string_view act, const std::string& path) {
    const std::string site = SiteOf(act, path);
    if (fault_.empty()) trace_ << site << std::endl;
    if (site == site_ && --calls_left_ == 0) return Strike(path);
    if (is_full_ && (act == "write" || act == "reserve" || act == "mkdir")) return ENOSPC;
    return 0;
  }

  int Strike(const std::string& path) {
    trace_ << path << std::endl;
    if (fault_ == "error") return EIO;
    if (fault_ == "quota") return EDQUOT;
    if (fault_ == "full") {
      is_full_ = true;
      return ENOSPC;
    }
    if (tree_) {
      const bool torn = fault_ == "power-torn";
      if (torn) tree_->SyncAllNames();
      tree_->LosePower(root_ + ".after", torn);
    }
    return raise(SIGKILL);
  }

  const std::string root_ = Variable("FAULTY_DISK_ROOT");
  const std::string fault_ = Variable("FAULTY_DISK_FAULT");
  const std::string site_ = Variable("FAULTY_DISK_SITE");
  int calls_left_ = std::atoi(Variable("FAULTY_DISK_CALL").c_str());
  std::ofstream trace_{root_ + ".trace"};
  std::mutex mutex_;
  std::optional<SyncedTree> tree_;
  bool is_full_ = false;
};

// Null while the libraries before this one start. Never destroyed: threads outlive main.
Disk* const disk = new Disk();

std::string PathOf(int fd) {
  std::error_code ignored;
  return std::filesystem::read_symlink("/proc/self/fd/" + std::to_string(fd), ignored);
}
struct NameIn {
  int directory;
  const char* name;
};
std::string PathOf(NameIn file) {
  if (file.directory == AT_FDCWD || file.name[0] == '/') return file.name;
  return PathOf(file.directory) +
         (file.name == std::string(".") ? "" : std::string("/") + file.name);
}

template <typename File, typename Real>
auto OnDisk(std::string_view act, File file, Real real) {
  return disk == nullptr || inside ? real(nullptr) : disk->Call(act, PathOf(file), real);
}

template <typename Real>
ssize_t Write(int fd, std::optional<off_t> offset, size_t size, Real real) {
  return OnDisk("write", fd, [&](SyncedTree* tree) {
    if (tree != nullptr) {
      tree->BeforeChange(PathOf(fd), offset.value_or(lseek(fd, 0, SEEK_CUR)), size);
    }
    return real();
  });
}

// Only the model of the disk is synced: the machine itself does not lose power.
int Sync(int fd) {
  return OnDisk("sync", fd, [&](SyncedTree* tree) {
    if (tree != nullptr) tree->Sync(PathOf(fd));
    return 0;
  });
}

}  // namespace

// The C library's own function.
#define REAL(name)                                          \
  [] {                                                      \
    static void* const function = dlsym(RTLD_NEXT, #name);  \
    return reinterpret_cast<decltype(&(::name))>(function); \
  }()

static int Open(NameIn file, int flags, va_list more) {
  const mode_t mode = (flags & O_CREAT) != 0 ? va_arg(more, mode_t) : 0;
  const auto real = [&](SyncedTree* tree) {
    if (tree != nullptr && (flags & O_TRUNC) != 0) tree->BeforeChange(PathOf(file), 0, UINT64_MAX);
    return REAL(openat)(file.directory, file.name, flags, mode);
  };
  // To find or list a directory never fails.
  if ((flags & (O_PATH | O_NONBLOCK)) != 0) return real(nullptr);
  return OnDisk((flags & O_CREAT) != 0 ? "create" : "open", file, real);
}

extern "C" {

int open(const char* path, int flags, ...) {
  va_list more;
  va_start(more, flags);
  const int fd = Open({AT_FDCWD, path}, flags, more);
  va_end(more);
  return fd;
}
int openat(int directory, const char* name, int flags, ...) {
  va_list more;
  va_start(more, flags);
  const int fd = Open({directory, name}, flags, more);
  va_end(more);
  return fd;
}
ssize_t pread(int fd, void* bytes, size_t size, off_t offset) {
  return OnDisk("read", fd, [&](auto) { return REAL(pread)(fd, bytes, size, offset); });
}
ssize_t write(int fd, const void* bytes, size_t size) {
  return Write(fd, std::nullopt, size, [&] { return REAL(write)(fd, bytes, size); });
}
ssize_t pwrite(int fd, const void* bytes, size_t size, off_t offset) {
  return Write(fd, offset, size, [&] { return REAL(pwrite)(fd, bytes, size, offset); });
}
ssize_t pwritev(int fd, const iovec* pieces, int count, off_t offset) {
  size_t size = 0;
  for (int i = 0; i < count; ++i) size += pieces[i].iov_len;
  return Write(fd, offset, size, [&] { return REAL(pwritev)(fd, pieces, count, offset); });
}
int fallocate(int fd, int mode, off_t offset, off_t size) {
  return OnDisk("reserve", fd, [&](auto) { return REAL(fallocate)(fd, mode, offset, size); });
}
int ftruncate(int fd, off_t size) noexcept {
  return OnDisk("truncate", fd, [&](SyncedTree* tree) {
    if (tree != nullptr) tree->BeforeChange(PathOf(fd), size, UINT64_MAX);
    return REAL(ftruncate)(fd, size);
  });
}
int statfs(const char* path, struct statfs* found) noexcept {
  if (disk != nullptr) disk->Pass("measure", path);
  return REAL(statfs)(path, found);
}
int fsync(int fd) { return Sync(fd); }
int fdatasync(int fd) { return Sync(fd); }
int sync_file_range(int fd, off_t offset, off_t size, unsigned flags) {
  return OnDisk("writeback", fd,
                [&](auto) { return REAL(sync_file_range)(fd, offset, size, flags); });
}
int mkdirat(int directory, const char* name, mode_t mode) noexcept {
  return OnDisk("mkdir", NameIn{directory, name},
                [&](auto) { return REAL(mkdirat)(directory, name, mode); });
}
int renameat(int from_directory, const char* from, int directory, const char* to) noexcept {
  return OnDisk("rename", NameIn{directory, to},
                [&](auto) { return REAL(renameat)(from_directory, from, directory, to); });
}
int linkat(int from_directory, const char* from, int directory, const char* to,
           int flags) noexcept {
  return OnDisk("link", NameIn{directory, to},
                [&](auto) { return REAL(linkat)(from_directory, from, directory, to, flags); });
}
int unlinkat(int directory, const char* name, int flags) noexcept {
  return OnDisk("remove", NameIn{directory, name},
                [&](auto) { return REAL(unlinkat)(directory, name, flags); });
}

}  // extern "C"
}  // namespace etcdd::testing
