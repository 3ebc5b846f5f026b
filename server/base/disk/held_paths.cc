#include "server/base/disk/held_paths.h"

#include <dirent.h>
#include <fcntl.h>
#include <linux/capability.h>
#include <sys/fsuid.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdio>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/base/disk/files.h"
#include "server/base/seccomp.h"

namespace etcdd::base {
namespace {

constexpr mode_t kFileMode = 0600;
constexpr mode_t kDirectoryMode = 0700;
// How much Check compares of a file that only grows.
constexpr size_t kHeadBytesMax = 4096;

int Result(int of_system_call) { return of_system_call < 0 ? -errno : of_system_call; }

int OpenAt(int directory, const char* name, int flags) {
  return Result(Retry([&] { return openat(directory, name, flags | O_CLOEXEC, kFileMode); }));
}

int OpenToList(int directory, const char* name, int flags) {
  return OpenAt(directory, name, O_RDONLY | O_NONBLOCK | O_DIRECTORY | flags);
}

int ListAt(int directory, const char* name, std::vector<std::string>* names) {
  Descriptor fd(OpenToList(directory, name, 0));
  if (fd.get() < 0) return fd.get();
  const std::unique_ptr<DIR, int (*)(DIR*)> listing(fdopendir(fd.get()), closedir);
  if (listing == nullptr) return -errno;
  fd.Release();
  names->clear();
  while (true) {
    errno = 0;
    const dirent* const entry = readdir(listing.get());
    if (entry == nullptr) return -errno;
    const std::string_view found = entry->d_name;
    if (found != "." && found != "..") names->emplace_back(found);
  }
}

// Follows no link. What is absent counts as removed.
int RemoveTreeAt(int directory, const char* name) {
  const Descriptor inside(OpenToList(directory, name, O_NOFOLLOW));
  const bool is_file = inside.get() == -ENOTDIR || inside.get() == -ELOOP;
  int result = is_file ? 0 : inside.get();
  std::vector<std::string> names;
  if (inside.get() >= 0) result = ListAt(inside.get(), ".", &names);
  for (const std::string& child : names) {
    if (result == 0) result = RemoveTreeAt(inside.get(), child.c_str());
  }
  if (result == 0) result = Result(unlinkat(directory, name, is_file ? 0 : AT_REMOVEDIR));
  return result == -ENOENT || result == -ENOTDIR ? 0 : result;
}

// A container may leave root the right to give a file away, but not the rights to use it then.
bool MayUseFilesOfOthers() {
  __user_cap_header_struct header{_LINUX_CAPABILITY_VERSION_3, 0};
  std::array<__user_cap_data_struct, _LINUX_CAPABILITY_U32S_3> sets{};
  constexpr uint32_t kNeeded = (1U << CAP_DAC_OVERRIDE) | (1U << CAP_FOWNER);
  return MayCall(SYS_capget) && syscall(SYS_capget, &header, sets.data()) == 0 &&
         (sets[0].effective & kNeeded) == kNeeded;
}

// An NFS server with root_squash refuses root, but not the owner. The IDs are those of one thread.
int RepeatAsOwner(int directory, absl::FunctionRef<int()> call) {
  struct stat info {};
  if (geteuid() != 0 || fstat(directory, &info) != 0 || info.st_uid == 0) return -EACCES;
  const auto group = static_cast<gid_t>(setfsgid(info.st_gid));
  const auto user = static_cast<uid_t>(setfsuid(info.st_uid));
  const int result = call();
  setfsuid(user);
  setfsgid(group);
  return result;
}

int OpenDirectory(int above, const std::string& name) {
  return OpenAt(above, name.c_str(), O_PATH | O_DIRECTORY);
}

// The deepest folder that root can find is the one that refuses it.
int OpenDirectoryAsRootOrOwner(int above, const std::string& name) {
  const int opened = OpenDirectory(above, name);
  for (size_t end = name.size(); opened == -EACCES && end-- > 1;) {
    if (name[end] != '/') continue;
    const Descriptor folder(OpenDirectory(above, name.substr(0, end)));
    if (folder.get() < 0) continue;
    return RepeatAsOwner(folder.get(), [&] { return OpenDirectory(above, name); });
  }
  return opened;
}

bool IsEmptyAndOfRoot(int directory) {
  struct stat info {};
  std::vector<std::string> names;
  return fstat(directory, &info) == 0 && info.st_uid == 0 && ListAt(directory, ".", &names) == 0 &&
         names.empty();
}

// The folder in which root is about to create something. Its owner may change names meanwhile, so
// the creation starts from this descriptor and follows no link.
class OthersFolder {
 public:
  OthersFolder(int directory, std::string_view name)
      : last_(name.substr(name.rfind('/') + 1)),
        fd_(directory == AT_FDCWD || geteuid() != 0
                ? -1
                : OpenAt(directory,
                         (std::string(name, 0, name.size() - last_.size()) + ".").c_str(),
                         O_PATH | O_DIRECTORY)) {
    if (fd_.get() >= 0 && fstat(fd_.get(), &info_) != 0) info_ = {};
  }

