#include "server/daemon/history_file.h"

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "server/base/disk/files.h"
#include "server/base/log.h"
#include "server/config/file_names.h"
#include "server/datadir/bootstrap_id_file.h"

namespace etcdd::server {
namespace {

std::string HistoryAgesPath(const DataDir& dir) {
  return base::JoinPath(dir.SnapDir(), kAgesFileName);
}

// The file's first line. Blocks.
std::string HistoryIdLine(base::FileSystem& fs, const DataDir& dir, uint64_t cluster_id) {
  return absl::StrCat(cluster_id, " ", StoredBootstrapId(fs, dir).value, "\n");
}

}  // namespace

std::string HistoryFile::Read() const {
  const std::string content = base::ReadFile(*parts_.fs, HistoryAgesPath(dir_)).value_or("");
  const std::string text = base::WithoutChecksum(content).value_or("");
  const std::string id = HistoryIdLine(*parts_.fs, dir_, cluster_id_);
  return text.starts_with(id) ? text.substr(id.size()) : std::string();
}

void HistoryFile::Write(std::string text) {
  if (is_writing_ || (!has_failed_ && text == written_)) return;
  is_writing_ = true;
  written_ = text;
  auto write = [fs = parts_.fs, dir = dir_, cluster_id = cluster_id_, text = std::move(text)] {
    return base::WriteWhole(*fs, HistoryAgesPath(dir),
                            base::WithChecksum(HistoryIdLine(*fs, dir, cluster_id) + text));
  };
  auto finish = [this](const absl::Status& status) {
    is_writing_ = false;
    const bool had_failed = std::exchange(has_failed_, !status.ok());
    if (status.ok() || had_failed) return;
    ETCDD_LOG(kWarn,
              "failed to record the age of the history; after a restart, early compaction may "
              "wait for the minimum retention",
              {base::LogField(status)});
  };
  base::Offload(parts_.background, std::move(write), parts_.loop, lifetime_.Guard(finish));
}

void HistoryFile::Remove() {
  written_.clear();
  parts_.background->Post([fs = parts_.fs, path = HistoryAgesPath(dir_)] {
    const absl::Status status = base::RemoveDurably(*fs, path);
    if (status.ok()) return;
    ETCDD_LOG(kWarn, "failed to remove the ages of another history", {base::LogField(status)});
  });
}

}  // namespace etcdd::server
