#pragma once

// Where a member keeps data that it has set aside (docs/volumes.md).
//
// Blocks.

#include <string>

#include "server/base/disk/directories.h"
#include "server/config/backend_dir.h"
#include "server/config/data_dir.h"
#include "server/datadir/file_names.h"

namespace etcdd::server {

// The path of the directory `name`, which begins with "member.". A new one belongs on the backend's
// volume, because the volumes above may be small, read-only or gone after a restart.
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
