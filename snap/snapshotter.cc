#include "snap/snapshotter.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"

namespace etcdd::snap {
namespace {

void Report(const std::function<void(absl::Duration)>& hook, absl::Duration took) {
  if (hook) hook(took);
}

}  // namespace

Snapshotter::Snapshotter(base::FileSystem& fs, const base::Clock& clock, std::string dir,
                         SnapshotterHooks hooks)
    : fs_(fs), clock_(clock), dir_(std::move(dir)), hooks_(std::move(hooks)) {}

absl::Status Snapshotter::Save(const Snapshot& snapshot) {
  if (snapshot.id.index == 0 || snapshot.id.term == 0 || snapshot.conf_state.empty()) {
    return absl::InvalidArgumentError(absl::StrCat(
        dir_, ": snapshot ", snapshot.id.index, " without index, term or conf state"));
  }
  const absl::Duration begin = clock_.Monotonic();
  const std::string content = EncodeSnapshotFile(snapshot);
  Report(hooks_.on_encode, clock_.Monotonic() - begin);
  // What is written must be what a reader accepts.
  ETCDD_RETURN_IF_ERROR(DecodeSnapshotFile(content).status());

  const std::string name = FormatSnapshotName(snapshot.id);
  const std::string draft = base::JoinPath(dir_, absl::StrCat("tmp-", name, ".part"));
  ETCDD_ASSIGN_OR_RETURN(auto file, fs_.Open(draft, base::OpenMode::kTruncate));
  absl::Status status = file->WriteAt(0, content);
  if (status.ok()) {
    const absl::Duration sync_begin = clock_.Monotonic();
    status = file->Sync();
    Report(hooks_.on_sync, clock_.Monotonic() - sync_begin);
  }
  file.reset();
  if (status.ok()) status = fs_.Rename(draft, base::JoinPath(dir_, name));
  if (!status.ok()) {
    fs_.RemoveFile(draft).IgnoreError();  // the next start removes what stays
    return status;
  }
  ETCDD_RETURN_IF_ERROR(fs_.SyncDir(dir_));
  Report(hooks_.on_save, clock_.Monotonic() - begin);
  return absl::OkStatus();
}

absl::Status Snapshotter::Purge(size_t max_snapshots) {
  if (max_snapshots == 0) return absl::OkStatus();
  // The names are sorted, and so the oldest snapshot comes first.
  ETCDD_ASSIGN_OR_RETURN(std::vector<std::string> names, fs_.List(dir_));
  std::erase_if(names, [](const std::string& name) { return !ParseSnapshotName(name); });
  for (size_t i = 0; i + max_snapshots < names.size(); ++i) {
    const std::string path = base::JoinPath(dir_, names[i]);
    ETCDD_RETURN_IF_ERROR(fs_.RemoveFile(path));
    ETCDD_LOG(kInfo, "purged", {{"path", path}});
  }
  return absl::OkStatus();
}

absl::Status Snapshotter::RemoveLeftovers() {
  ETCDD_ASSIGN_OR_RETURN(const std::vector<std::string> names, fs_.List(dir_));
  for (const std::string& name : names) {
    if (!name.starts_with("tmp") && !name.starts_with("db.tmp")) continue;
    ETCDD_RETURN_IF_ERROR(fs_.RemoveFile(base::JoinPath(dir_, name)));
  }
  return absl::OkStatus();
}

}  // namespace etcdd::snap
