#include "server/lifecycle/interrupted_install.h"

#include <optional>
#include <string>

#include "absl/status/status.h"
#include "server/base/disk/write_again.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/config/backend_dir.h"
#include "server/datadir/member_log.h"
#include "server/start/damage.h"
#include "snap/db_file.h"
#include "snap/snapshot_file.h"
#include "wal/replay.h"
#include "wal/segment.h"
#include "wal/wal.h"

namespace etcdd::server {
namespace {

// Returns the newest snapshot after `index` that has its .snap file and its database.
absl::StatusOr<std::optional<snap::Snapshot>> FindAcceptedSnapshot(base::FileSystem& fs,
                                                                   const std::string& snap_dir,
                                                                   uint64_t index) {
  ETCDD_ASSIGN_OR_RETURN(const auto received, ReceivedBackends(fs, snap_dir));
  ETCDD_ASSIGN_OR_RETURN(const auto names, fs.List(snap_dir));
  const snap::DbFiles files(fs, snap_dir);
  std::optional<snap::Snapshot> newest;
  for (const std::string& name : names) {
    const std::optional<snap::SnapshotId> id = snap::ParseSnapshotName(name);
    if (!id.has_value() || id->index <= index) continue;
    if (!received.contains(id->index) && !fs.Exists(files.PathOf(id->index))) continue;
    ETCDD_ASSIGN_OR_RETURN(const auto content, base::ReadFile(fs, base::JoinPath(snap_dir, name)));
    const absl::StatusOr<snap::Snapshot> file = snap::DecodeSnapshotFile(content);
    if (file.ok()) newest = *file;  // otherwise the leader sends another snapshot
  }
  return newest;
}

// A crash can leave a snapshot's record without the commit index that makes it count. A later
// commit index would make it count, so its database cannot simply be removed.
absl::StatusOr<uint64_t> CompleteSnapshotRecord(base::FileSystem& fs, const base::Clock& clock,
                                                const DataDir& dir) {
  if (!wal::Wal::Exists(fs, dir.WalDir())) return 0;
  const auto record = wal::NewestSnapshotRecord(fs, dir.WalDir());
  if (absl::IsDataLoss(record.status())) return DamageOf(DamagedPart::kLog, record.status());
  ETCDD_RETURN_IF_ERROR(record.status());
  ETCDD_ASSIGN_OR_RETURN(const auto accepted,
                         FindAcceptedSnapshot(fs, dir.SnapDir(), record->index));
  if (!accepted.has_value()) return record->index;
  // Only an intact WAL may be continued.
  ETCDD_RETURN_IF_ERROR(ReadLogFacts(fs, dir).status());
  ETCDD_RETURN_IF_ERROR(ContinueLogBehind(fs, clock, dir, *accepted));
  return accepted->id.index;
}

// A kill or a failed sync may have left the commit index only in the page cache. After a power cut
// the new backend would then be ahead of its WAL.
absl::Status SyncLastSegment(base::FileSystem& fs, const std::string& wal_dir) {
  ETCDD_ASSIGN_OR_RETURN(const auto names, wal::ListSegments(fs, wal_dir));
  if (names.empty()) return absl::NotFoundError(wal_dir + ": no WAL segments");
  ETCDD_ASSIGN_OR_RETURN(
      auto last, wal::OpenSegments(fs, wal_dir, {names.back()}, wal::SegmentAccess::kAppend));
  const auto ignore = [](const wal::Record&, const wal::RecordPlace&) { return absl::OkStatus(); };
  ETCDD_ASSIGN_OR_RETURN(const wal::LogEnd end,
                         wal::ScanSegments(absl::MakeSpan(last), /*ends_log=*/true, ignore));
  ETCDD_RETURN_IF_ERROR(base::WriteAgain(*last.front().file, 0, end.offset));
  return last.front().file->Sync();
}

}  // namespace

absl::StatusOr<uint64_t> FinishInterruptedInstall(base::FileSystem& fs, const base::Clock& clock,
                                                  const DataDir& dir) {
  ETCDD_ASSIGN_OR_RETURN(const uint64_t index, CompleteSnapshotRecord(fs, clock, dir));
  ETCDD_ASSIGN_OR_RETURN(const auto received, ReceivedBackends(fs, dir.SnapDir()));
  ETCDD_ASSIGN_OR_RETURN(const BackendDir current, CurrentBackendDir(fs, dir.SnapDir()));
  if (current.index < index && received.contains(index)) {
    ETCDD_LOG(kInfo, "Recovering from snapshot backend", {{"snapshot-index", index}});
    ETCDD_RETURN_IF_ERROR(SyncLastSegment(fs, dir.WalDir()));
    ETCDD_RETURN_IF_ERROR(UseReceivedBackend(fs, dir.SnapDir(), index).status());
    ETCDD_RETURN_IF_ERROR(RemoveStaleBackendDirs(fs, dir.SnapDir()));
  }
  ETCDD_RETURN_IF_ERROR(RemoveReceivedBackendsUpTo(fs, dir.SnapDir(), UINT64_MAX));
  return index;
}

}  // namespace etcdd::server
