#include "server/datadir/hidden_files.h"

#include <string>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "server/base/disk/directories.h"
#include "server/base/log.h"
#include "server/datadir/owner.h"
#include "wal/segment.h"
#include "wal/synced_end.h"
#include "wal/wal.h"

namespace etcdd::server {
namespace {

// Whether the WAL ends where etcd left it, although this member has written more.
bool HasOnlyEtcdsWal(base::FileSystem& fs, const DataDir& dir, const std::string& kept) {
  const std::string noted = base::ReadFile(fs, dir.EtcdLogEndFile()).value_or("");
  uint64_t etcd_end = 0;
  if (!absl::SimpleAtoi(base::WithoutChecksum(noted).value_or(""), &etcd_end)) return false;
  const auto names = wal::ListSegments(fs, dir.WalDir());
  if (!names.ok() || names->empty() || names->back().index > etcd_end + 1) return false;
  const auto start = wal::NewestSnapshotRecord(fs, dir.WalDir());
  if (!start.ok() || start->index > etcd_end) return false;
  const auto log = wal::ReadLog(fs, dir.WalDir(), *start, wal::IgnoreEntries);
  if (!log.ok() || log->last_index > etcd_end) return false;
  // A power failure may lose the synced end, but leaves the empty mount point in member.etcd.
  return absl::IsDataLoss(wal::CheckSyncedEnd(fs, dir.WalEndFile(), dir.WalDir(), log->end)) ||
         (fs.Exists(OwnerPath(dir)) && fs.Exists(kept) && !wal::Wal::Exists(fs, kept));
}

}  // namespace

absl::Status CheckNoHiddenFiles(base::FileSystem& fs, const DataDir& dir) {
  if (!fs.Exists(dir.EtcdLogEndFile())) return absl::OkStatus();
  for (const char* const name : {"snap", "wal"}) {
    const std::string path = base::JoinPath(dir.MemberDir(), name);
    const std::string kept = absl::StrCat(dir.root(), "/", kKeptMemberName, "/", name);
    if (base::IsVolume(fs, kept)) {
      ETCDD_LOG(kWarn,
                "an in-place migration has moved files off their volume; see docs/upgrades.md",
                {{"path", path}, {"volume", kept}});
    }
    if (!base::IsVolume(fs, path)) continue;
    const bool hides =
        path == dir.SnapDir()
            ? fs.Exists(dir.EtcdDbFile()) && absl::IsNotFound(fs.List(dir.EtcdDbFile()).status())
            : path == dir.WalDir() && HasOnlyEtcdsWal(fs, dir, kept);
    if (!hides) continue;
    return absl::FailedPreconditionError(absl::StrCat(
        "the volume at ", path, " holds etcd's files from before the in-place migration. An ",
        "earlier release wrote this member's files into the directory beneath that mount point. ",
        "Nothing was changed. Unmount ", path, " and start the member again ",
        "(docs/upgrades.md, \"A volume that an earlier release left behind\"). ",
        "Only if nothing is beneath it, delete ", dir.EtcdLogEndFile()));
  }
  return absl::OkStatus();
}

}  // namespace etcdd::server