  // False: the folder is root's or below no held directory, or this process is not root.
  bool exists() const { return info_.st_uid != 0; }
  int CreateFile(int flags) const {
    const int fd = OpenAt(fd_.get(), last_.c_str(), flags | O_EXCL);
    if (fd >= 0) Give(fd);
    return fd == -EEXIST ? OpenAt(fd_.get(), last_.c_str(), flags | O_NOFOLLOW) : fd;
  }
  int MakeDirectory() const {
    if (mkdirat(fd_.get(), last_.c_str(), kDirectoryMode) != 0) return -errno;
    const Descriptor made(OpenToList(fd_.get(), last_.c_str(), O_NOFOLLOW));
    // The owner may have put another directory in its place.
    if (made.get() >= 0 && IsEmptyAndOfRoot(made.get())) Give(made.get());
    return 0;
  }

 private:
  // A file system that refuses has no owners to speak of.
  void Give(int fd) const {
    if (!MayCall(SYS_fchown)) return;
    if (MayUseFilesOfOthers() && fchown(fd, info_.st_uid, info_.st_gid) != 0) errno = 0;
  }

  const std::string last_;
  const Descriptor fd_;
  struct stat info_ {};
};

}  // namespace

HeldPaths::HeldPaths(std::function<bool(std::string_view path)> wanted, bool may_act_as_owner)
    : wanted_(std::move(wanted)), may_act_as_owner_(may_act_as_owner) {}

int HeldPaths::Open(const std::string& path, int flags) {
  const Reach reach = (flags & O_DIRECTORY) != 0 ? Reach::kDirectory : Reach::kFolder;
  return At(path, reach, [flags](int directory, const char* name) {
    if ((flags & O_CREAT) == 0) return OpenAt(directory, name, flags);
    const OthersFolder folder(directory, name);
    return folder.exists() ? folder.CreateFile(flags) : OpenAt(directory, name, flags);
  });
}

int HeldPaths::Stat(const std::string& path, struct stat* info) {
  return At(path, Reach::kHeldOnly, [info](int directory, const char* name) {
    return Result(fstatat(directory, name, info, 0));
  });
}

int HeldPaths::List(const std::string& path, std::vector<std::string>* names) {
  return At(path, Reach::kDirectory,
            [names](int directory, const char* name) { return ListAt(directory, name, names); });
}

int HeldPaths::MakeDirectory(const std::string& path) {
  // Also if it was moved or deleted: nothing takes its place.
  if (FindDirectory(WithoutLastSlashes(path)) != nullptr) return -EEXIST;
  return At(path, Reach::kFolder, [](int directory, const char* name) {
    const OthersFolder folder(directory, name);
    return folder.exists() ? folder.MakeDirectory()
                           : Result(mkdirat(directory, name, kDirectoryMode));
  });
}

int HeldPaths::SetMode(const std::string& path, mode_t mode) {
  if (!MayCall(SYS_fchmod)) return -EPERM;
  return At(path, Reach::kFolder, [mode](int directory, const char* name) {
    // Without /proc, fchmodat cannot refuse a link. It is for a file that its owner may not read.
    const Descriptor fd(OpenAt(directory, name, O_RDONLY | O_NONBLOCK | O_NOFOLLOW));
    if (fd.get() == -EACCES) return Result(fchmodat(directory, name, mode, AT_SYMLINK_NOFOLLOW));
    return fd.get() < 0 ? fd.get() : Result(fchmod(fd.get(), mode));
  });
}

int HeldPaths::Link(const std::string& from, const std::string& to) {
  if (!MayCall(SYS_linkat)) return -EPERM;
  return At(from, Reach::kFolder, [&](int from_directory, const char* from_name) {
    return At(to, Reach::kFolder, [&](int directory, const char* name) {
      return Result(linkat(from_directory, from_name, directory, name, 0));
    });
  });
}

int HeldPaths::Rename(const std::string& from, const std::string& to) {
  Held moved;
  if (const int released = Release(to, &moved); released < 0) return released;
  if (const int released = Release(from, &moved); released < 0) return released;
  const int result = At(from, Reach::kFolder, [&](int from_directory, const char* from_name) {
    return At(to, Reach::kFolder, [&](int directory, const char* name) {
      return Result(renameat(from_directory, from_name, directory, name));
    });
  });
  const std::string now = WithoutLastSlashes(result == 0 ? to : from);
  const absl::MutexLock lock(&mu_);
  if (moved.IsInUse() && wanted_(now)) held_[now] = moved;
  return result;
}

int HeldPaths::RemoveFile(const std::string& path) {
  Held removed;
  if (const int released = Release(path, &removed); released < 0) return released;
  return At(path, Reach::kFolder,
            [](int directory, const char* name) { return Result(unlinkat(directory, name, 0)); });
}

int HeldPaths::RemoveTree(const std::string& path) {
  Held removed;
  if (const int released = Release(path, &removed); released < 0) return released;
  const int result = At(path, Reach::kFolder, RemoveTreeAt);
  return result == -ENOENT || result == -ENOTDIR ? 0 : result;
}

// Also a file that is not wanted: it may get a name that is.
std::shared_ptr<void> HeldPaths::HoldFile(const std::string& path, int fd, Fixed fixed) {
  struct stat info {};
  if (fstat(fd, &info) != 0) return nullptr;
  std::shared_ptr<void> user = std::make_shared<char>();
  Held file{info.st_dev, info.st_ino, nullptr, user, fixed, {}};
  if (info.st_size > 0) file.seen = See(file, fd).value_or(Seen());
  const absl::MutexLock lock(&mu_);
  std::erase_if(held_, [](const auto& one) { return !one.second.IsInUse(); });
  held_[path] = std::move(file);
  return user;
}

std::optional<HeldPaths::Seen> HeldPaths::See(const Held& file, int fd) {
  struct stat info {};
  if (fd < 0 || fstat(fd, &info) != 0 || !file.Is(info)) return std::nullopt;
  const bool all = file.fixed == Fixed::kAll;
  std::string head(std::min<size_t>(info.st_size, all ? kHeadBytesMax : kHeaderBytes), '\0');
  const ssize_t got = Retry([&] { return pread(fd, head.data(), head.size(), 0); });
  if (got != std::ssize(head)) return std::nullopt;
  // Zeros at the end may be space that is yet to be written.
  head.resize(head.find_last_not_of('\0') + 1);
  return Seen{all ? info.st_size : 0, std::move(head)};
}

bool HeldPaths::IsOverwritten(const std::string& path, const Held& file) {
  if (file.directory != nullptr) return false;
  // A new time of access would be one more thing to write. Only the owner may leave it out.
  constexpr int kFlags = O_RDONLY | O_NONBLOCK;
  const int quiet = OpenAt(AT_FDCWD, path.c_str(), kFlags | O_NOATIME);
  const Descriptor fd(quiet == -EPERM ? OpenAt(AT_FDCWD, path.c_str(), kFlags) : quiet);
  std::optional<Seen> seen = See(file, fd.get());
  if (!seen.has_value()) return false;
  if (seen->size < file.seen.size || !seen->head.starts_with(file.seen.head)) return true;
  const absl::MutexLock lock(&mu_);
  const auto now = held_.find(path);
  const std::shared_ptr<void> user = file.file_user.lock();
  if (user != nullptr && now != held_.end() && now->second.file_user.lock() == user) {
    now->second.seen = *std::move(seen);
  }
  return false;
}

absl::Status HeldPaths::Check() {
  mu_.Lock();
  const auto before = held_;
  mu_.Unlock();
  std::vector<std::string> wrong;
  for (const auto& [path, held] : before) {
    const auto is_above = [&below = path](const std::string& one) {
      return below.starts_with(one + "/");
    };
    if (!held.IsInUse() || !wanted_(path) || std::ranges::any_of(wrong, is_above)) continue;
    struct stat info {};
    const int error = stat(path.c_str(), &info) == 0 ? 0 : errno;
    const bool is_gone = error == ENOENT || error == ENOTDIR || error == ELOOP || error == ESTALE;
    const bool is_same = error == 0 && held.Is(info);
    if (is_same ? !IsOverwritten(path, held) : error != 0 && !is_gone) continue;
    // This object may have renamed or removed it meanwhile, and gives it up before it does.
    const absl::MutexLock lock(&mu_);
    const auto now = held_.find(path);
    const bool still_held = now != held_.end() && now->second.directory == held.directory &&
                            now->second.inode == held.inode && held.IsInUse();
    if (!still_held) continue;
    const char* const change = is_same ? " was overwritten" : " was replaced";
    lost_.Update(absl::FailedPreconditionError(
        absl::StrCat(path, is_gone ? " was moved or deleted" : change)));
    wrong.push_back(path);
    // Somebody exchanges the files of a directory that stays. New ones may have any name of ours.
    const auto folder = held_.find(path.substr(0, path.rfind('/')));
    if (held.directory == nullptr && folder != held_.end()) {
      folder->second.directory = std::make_shared<const Descriptor>(-1);
    }
  }
  return lost();
}

absl::Status HeldPaths::lost() const {
  const absl::MutexLock lock(&mu_);
  return lost_;
}

int HeldPaths::At(const std::string& path, Reach reach, Call call) {
  const std::string whole = WithoutLastSlashes(path);
  std::shared_ptr<const Descriptor> directory;
  size_t rest = 0;  // where the part below `directory` begins
  const auto fd = [&directory] { return directory == nullptr ? AT_FDCWD : directory->get(); };
  for (size_t end = 1; end <= whole.size(); ++end) {
    if (end == whole.size() ? reach == Reach::kFolder : whole[end] != '/') continue;
    const std::string_view part(whole.data(), end);
    if (!wanted_(part)) continue;
    std::shared_ptr<const Descriptor> inner = FindDirectory(part);
    if (inner == nullptr && reach != Reach::kHeldOnly) {
      const int held = HoldDirectory(part, fd(), whole.substr(rest, end - rest));
      if (held < 0) return held;
      inner = FindDirectory(part);
    }
    if (inner == nullptr) continue;
    if (inner->get() < 0) return -ESTALE;  // Check has closed it
    directory = std::move(inner);
    rest = std::min(whole.size(), whole.find_first_not_of('/', end));
  }
  if (directory == nullptr) return call(AT_FDCWD, whole.c_str());
  const char* const name = rest == whole.size() ? "." : whole.c_str() + rest;
  const int result = call(directory->get(), name);
  if (result != -EACCES || !may_act_as_owner_) return result;
  return RepeatAsOwner(directory->get(), [&] { return call(directory->get(), name); });
}

std::shared_ptr<const Descriptor> HeldPaths::FindDirectory(std::string_view path) const {
  const absl::MutexLock lock(&mu_);
  const auto found = held_.find(path);
  return found == held_.end() ? nullptr : found->second.directory;
}

int HeldPaths::HoldDirectory(std::string_view path, int above, const std::string& name) {
  const auto fd = std::make_shared<const Descriptor>(
      may_act_as_owner_ ? OpenDirectoryAsRootOrOwner(above, name) : OpenDirectory(above, name));
  if (fd->get() < 0) return fd->get();
  struct stat info {};
  if (fstat(fd->get(), &info) != 0) return -errno;
  const absl::MutexLock lock(&mu_);
  Held& held = held_[std::string(path)];
  if (held.directory == nullptr) held = {info.st_dev, info.st_ino, fd, {}, {}, {}};
  return 0;
}

int HeldPaths::Release(const std::string& path, Held* was) {
  const std::string whole = WithoutLastSlashes(path);
  {
    const absl::MutexLock lock(&mu_);
    const auto found = held_.find(whole);
    *was = found == held_.end() ? Held() : found->second;
  }
  if (was->IsInUse() && wanted_(whole)) {
    struct stat info {};
    const int found = At(whole, Reach::kFolder, [&info](int directory, const char* name) {
      return Result(fstatat(directory, name, &info, 0));
    });
    if (found < 0 && found != -ENOENT) return found;
    if (found < 0 || !was->Is(info)) return -ESTALE;
  }
  std::vector<Held> closed_without_the_lock;
  const absl::MutexLock lock(&mu_);
  std::erase_if(held_, [&](const auto& one) {
    const bool goes = one.first == whole || one.first.starts_with(whole + "/");
    if (goes) closed_without_the_lock.push_back(one.second);
    return goes;
  });
  return 0;
}

}  // namespace etcdd::base
