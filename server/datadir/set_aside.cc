#include "server/datadir/set_aside.h"

#include <algorithm>
#include <functional>
#include <memory>
#include <set>

#include "absl/strings/str_cat.h"
#include "server/base/check.h"
#include "server/base/disk/directories.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/config/backend_dir.h"
#include "server/config/data_dir.h"
#include "server/config/file_names.h"
#include "server/datadir/aside_dir.h"
#include "wal/segment.h"

namespace etcdd::server {
namespace {

using base::JoinPath;

// etcd has no lock file, but it locks its WAL, as etcdd does.
absl::StatusOr<std::unique_ptr<base::File>> LockStopped(base::FileSystem& fs, const DataDir& dir) {
  ETCDD_ASSIGN_OR_RETURN(auto lock, TryLockDataDir(fs, dir));
  ETCDD_ASSIGN_OR_RETURN(const auto names, base::Contents(fs, dir.WalDir()));
  bool is_stopped = lock != nullptr;
  for (const std::string& name : names) {
    if (!is_stopped || !name.ends_with(".wal")) continue;
    ETCDD_ASSIGN_OR_RETURN(const auto file,
                           fs.Open(JoinPath(dir.WalDir(), name), base::OpenMode::kReadWrite));
    ETCDD_ASSIGN_OR_RETURN(is_stopped, file->TryLock());
  }
  if (is_stopped) return lock;
  return absl::FailedPreconditionError(
      absl::StrCat("another process uses ", dir.root(), " or its WAL: stop the member first"));
}

// The operator may keep other files on the WAL's disk.
bool IsOfWal(const std::string& name) {
  return name.ends_with(".wal") || name.ends_with(".wal.broken") ||
         name.ends_with(wal::kKeptSuffix) || name.ends_with(".tmp");
}

bool IsNoLock(const std::string& name) { return name != kLockFileName; }

// Leaves the directories in `from` alone.
absl::Status MoveFiles(base::FileSystem& fs, const std::string& from, const std::string& to,
                       bool (*is_chosen)(const std::string& name)) {
  ETCDD_ASSIGN_OR_RETURN(const auto names, base::Contents(fs, from));
  for (const std::string& name : names) {
    if (!is_chosen(name) || !absl::IsNotFound(fs.List(JoinPath(from, name)).status())) continue;
    ETCDD_RETURN_IF_ERROR(base::CreateDirsDurably(fs, to));
    ETCDD_RETURN_IF_ERROR(base::MoveFile(fs, JoinPath(from, name), JoinPath(to, name)));
  }
  return absl::OkStatus();
}

absl::StatusOr<std::string> SetAside(base::FileSystem& fs, const DataDir& dir) {
  // The draft comes before the mark, and keeps other commands from emptying a marked directory.
  const std::string draft = AsideDir(fs, dir, kReplacedDraftName);
  ETCDD_RETURN_IF_ERROR(base::CreateDirsDurably(fs, draft));
  ETCDD_RETURN_IF_ERROR(base::WriteDurably(fs, UnfinishedMarkPath(dir), ""));
  ETCDD_RETURN_IF_ERROR(MoveMemberFiles(fs, dir, draft));
  ETCDD_RETURN_IF_ERROR(MoveFiles(fs, dir.MemberDir(), draft, IsNoLock));
  ETCDD_ASSIGN_OR_RETURN(const auto moved, fs.List(draft));
  std::string aside;
  for (int number = 1; !moved.empty() && (aside.empty() || fs.Exists(aside)); ++number) {
    aside = JoinPath(base::ParentOf(draft), absl::StrCat(kReplacedMemberPrefix, number));
  }
  ETCDD_RETURN_IF_ERROR(moved.empty() ? fs.RemoveTree(draft) : fs.Rename(draft, aside));
  ETCDD_RETURN_IF_ERROR(fs.SyncDir(base::ParentOf(draft)));
  return aside;
}

absl::StatusOr<std::string> Exchange(base::FileSystem& fs, const DataDir& made,
                                     const DataDir& dir) {
  ETCDD_ASSIGN_OR_RETURN(std::string aside, SetAside(fs, dir));
  ETCDD_RETURN_IF_ERROR(
      base::MoveContents(fs, made.BackendDir(), BackendDirPath(BackendHome(fs, dir.SnapDir()), 0)));
  ETCDD_RETURN_IF_ERROR(base::MoveContents(fs, made.SnapDir(), dir.SnapDir()));
  ETCDD_RETURN_IF_ERROR(MoveFiles(fs, made.WalDir(), dir.WalDir(), IsOfWal));
  ETCDD_RETURN_IF_ERROR(MoveFiles(fs, made.MemberDir(), dir.MemberDir(), IsNoLock));
  // The member keeps its settings, so a leftover --force-new-cluster stays used up.
  if (!aside.empty() && fs.Exists(JoinPath(JoinPath(aside, "snap"), kNoForceMarkName))) {
    ETCDD_RETURN_IF_ERROR(base::WriteDurably(fs, JoinPath(dir.SnapDir(), kNoForceMarkName), ""));
  }
  ETCDD_RETURN_IF_ERROR(base::RemoveDurably(fs, UnfinishedMarkPath(dir)));
  return aside;
}

}  // namespace

absl::StatusOr<std::vector<std::string>> WalFileNames(base::FileSystem& fs, const DataDir& dir) {
  ETCDD_ASSIGN_OR_RETURN(std::vector<std::string> names, base::Contents(fs, dir.WalDir()));
  std::erase_if(names, [&](const std::string& name) {
    return !IsOfWal(name) || fs.List(JoinPath(dir.WalDir(), name)).ok();
  });
  std::ranges::sort(names, std::greater());
  return names;
}

std::vector<std::string> SetAsideDirs(base::FileSystem& fs, const DataDir& dir) {
  std::vector<std::string> paths;
  for (const std::string& parent :
       std::set{dir.root(), dir.MemberDir(), dir.SnapDir(), BackendHome(fs, dir.SnapDir())}) {
    for (const std::string& name : fs.List(parent).value_or(std::vector<std::string>())) {
      if (name == kKeptMemberName || name == kRemovedMemberName || name == kReplacedDraftName ||
          name.starts_with(kReplacedMemberPrefix) || name.starts_with(kUnusedMemberPrefix)) {
        paths.push_back(JoinPath(parent, name));
      }
    }
  }
  return paths;
}

absl::Status MoveMemberFiles(base::FileSystem& fs, const DataDir& dir, const std::string& aside) {
  // The moves below skip only such names.
  ETCDD_CHECK(aside.substr(aside.rfind('/') + 1).starts_with("member."));
  ETCDD_RETURN_IF_ERROR(base::CreateDirsDurably(fs, aside));
  if (const auto version = base::ReadFile(fs, dir.VersionFile()); version.ok()) {
    ETCDD_RETURN_IF_ERROR(base::WriteDurably(fs, JoinPath(aside, kVersionFileName), *version));
  }
  const std::string snap = JoinPath(aside, "snap");
  const std::string home = BackendHome(fs, dir.SnapDir());
  ETCDD_RETURN_IF_ERROR(base::MoveContents(fs, home, snap + home.substr(dir.SnapDir().size())));
  ETCDD_RETURN_IF_ERROR(base::MoveContents(fs, dir.SnapDir(), snap));
  const std::string wal = JoinPath(aside, "wal");
  ETCDD_ASSIGN_OR_RETURN(const auto names, WalFileNames(fs, dir));
  if (!names.empty()) ETCDD_RETURN_IF_ERROR(base::CreateDirsDurably(fs, wal));
  for (const std::string& name : names) {
    ETCDD_RETURN_IF_ERROR(base::MoveFile(fs, JoinPath(dir.WalDir(), name), JoinPath(wal, name)));
  }
  return fs.Exists(dir.WalDir()) ? fs.SyncDir(dir.WalDir()) : absl::OkStatus();
}

absl::Status SetAsideUnusedCluster(base::FileSystem& fs, const DataDir& dir) {
  std::string aside;
  for (int number = 1; aside.empty() || fs.Exists(aside); ++number) {
    const std::string name = absl::StrCat(kUnusedMemberPrefix, number);
    aside = AsideDir(fs, dir, name);
    if (aside == JoinPath(dir.root(), name)) aside = JoinPath(dir.MemberDir(), name);
  }
  ETCDD_RETURN_IF_ERROR(MoveFiles(fs, dir.MemberDir(), aside,
                                  [](const std::string& name) { return name == kEtcdLogEndName; }));
  ETCDD_RETURN_IF_ERROR(MoveMemberFiles(fs, dir, aside));
  ETCDD_LOG(kWarn,
            "set aside a cluster of one that never took a write, because --initial-cluster lists "
            "other members",
            {{"path", aside}});
  return InitDataDir(fs, dir);
}

absl::StatusOr<std::string> SetAsideMember(base::FileSystem& fs, const DataDir& target) {
  ETCDD_RETURN_IF_ERROR(base::CreateDirsDurably(fs, target.SnapDir()));
  ETCDD_ASSIGN_OR_RETURN(const auto lock, LockStopped(fs, target));
  ETCDD_CHECK(lock != nullptr);
  ETCDD_ASSIGN_OR_RETURN(std::string aside, SetAside(fs, target));
  ETCDD_RETURN_IF_ERROR(base::RemoveDurably(fs, UnfinishedMarkPath(target)));
  return aside;
}

absl::StatusOr<std::string> ReplaceMember(base::FileSystem& fs, const DataDir& target,
                                          absl::FunctionRef<absl::Status(const DataDir&)> make) {
  ETCDD_RETURN_IF_ERROR(base::CreateDirsDurably(fs, target.SnapDir()));
  ETCDD_ASSIGN_OR_RETURN(const auto lock, LockStopped(fs, target));
  const DataDir made(AsideDir(fs, target, kNewMemberName));
  // What follows deletes `made` and moves the member's files.
  ETCDD_CHECK(lock != nullptr && made.root().ends_with(kNewMemberName));
  ETCDD_RETURN_IF_ERROR(fs.RemoveTree(made.root()));
  const absl::Status status = make(made);
  absl::StatusOr<std::string> aside = status.ok() ? Exchange(fs, made, target) : status;
  fs.RemoveTree(made.root()).IgnoreError();  // the next call removes it too
  if (aside.ok() || !status.ok()) return aside;
  return absl::Status(aside.status().code(),
                      absl::StrCat(aside.status().message(), ". No old file is lost. Remove the ",
                                   "cause and run this again before you start the member"));
}

}  // namespace etcdd::server
