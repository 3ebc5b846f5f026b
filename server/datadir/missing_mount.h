#pragma once

// Keeps a member from creating an empty database on the mount point of its unmounted disk.

#include "absl/status/status.h"
#include "server/base/file_system.h"
#include "server/config/data_dir.h"

namespace etcdd::server {

// Fails if the database's or the WAL's directory belongs on a file system that /etc/fstab or a
// mount unit names and that is not mounted, unless it holds what clients have written. It touches
// no other mount point, since that may hang.
absl::Status CheckDisksAreMounted(base::FileSystem& fs, const DataDir& dir);

}  // namespace etcdd::server
