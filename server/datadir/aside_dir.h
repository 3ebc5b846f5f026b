#pragma once

// Chooses where a member keeps files that it moves out of the way instead of deleting them, such as
// member.removed.
//
// Blocks.

#include <string>

#include "server/base/disk/directories.h"
#include "server/config/backend_dir.h"
#include "server/config/data_dir.h"
#include "server/config/file_names.h"

namespace etcdd::server {

// Returns the path of the directory `name`, which begins with "member.", and creates nothing. If
// the directory does not exist yet, the path is on the database's volume, because the volumes above
// that may be small, read-only or gone after a restart.
inline std::string AsideDir(base::FileSystem& fs, const DataDir& dir, const std::string& name) {
  const auto parents = {BackendHome(fs, dir.SnapDir()), dir.SnapDir(), dir.MemberDir(), dir.root()};
  for (const std::string& parent : parents) {
    if (fs.Exists(base::JoinPath(parent, name))) return base::JoinPath(parent, name);
  }
  for (const std::string& parent : parents) {
    if (parent != dir.root() && base::IsVolume(fs, parent)) return base::JoinPath(parent, name);
  }
  const bool read_only = absl::IsPermissionDenied(fs.CheckWritable(dir.root()));
  return base::JoinPath(read_only ? dir.MemberDir() : dir.root(), name);
}

}  // namespace etcdd::server
