#include "server/backup/data_dir_draft.h"

#include <algorithm>
#include <vector>

#include "absl/strings/str_cat.h"
#include "server/base/check.h"
#include "server/base/disk/directories.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/config/backend_dir.h"
#include "server/config/data_dir.h"
#include "server/config/file_names.h"
#include "server/datadir/aside_dir.h"

namespace etcdd::backup {
namespace {

using server::kDraftName;

bool HasUsualWalDir(const server::DataDir& dir) {
  return base::WithoutLastSlashes(dir.WalDir()) == server::DataDir(dir.root()).WalDir();
}

// An operator may have put a member's files beside the mark. Only a member that has served has an
// owner file. Old files that are being set aside lie beside the mark too.
bool IsUnfinished(base::FileSystem& fs, const server::DataDir& dir) {
  return fs.Exists(server::UnfinishedMarkPath(dir)) &&
         !fs.Exists(base::JoinPath(dir.SnapDir(), server::kOwnerFileName)) &&
         !fs.Exists(server::AsideDir(fs, dir, server::kReplacedDraftName));
}

// The error says what is in the way in `dir`, which is part of `target`.
absl::Status CheckEmpty(base::FileSystem& fs, const server::DataDir& target,
                        const std::string& dir) {
  const absl::StatusOr<std::vector<std::string>> names = fs.List(dir);
  if (absl::IsNotFound(names.status()) && !fs.Exists(dir)) return absl::OkStatus();
  if (!names.ok()) {
    return absl::FailedPreconditionError(
        absl::StrCat(names.status().message(), ". Run this as its owner or as root"));
  }
  for (const std::string& name : *names) {
    const std::string path = base::JoinPath(dir, name);
    if (name == base::kLostAndFound || name == server::kRemovedMemberName) continue;
    if (path == base::JoinPath(target.root(), kDraftName) || path == target.LockFile()) continue;
    if (name == server::kKeptMemberName || name.starts_with(server::kBackupScratchName)) continue;
    if (name.starts_with(server::kReplacedMemberPrefix)) continue;
    if (name.starts_with(server::kUnusedMemberPrefix)) continue;
    const bool of_layout = path == target.MemberDir() || path == target.SnapDir() ||
                           (target.WalDir() + "/").starts_with(path + "/") ||
                           base::IsVolume(fs, path);
    if (of_layout && CheckEmpty(fs, target, path).ok()) continue;
    return absl::FailedPreconditionError(absl::StrCat(
        "it holds ", name, ". Stop the member that uses it and move what it holds elsewhere"));
  }
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<DataDirDraft> DataDirDraft::Begin(base::FileSystem& fs,
                                                 const server::DataDir& target) {
  ETCDD_RETURN_IF_ERROR(CheckFree(fs, "data-dir", target));
  const std::string wal_dir = HasUsualWalDir(target) ? "" : target.WalDir();
  // Exists would miss a link whose target is absent.
  const auto names = fs.List(target.root()).value_or(std::vector<std::string>());
  const bool prepared =
      std::ranges::count(names, "member") > 0 || wal_dir.starts_with(target.MemberDir() + "/");
  const server::DataDir dir(prepared ? target.root() : base::JoinPath(target.root(), kDraftName),
                            wal_dir);
  DataDirDraft draft(fs, target, dir);
  if (!prepared) ETCDD_RETURN_IF_ERROR(draft.Clear());
  ETCDD_RETURN_IF_ERROR(base::CreateDirsDurably(fs, dir.SnapDir()));
  ETCDD_ASSIGN_OR_RETURN(draft.lock_, server::TryLockDataDir(fs, dir));
  if (draft.lock_ == nullptr) {
    return absl::FailedPreconditionError(
        absl::StrCat("another process uses ", target.root(), ": stop it first"));
  }
  if (prepared) {
    draft.was_marked_ = fs.Exists(server::UnfinishedMarkPath(dir));
    ETCDD_RETURN_IF_ERROR(
        fs.Open(server::UnfinishedMarkPath(dir), base::OpenMode::kCreate).status());
    ETCDD_RETURN_IF_ERROR(fs.SyncDir(dir.SnapDir()));
    ETCDD_RETURN_IF_ERROR(draft.Clear());
  }
  ETCDD_RETURN_IF_ERROR(server::InitDataDir(fs, dir));
  return draft;
}

std::string DataDirDraft::BackendDir() const {
  return server::BackendDirPath(server::BackendHome(*fs_, dir_.SnapDir()), 0);
}

absl::Status DataDirDraft::Publish() {
  ETCDD_CHECK(lock_ != nullptr);
  ETCDD_RETURN_IF_ERROR(fs_->SyncDir(base::ParentOf(BackendDir())));
  ETCDD_RETURN_IF_ERROR(base::WriteDurably(*fs_, server::RestoredMarkPath(dir_), ""));
  ETCDD_RETURN_IF_ERROR(fs_->SyncDir(dir_.MemberDir()));
  if (in_place()) return base::RemoveDurably(*fs_, server::UnfinishedMarkPath(dir_));
  ETCDD_RETURN_IF_ERROR(fs_->Rename(dir_.MemberDir(), target_.MemberDir()));
  ETCDD_RETURN_IF_ERROR(fs_->SyncDir(target_.root()));
  Abandon();
  return absl::OkStatus();
}

absl::Status DataDirDraft::Clear() {
  // Only a directory of our own name, or one that this process has locked, may be emptied.
  ETCDD_CHECK(in_place() ? lock_ != nullptr : dir_.root().ends_with(kDraftName));
  if (!in_place()) return fs_->RemoveTree(dir_.root());
  ETCDD_RETURN_IF_ERROR(server::RemoveBackendDirs(*fs_, dir_.SnapDir()));
  ETCDD_RETURN_IF_ERROR(base::RemoveContents(*fs_, dir_.SnapDir()));
  if (HasUsualWalDir(dir_)) ETCDD_RETURN_IF_ERROR(base::RemoveContents(*fs_, dir_.WalDir()));
  ETCDD_RETURN_IF_ERROR(base::RemoveDurably(*fs_, dir_.EtcdLogEndFile()));
  ETCDD_RETURN_IF_ERROR(base::RemoveDurably(*fs_, dir_.EtcdClusterFile()));
  return base::RemoveDurably(*fs_, dir_.VersionFile());
}

void DataDirDraft::Abandon() {
  absl::Status removed = Clear();
  if (removed.ok() && !was_marked_) {
    removed = base::RemoveDurably(*fs_, server::UnfinishedMarkPath(dir_));
  }
  if (!removed.ok()) {
    ETCDD_LOG(kWarn, "failed to remove unfinished work",
              {{"path", dir_.root()}, base::LogField(removed)});
  }
}

absl::Status CheckFree(base::FileSystem& fs, const char* flag, const server::DataDir& target) {
  const auto check = [&](const char* name, const std::string& path) {
    const absl::Status empty = CheckEmpty(fs, target, path);
    if (empty.ok()) return absl::OkStatus();
    return absl::FailedPreconditionError(
        absl::StrCat(name, " \"", path, "\" not empty or could not be read: ", empty.message(),
                     ", or name a new directory"));
  };
  // Whoever has set the mark has chosen this directory, and nothing beside the member is touched.
  if (!IsUnfinished(fs, target)) ETCDD_RETURN_IF_ERROR(check(flag, target.root()));
  return HasUsualWalDir(target) ? absl::OkStatus() : check("wal-dir", target.WalDir());
}

}  // namespace etcdd::backup
