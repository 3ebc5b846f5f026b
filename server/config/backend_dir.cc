#include "server/config/backend_dir.h"

#include <algorithm>
#include <optional>
#include <string_view>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "server/base/disk/directories.h"
#include "server/base/disk/files.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/config/file_names.h"

namespace etcdd::server {
namespace {

constexpr std::string_view kFirst = kDatabaseName;
constexpr std::string_view kIndexed = "etcdd.db.";
constexpr std::string_view kDraft = "etcdd.db.tmp-";
constexpr char kReceived[] = ".received";
// While this file exists, no backend counts. It is named like a draft, so that an earlier release
// removes it before it makes a backend.
constexpr std::string_view kAllStale = "etcdd.db.tmp-all";

// nullopt: no complete backend's name.
std::optional<uint64_t> ParseIndex(std::string_view name) {
  const uint64_t index = base::HexAt(name, kIndexed.size());
  return BackendDirPath("", index) == name ? std::optional(index) : std::nullopt;
}

bool IsBackendOrDraft(const std::string& name) {
  return name != kAllStale && (ParseIndex(name).has_value() || name.starts_with(kDraft));
}

// A copy of a data directory has the nested backends without the volume.
bool IsHome(base::FileSystem& fs, const std::string& path, const std::vector<std::string>& names) {
  return base::IsVolume(fs, path) || std::ranges::any_of(names, IsBackendOrDraft);
}

// All backends and drafts in `dir`, nested ones included. Only backends have `exists`.
absl::Status FindBackends(base::FileSystem& fs, const std::string& dir,
                          std::vector<BackendDir>* found) {
  const absl::StatusOr<std::vector<std::string>> names = fs.List(dir);
  if (absl::IsNotFound(names.status())) return absl::OkStatus();
  ETCDD_RETURN_IF_ERROR(names.status());
  for (const std::string& name : *names) {
    if (!IsBackendOrDraft(name)) continue;
    const std::string path = base::JoinPath(dir, name);
    const std::optional<uint64_t> index = ParseIndex(name);
    found->push_back({index.value_or(0), path, index.has_value()});
    if (!index.has_value()) continue;  // another thread may rename or remove a draft
    ETCDD_ASSIGN_OR_RETURN(const auto inside, base::Contents(fs, path));
    if (!IsHome(fs, path, inside)) continue;
    if (std::ranges::all_of(inside, IsBackendOrDraft)) found->back().exists = false;
    ETCDD_RETURN_IF_ERROR(FindBackends(fs, path, found));
  }
  return absl::OkStatus();
}

}  // namespace

std::string BackendHome(base::FileSystem& fs, const std::string& snap_dir) {
  for (const std::string& name : fs.List(snap_dir).value_or(std::vector<std::string>())) {
    std::string path = base::JoinPath(snap_dir, name);
    if (ParseIndex(name).has_value() && base::IsVolume(fs, path)) return path;
  }
  return snap_dir;
}

std::string BackendDirPath(const std::string& home, uint64_t index) {
  std::string name(kFirst);
  if (index > 0) absl::StrAppendFormat(&name, ".%016x", index);
  return base::JoinPath(home, name);
}

std::string BackendDraftPath(const std::string& home, uint64_t index) {
  return base::JoinPath(home, absl::StrCat(std::string(kDraft), absl::StrFormat("%016x", index)));
}

absl::StatusOr<BackendDir> CurrentBackendDir(base::FileSystem& fs, const std::string& snap_dir) {
  BackendDir current{0, BackendDirPath(BackendHome(fs, snap_dir), 0), false};
  if (fs.Exists(base::JoinPath(snap_dir, kAllStale))) return current;
  std::vector<BackendDir> all;
  ETCDD_RETURN_IF_ERROR(FindBackends(fs, snap_dir, &all));
  for (const BackendDir& one : all) {
    if (one.exists && one.index >= current.index) current = one;
  }
  return current;
}

absl::Status RemoveStaleBackendDirs(base::FileSystem& fs, const std::string& snap_dir) {
  ETCDD_ASSIGN_OR_RETURN(const BackendDir current, CurrentBackendDir(fs, snap_dir));
  if (!current.exists && !fs.Exists(snap_dir)) return absl::OkStatus();
  ETCDD_RETURN_IF_ERROR(fs.SyncDir(current.exists ? base::ParentOf(current.path) : snap_dir));
  std::vector<BackendDir> all;
  ETCDD_RETURN_IF_ERROR(FindBackends(fs, snap_dir, &all));
  // Nested ones go first, so that no empty directory stays and counts as a backend.
  std::ranges::reverse(all);
  for (const BackendDir& one : all) {
    if (current.exists && one.path == current.path) continue;
    if (one.path.ends_with(kReceived)) continue;
    ETCDD_RETURN_IF_ERROR(RemoveBackendDir(fs, one.path));
    if (!fs.Exists(one.path)) ETCDD_LOG(kInfo, "purged", {{"path", one.path}});
  }
  ETCDD_RETURN_IF_ERROR(fs.SyncDir(BackendHome(fs, snap_dir)));
  return base::RemoveDurably(fs, base::JoinPath(snap_dir, kAllStale));
}

absl::Status RemoveBackendDir(base::FileSystem& fs, const std::string& path) {
  ETCDD_ASSIGN_OR_RETURN(const auto names, base::Contents(fs, path));
  if (!IsHome(fs, path, names)) return fs.RemoveTree(path);
  for (const std::string& name : names) {
    if (!IsBackendOrDraft(name)) ETCDD_RETURN_IF_ERROR(fs.RemoveTree(base::JoinPath(path, name)));
  }
  return absl::OkStatus();
}

absl::Status RemoveBackendDirs(base::FileSystem& fs, const std::string& snap_dir) {
  if (!fs.Exists(snap_dir)) return absl::OkStatus();
  const std::string mark = base::JoinPath(snap_dir, kAllStale);
  ETCDD_RETURN_IF_ERROR(fs.Open(mark, base::OpenMode::kCreate).status());
  return RemoveStaleBackendDirs(fs, snap_dir);
}

std::string UnusedIncomingPath(base::FileSystem& fs, const std::string& home, uint64_t index) {
  for (int n = 0;; ++n) {
    std::string path = absl::StrCat(BackendDraftPath(home, index), ".", n);
    // In this order, because a removal on another thread renames the first to the second.
    if (!fs.Exists(path + kReceived) && !fs.Exists(path)) return path;
  }
}

absl::Status MarkAsReceived(base::FileSystem& fs, const std::string& incoming) {
  ETCDD_RETURN_IF_ERROR(fs.SyncDir(incoming));
  ETCDD_RETURN_IF_ERROR(fs.Rename(incoming, incoming + kReceived));
  return fs.SyncDir(base::ParentOf(incoming));
}

absl::Status RemoveIncomingDir(base::FileSystem& fs, const std::string& incoming) {
  // A crash must not leave half a backend under the name of a complete one.
  if (fs.Exists(incoming + kReceived)) {
    ETCDD_RETURN_IF_ERROR(fs.Rename(incoming + kReceived, incoming));
    ETCDD_RETURN_IF_ERROR(fs.SyncDir(base::ParentOf(incoming)));
  }
  return fs.RemoveTree(incoming);
}

absl::StatusOr<std::multimap<uint64_t, std::string>> ReceivedBackends(base::FileSystem& fs,
                                                                      const std::string& snap_dir) {
  const std::string home = BackendHome(fs, snap_dir);
  ETCDD_ASSIGN_OR_RETURN(const auto names, fs.List(home));
  std::multimap<uint64_t, std::string> received;
  for (const std::string& name : names) {
    if (!name.starts_with(kDraft) || !name.ends_with(kReceived)) continue;
    received.emplace(base::HexAt(name, kDraft.size()),
                     base::JoinPath(home, name.substr(0, name.rfind(kReceived))));
  }
  return received;
}

absl::StatusOr<std::string> UseReceivedBackend(base::FileSystem& fs, const std::string& snap_dir,
                                               uint64_t index) {
  ETCDD_ASSIGN_OR_RETURN(const auto received, ReceivedBackends(fs, snap_dir));
  const auto found = received.find(index);
  if (found == received.end()) {
    return absl::NotFoundError(
        absl::StrCat(snap_dir, " has no database for the snapshot at index ", index));
  }
  const std::string home = base::ParentOf(found->second);
  std::string path = BackendDirPath(home, index);
  ETCDD_RETURN_IF_ERROR(fs.Rename(found->second + kReceived, path));
  ETCDD_RETURN_IF_ERROR(fs.SyncDir(home));
  return path;
}

absl::Status RemoveReceivedBackend(base::FileSystem& fs, const std::string& snap_dir,
                                   uint64_t index) {
  ETCDD_ASSIGN_OR_RETURN(const auto received, ReceivedBackends(fs, snap_dir));
  const auto found = received.find(index);
  return found == received.end() ? absl::OkStatus() : RemoveIncomingDir(fs, found->second);
}

absl::Status RemoveReceivedBackendsUpTo(base::FileSystem& fs, const std::string& snap_dir,
                                        uint64_t last_index) {
  ETCDD_ASSIGN_OR_RETURN(const auto received, ReceivedBackends(fs, snap_dir));
  for (const auto& [index, incoming] : received) {
    if (index <= last_index) ETCDD_RETURN_IF_ERROR(RemoveIncomingDir(fs, incoming));
  }
  return absl::OkStatus();
}

}  // namespace etcdd::server
