#include "server/datadir/missing_mount.h"

#include <optional>
#include <string>

#include "absl/strings/str_cat.h"
#include "server/base/disk/mount_table.h"
#include "server/datadir/member_log.h"
#include "wal/wal.h"

namespace etcdd::server {
namespace {

// A start before the disk was set up leaves files without a write beneath the mount point. A WAL
// that cannot be read may have writes, and is left to the start.
bool MayHaveWrites(base::FileSystem& fs, const DataDir& dir, const std::string& directory) {
  const auto names = fs.List(directory);
  if (!names.ok() || names->empty() || !wal::Wal::Exists(fs, dir.WalDir())) return false;
  return ReadLogFacts(fs, dir).value_or(LogFacts()).has_writes;
}

}  // namespace

absl::Status CheckDisksAreMounted(base::FileSystem& fs, const DataDir& dir) {
  for (const std::string& directory : {dir.SnapDir(), dir.WalDir()}) {
    const std::optional<base::MissingMount> missing = base::FindMissingMount(fs, directory);
    // A member that has its data starts, whatever an outdated fstab says.
    if (!missing.has_value() || MayHaveWrites(fs, dir, directory)) continue;
    return absl::FailedPreconditionError(absl::StrCat(
        directory, " has no data, and ", missing->point, " is in ", missing->listed_in,
        " but is not mounted. Mount that disk. If it is gone for good, remove that entry"));
  }
  return absl::OkStatus();
}

}  // namespace etcdd::server
