#include "server/datadir/own_dir.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/strings/str_cat.h"
#include "server/base/disk/directories.h"
#include "server/base/disk/error_number.h"
#include "server/base/file_system.h"
#include "server/base/log.h"
#include "server/config/backend_dir.h"

namespace etcdd::server {
namespace {

// From the data directory to the storage's files: member, snap, etcdd.db, the file.
constexpr int kDepthMax = 4;

// What follows "directory/" in `path`; empty if it does not begin so.
std::string_view Below(std::string_view directory, std::string_view path) {
  if (!path.starts_with(directory) || !path.substr(directory.size()).starts_with('/')) return {};
  return path.substr(directory.size() + 1);
}

// The data directory, and the WAL's if that is elsewhere.
std::vector<std::string> TreesOf(const DataDir& dir) {
  if (!Below(dir.root(), dir.WalDir()).empty()) return {dir.root()};
  return {dir.root(), dir.WalDir()};
}

// chown follows a link only if a slash comes behind it.
std::string ChownCommand(const std::string& owner, const std::vector<std::string>& trees) {
  std::string command = absl::StrCat("chown -R ", owner);
  for (const std::string& tree : trees) {
    struct stat info {};
    const bool is_link = lstat(tree.c_str(), &info) == 0 && S_ISLNK(info.st_mode);
    absl::StrAppend(&command, " ", tree, is_link ? "/" : "");
  }
  return command;
}

bool IsRefused(const std::string& path, int access) {
  return faccessat(AT_FDCWD, path.c_str(), access, AT_EACCESS) != 0 && errno == EACCES;
}

// The first path in the tree that belongs to another user and is closed to this one, in words.
std::optional<std::string> FindForeign(base::FileSystem& fs, const std::string& path, int depth) {
  struct stat info {};
  if (stat(path.c_str(), &info) != 0 || path.ends_with("/lost+found")) return std::nullopt;
  const bool is_directory = S_ISDIR(info.st_mode);
  if (info.st_uid != geteuid() && IsRefused(path, R_OK | W_OK | (is_directory ? X_OK : 0))) {
    return absl::StrCat(path, " belongs to user ", info.st_uid);
  }
  if (!is_directory || depth == kDepthMax) return std::nullopt;
  for (const std::string& name : fs.List(path).value_or(std::vector<std::string>())) {
    if (auto found = FindForeign(fs, base::JoinPath(path, name), depth + 1)) return found;
  }
  return std::nullopt;
}

// The outermost directory above `path` that this process may not enter.
std::optional<std::string> FindClosedParent(const std::string& path) {
  std::optional<std::string> closed;
  for (std::string above = ParentOf(path); above != ParentOf(above); above = ParentOf(above)) {
    if (IsRefused(above, X_OK)) closed = above;
  }
  return closed;
}

std::optional<std::string> OwnerAdvice(const DataDir& dir) {
  const std::unique_ptr<base::FileSystem> fs = base::NewPosixFileSystem();
  const std::vector<std::string> trees = TreesOf(dir);
  const std::string user = absl::StrCat("this member runs as user ", geteuid());
  const std::string chown =
      absl::StrCat("`", ChownCommand(absl::StrCat(geteuid(), ":", getegid()), trees), "`");
  for (const std::string& tree : trees) {
    if (const auto closed = FindClosedParent(tree)) {
      return absl::StrCat(*closed, " is closed to others, and ", user, ". Move ", tree,
                          " to a place that this user can reach; or, if every user may enter ",
                          *closed, ", run `chmod a+x ", *closed, "`. The files must belong to ",
                          "this user too: as root, run ", chown);
    }
    if (const auto foreign = FindForeign(*fs, tree, 0)) {
      return absl::StrCat(
          *foreign, ", and ", user,
          ". If a disk belongs there, first check that it is mounted. As root, run ", chown);
    }
  }
  return std::nullopt;
}

}  // namespace

std::shared_ptr<base::HeldPaths> HoldDataDir(const DataDir& dir) {
  const std::string wal = base::WithoutLastSlashes(dir.WalDir());
  return std::make_shared<base::HeldPaths>([root = dir.root(), member = dir.MemberDir(),
                                            snap = dir.SnapDir(), wal,
                                            storage = dir.BackendDir()](std::string_view path) {
    if (path == root || path == member || path == snap || path == wal) return true;
    if (Below(wal, path).ends_with(".wal")) return true;
    // The names of later storages begin with that of the first.
    if (!path.starts_with(storage)) return false;
    const std::string_view name = path.substr(path.rfind('/'));
    return name.starts_with("/etcdd.db") || name == "/CURRENT" || name.starts_with("/MANIFEST-");
  });
}

bool IsAccessRefused(const absl::Status& status, const DataDir& dir) {
  if (absl::IsPermissionDenied(status) || base::HasErrno(status, EACCES)) return true;
  // RocksDB drops the system's error number, so the system is asked again.
  const std::unique_ptr<base::FileSystem> fs = base::NewPosixFileSystem();
  const absl::StatusOr<BackendDir> database = CurrentBackendDir(*fs, dir.SnapDir());
  if (!database.ok()) return base::HasErrno(database.status(), EACCES);
  const auto is_closed = [&database](const std::string& name) {
    return name != base::kLostAndFound &&
           IsRefused(base::JoinPath(database->path, name), name == "LOCK" ? R_OK | W_OK : R_OK);
  };
  return IsRefused(database->exists ? database->path : ParentOf(database->path),
                   R_OK | W_OK | X_OK) ||
         std::ranges::any_of(fs->List(database->path).value_or(std::vector<std::string>()),
                             is_closed);
}

absl::Status WithOwnerAdvice(const absl::Status& status, const DataDir& dir) {
  const std::optional<std::string> advice = OwnerAdvice(dir);
  if (!advice.has_value()) return status;
  return absl::PermissionDeniedError(absl::StrCat(status.message(), ". ", *advice));
}

void WarnIfOwnedByRoot(const DataDir& dir) {
  std::string owner = "USER:";
  std::vector<std::string> of_root;
  for (const std::string& tree : TreesOf(dir)) {
    struct stat info {};
    if (stat(tree.c_str(), &info) != 0) continue;
    if (info.st_uid == 0) {
      of_root.push_back(tree);
    } else {
      owner = absl::StrCat(info.st_uid, ":", info.st_gid);
    }
  }
  if (of_root.empty() || geteuid() != 0) return;
  ETCDD_LOG(kWarn,
            "the new files belong to root; if the member runs as another user, change their owner",
            {{"command", ChownCommand(owner, of_root)}});
}

}  // namespace etcdd::server
