#include "server/config/backend_dir.h"

#include <optional>
#include <string_view>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "server/base/disk/files.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"

namespace etcdd::server {
namespace {

constexpr std::string_view kFirst = "etcdd.db";
constexpr std::string_view kIndexed = "etcdd.db.";
constexpr std::string_view kDraft = "etcdd.db.tmp-";

// nullopt: no complete backend's name.
std::optional<uint64_t> ParseIndex(std::string_view name) {
  const uint64_t index = base::HexAt(name, kIndexed.size());
  return BackendDirPath("", index) == name ? std::optional(index) : std::nullopt;
}

}  // namespace

std::string BackendDirPath(const std::string& snap_dir, uint64_t index) {
  std::string name(kFirst);
  if (index > 0) absl::StrAppendFormat(&name, ".%016x", index);
  return base::JoinPath(snap_dir, name);
}

std::string BackendDraftPath(const std::string& snap_dir, uint64_t index) {
  return base::JoinPath(snap_dir,
                        absl::StrCat(std::string(kDraft), absl::StrFormat("%016x", index)));
}

absl::StatusOr<BackendDir> CurrentBackendDir(base::FileSystem& fs, const std::string& snap_dir) {
  BackendDir current{0, BackendDirPath(snap_dir, 0), false};
  const absl::StatusOr<std::vector<std::string>> names = fs.List(snap_dir);
  if (absl::IsNotFound(names.status())) return current;
  ETCDD_RETURN_IF_ERROR(names.status());
  for (const std::string& name : *names) {
    const std::optional<uint64_t> index = ParseIndex(name);
    if (!index || *index < current.index) continue;
    current = {*index, BackendDirPath(snap_dir, *index), true};
  }
  return current;
}

absl::Status RemoveStaleBackendDirs(base::FileSystem& fs, const std::string& snap_dir) {
  ETCDD_ASSIGN_OR_RETURN(const BackendDir current, CurrentBackendDir(fs, snap_dir));
  if (!current.exists && !fs.Exists(snap_dir)) return absl::OkStatus();
  ETCDD_RETURN_IF_ERROR(fs.SyncDir(snap_dir));
  ETCDD_ASSIGN_OR_RETURN(const std::vector<std::string> names, fs.List(snap_dir));
  for (const std::string& name : names) {
    const std::optional<uint64_t> index = ParseIndex(name);
    const bool stale = index ? *index < current.index : name.starts_with(kDraft);
    if (!stale) continue;
    const std::string path = base::JoinPath(snap_dir, name);
    ETCDD_RETURN_IF_ERROR(fs.RemoveTree(path));
    ETCDD_LOG(kInfo, "purged", {{"path", path}});
  }
  return fs.SyncDir(snap_dir);
}

absl::Status RemoveBackendDirs(base::FileSystem& fs, const std::string& snap_dir) {
  ETCDD_RETURN_IF_ERROR(RemoveStaleBackendDirs(fs, snap_dir));  // none may become current
  ETCDD_ASSIGN_OR_RETURN(const BackendDir current, CurrentBackendDir(fs, snap_dir));
  if (!current.exists) return absl::OkStatus();
  const std::string draft = BackendDraftPath(snap_dir, current.index);
  ETCDD_RETURN_IF_ERROR(fs.Rename(current.path, draft));
  ETCDD_RETURN_IF_ERROR(fs.SyncDir(snap_dir));
  ETCDD_RETURN_IF_ERROR(fs.RemoveTree(draft));
  return fs.SyncDir(snap_dir);
}

}  // namespace etcdd::server
