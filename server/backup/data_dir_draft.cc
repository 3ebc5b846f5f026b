#include "server/backup/data_dir_draft.h"

#include <vector>

#include "absl/strings/str_cat.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/config/restored_mark.h"

namespace etcdd::backup {
namespace {

constexpr char kDraftName[] = "draft";

}  // namespace

absl::StatusOr<DataDirDraft> DataDirDraft::Begin(base::FileSystem& fs, const std::string& root,
                                                 const std::string& wal_dir) {
  const std::string path = base::JoinPath(root, kDraftName);
  ETCDD_RETURN_IF_ERROR(fs.RemoveTree(path));
  DataDirDraft draft(fs, root, server::DataDir(path, wal_dir));
  ETCDD_RETURN_IF_ERROR(server::InitDataDir(fs, draft.dir()));
  // Else the first command that looks at it would make the file, perhaps as another user.
  ETCDD_RETURN_IF_ERROR(server::TryLockDataDir(fs, draft.dir()).status());
  return draft;
}

absl::Status DataDirDraft::PublishAs(const std::string& member_dir) {
  // A take-over publishes under another name. It goes on with what the member had.
  if (member_dir == server::DataDir(root_).MemberDir()) {
    ETCDD_ASSIGN_OR_RETURN(const auto mark,
                           fs_->Open(server::RestoredMarkPath(dir_), base::OpenMode::kCreate));
    ETCDD_RETURN_IF_ERROR(mark->Sync());
  }
  ETCDD_RETURN_IF_ERROR(fs_->SyncDir(dir_.SnapDir()));
  ETCDD_RETURN_IF_ERROR(fs_->SyncDir(dir_.MemberDir()));
  ETCDD_RETURN_IF_ERROR(fs_->Rename(dir_.MemberDir(), member_dir));
  ETCDD_RETURN_IF_ERROR(fs_->SyncDir(root_));
  Abandon();
  return absl::OkStatus();
}

void DataDirDraft::Abandon() {
  const absl::Status removed = fs_->RemoveTree(dir_.root());
  if (!removed.ok()) {
    ETCDD_LOG(kWarn, "failed to remove unfinished work",
              {{"path", dir_.root()}, base::LogField(removed)});
  }
}

absl::Status CheckFree(base::FileSystem& fs, const char* flag, const std::string& path) {
  const absl::StatusOr<std::vector<std::string>> names = fs.List(path);
  if (absl::IsNotFound(names.status())) return absl::OkStatus();
  const bool free = names.ok() && (names->empty() || (names->size() == 1 &&
                                                      names->front() == kDraftName));
  if (free) return absl::OkStatus();
  const std::string why =
      names.ok()
          ? absl::StrCat("it holds ", names->front(), ". Stop the member that uses it and move ",
                         "what it holds elsewhere, or name a new directory")
          : absl::StrCat(names.status().message(), ". Run this as its owner or as root, or name ",
                         "a new directory");
  return absl::FailedPreconditionError(
      absl::StrCat(flag, " \"", path, "\" not empty or could not be read: ", why));
}

}  // namespace etcdd::backup
