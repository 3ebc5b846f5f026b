#include "server/base/disk/directories.h"

#include <cerrno>

#include "server/base/disk/error_number.h"
#include "server/base/disk/files.h"
#include "server/base/status_macros.h"

namespace etcdd::base {

bool IsVolume(FileSystem& fs, const std::string& path) {
  auto* const volumes = dynamic_cast<Volumes*>(&fs);
  return volumes != nullptr && volumes->IsVolume(WithoutLastSlashes(path));
}

absl::StatusOr<std::vector<std::string>> Contents(FileSystem& fs, const std::string& dir) {
  absl::StatusOr<std::vector<std::string>> names = fs.List(dir);
  if (absl::IsNotFound(names.status())) return std::vector<std::string>();
  ETCDD_RETURN_IF_ERROR(names.status());
  std::erase_if(*names, [&](const std::string& name) {
    return name == kLostAndFound || name.starts_with("member.") ||
           IsVolume(fs, JoinPath(dir, name));
  });
  return names;
}

absl::Status RemoveContents(FileSystem& fs, const std::string& dir) {
  ETCDD_ASSIGN_OR_RETURN(const auto names, Contents(fs, dir));
  for (const std::string& name : names) ETCDD_RETURN_IF_ERROR(fs.RemoveTree(JoinPath(dir, name)));
  return fs.Exists(dir) ? fs.SyncDir(dir) : absl::OkStatus();
}

absl::Status MoveContents(FileSystem& fs, const std::string& from, const std::string& to) {
  ETCDD_ASSIGN_OR_RETURN(const auto names, Contents(fs, from));
  if (!names.empty()) ETCDD_RETURN_IF_ERROR(CreateDirsDurably(fs, to));
  for (const std::string& name : names) {
    const std::string path = JoinPath(from, name);
    const bool is_file = absl::IsNotFound(fs.List(path).status());
    ETCDD_RETURN_IF_ERROR(is_file ? MoveFile(fs, path, JoinPath(to, name))
                                  : MoveContents(fs, path, JoinPath(to, name)));
  }
  return RemoveContents(fs, from);
}

absl::Status MoveFile(FileSystem& fs, const std::string& from, const std::string& to) {
  absl::Status moved = fs.Rename(from, to);
  if (HasErrno(moved, EXDEV)) {
    ETCDD_ASSIGN_OR_RETURN(const auto file, fs.Open(from, OpenMode::kRead));
    moved = CopyFile(fs, *file, to);
  }
  ETCDD_RETURN_IF_ERROR(moved);
  ETCDD_RETURN_IF_ERROR(fs.SyncDir(ParentOf(to)));
  if (fs.Exists(from)) ETCDD_RETURN_IF_ERROR(fs.RemoveFile(from));
  return fs.SyncDir(ParentOf(from));
}

absl::Status CreateDirsDurably(FileSystem& fs, const std::string& dir) {
  if (IsVolume(fs, dir)) return absl::OkStatus();
  const std::string parent = ParentOf(WithoutLastSlashes(dir));
  if (parent != dir && !fs.Exists(parent)) ETCDD_RETURN_IF_ERROR(CreateDirsDurably(fs, parent));
  const bool existed = fs.Exists(dir);
  ETCDD_RETURN_IF_ERROR(fs.CreateDirs(dir));
  // A killed process may have created it, but not in a parent that is closed to this user.
  const absl::Status synced = fs.SyncDir(parent);
  return existed && absl::IsPermissionDenied(synced) ? absl::OkStatus() : synced;
}

}  // namespace etcdd::base
