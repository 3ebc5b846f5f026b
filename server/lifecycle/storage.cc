#include "server/lifecycle/storage.h"

#include <algorithm>
#include <functional>
#include <utility>

#include "mvcc/store/record_facts.h"
#include "raft/codec.h"
#include "server/base/disk/disk_budget.h"
#include "server/base/failpoint.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/config/backend_dir.h"
#include "server/config/file_names.h"
#include "server/lifecycle/interrupted_install.h"
#include "server/lifecycle/repair/damage_watch.h"
#include "server/start/bootstrap.h"
#include "server/start/damage.h"
#include "snap/db_file.h"
#include "wal/wal.h"

namespace etcdd::server {
namespace {

constexpr uint64_t kStartSpaceBytes = 4 * base::kDiskBytesToStart;

std::function<void(absl::Duration)> ObserveIn(base::Histogram& histogram) {
  return [&histogram](absl::Duration took) { histogram.Observe(absl::ToDoubleSeconds(took)); };
}

absl::Status StorageDamage(absl::Status status) {
  return DamageOf(DamagedPart::kStorage, std::move(status));
}

}  // namespace

MemberStorage::MemberStorage(Parts parts)
    : parts_(std::move(parts)),
      config_(*parts_.config),
      dir_(config_.data_dir, config_.wal_dir),
      fs_(*parts_.fs),
      clock_(*parts_.clock),
      metrics_(*parts_.metrics) {}

absl::StatusOr<std::unique_ptr<mvcc::Backend>> MemberStorage::OpenBackend(
    const std::string& path) const {
  ETCDD_ASSIGN_OR_RETURN(auto backend, parts_.open_backend(path));
  return repair::WatchForDamage(std::move(backend), parts_.on_damage);
}

absl::Status MemberStorage::RepairVersionFile() const {
  ETCDD_ASSIGN_OR_RETURN(const BackendDir current, CurrentBackendDir(fs_, dir_.SnapDir()));
  // A backend opens only if its own record names this format.
  if (!fs_.Exists(base::JoinPath(current.path, "CURRENT")) || !OpenBackend(current.path).ok()) {
    return absl::OkStatus();
  }
  ETCDD_RETURN_IF_ERROR(WriteVersionFile(fs_, dir_));
  ETCDD_LOG(kWarn, "repaired a damaged file", {{"path", dir_.VersionFile()}});
  return absl::OkStatus();
}

std::pair<int64_t, uint64_t> MemberStorage::StoredProgress() const {
  const absl::StatusOr<BackendDir> current = CurrentBackendDir(fs_, dir_.SnapDir());
  if (!current.ok() || !fs_.Exists(base::JoinPath(current->path, "CURRENT"))) return {};
  const auto backend = parts_.open_backend(current->path);
  if (!backend.ok()) return {};
  return {mvcc::LastRevision(*(*backend)->NewView()).value_or(0),
          ReadConsistentIndex(**backend).value_or(0)};
}

uint64_t MemberStorage::MeasureDisks() const {
  if (parts_.server->measure_disks) parts_.server->measure_disks();
  return parts_.server->disk_free_bytes ? parts_.server->disk_free_bytes() : UINT64_MAX;
}

void MemberStorage::FreeSpaceToWrite() const {
  if (MeasureDisks() < base::kDiskBytesToStart) FreeWalSpace();
  FreeStartSpace();
}

// Not in a volume at etcdd.db: with any file in it, every release takes that for a database.
std::string MemberStorage::StartSpacePath() const {
  return base::JoinPath(dir_.SnapDir(), kStartSpaceName);
}

void MemberStorage::KeepStartSpace() const {
  const auto& free_bytes = parts_.server->database_free_bytes;
  if (!free_bytes || !base::DivideDisk(free_bytes()).keeps_old_wal) return;
  const auto file = fs_.Open(StartSpacePath(), base::OpenMode::kCreate);
  const absl::Status kept = file.ok() ? (*file)->Preallocate(kStartSpaceBytes) : file.status();
  if (!kept.ok()) ETCDD_LOG(kWarn, "failed to reserve space for a start", {base::LogField(kept)});
}

void MemberStorage::FreeStartSpace() const {
  const auto& free_bytes = parts_.server->database_free_bytes;
  if (!free_bytes || free_bytes() >= kStartSpaceBytes) return;
  // Without the file, the database says that it lacks space. XFS frees the blocks of a deleted file
  // in the background, but those of a truncated one at once.
  const auto file = fs_.Open(StartSpacePath(), base::OpenMode::kReadWrite);
  if (file.ok() && (*file)->Truncate(0).ok()) (*file)->Sync().IgnoreError();
  MeasureDisks();
}

void MemberStorage::FreeWalSpace() const {
  if (base::DivideDisk(MeasureDisks()).keeps_old_wal) return;
  if (!wal::Wal::Exists(fs_, dir_.WalDir())) return;
  wal::Options options;
  options.clock = &clock_;
  options.synced_end_path = dir_.WalEndFile();
  // The start judges a damaged log later.
  const absl::Status freed =
      wal::FreeDiskSpace(fs_, options, dir_.WalDir(), /*purges=*/config_.wal_files_max != 0);
  if (!freed.ok()) ETCDD_LOG(kWarn, "failed to purge files", {base::LogField(freed)});
  MeasureDisks();
}

absl::Status MemberStorage::Open() {
  // First, since the disk may be full. A purge tries again, and reports an error.
  wal::RemoveKeptSegments(fs_, dir_.WalDir(), UINT64_MAX).IgnoreError();
  ETCDD_RETURN_IF_ERROR(NewSnapshotter().RemoveLeftovers());
  ETCDD_RETURN_IF_ERROR(RemoveStaleBackendDirs(fs_, dir_.SnapDir()));
  FreeWalSpace();
  FreeStartSpace();
  const absl::StatusOr<uint64_t> snapshot_index = FinishInterruptedInstall(fs_, clock_, dir_);
  // The repair of a corrupt WAL reads the members from the backend, so that is opened first.
  if (PartDamagedBy(snapshot_index.status()) != DamagedPart::kLog) {
    ETCDD_RETURN_IF_ERROR(snapshot_index.status());
  }
  ETCDD_ASSIGN_OR_RETURN(const BackendDir current, CurrentBackendDir(fs_, dir_.SnapDir()));
  backend_existed_ = current.exists;
  backend_path_ = current.path;
  const absl::Duration begin = clock_.Monotonic();
  absl::StatusOr<std::unique_ptr<mvcc::Backend>> opened = OpenBackend(backend_path_);
  if (!opened.ok()) {
    // The data directory is ours, so this was a backend.
    const bool headless = absl::IsInvalidArgument(opened.status()) &&
                          !fs_.Exists(base::JoinPath(backend_path_, "CURRENT"));
    return headless ? StorageDamage(opened.status()) : opened.status();
  }
  backend_ = ShareBackend(fs_, dir_.SnapDir(), backend_path_, *std::move(opened));
  KeepStartSpace();
  ETCDD_LOG(kInfo, "opened backend db",
            {{"path", backend_path_}, {"took", base::LogDuration(clock_.Monotonic() - begin)}});
  if (config_.bootstrap_defrag_threshold_megabytes > 0) {
    // There is never anything to gain. Scripts wait for etcd's line.
    ETCDD_LOG(
        kInfo, "Skipping defragmentation",
        {{"current-db-size-bytes", backend_->SizeBytes()},
         {"current-db-size-in-use-bytes", backend_->SizeInUseBytes()},
         {"bootstrap-defrag-threshold-bytes", config_.bootstrap_defrag_threshold_megabytes << 20}});
  }
  if (!wal::Wal::Exists(fs_, dir_.WalDir())) return absl::OkStatus();
  ETCDD_RETURN_IF_ERROR(snapshot_index.status());
  auto recovered = RecoverSnapshotBackend(Installing(), *snapshot_index, backend_, backend_path_,
                                          backend_existed_);
  if (!recovered.ok()) {
    return absl::IsFailedPrecondition(recovered.status()) ? StorageDamage(recovered.status())
                                                          : recovered.status();
  }
  backend_ = *std::move(recovered);
  return snap::DbFiles(fs_, dir_.SnapDir()).RemoveAll();
}

void MemberStorage::AddTo(EtcdServerParts* parts) {
  parts->backend = backend_;
  parts->save_snapshot = [this](const SnapshotPoint& point) { return SaveSnapshot(point); };
  parts->save_image = [this](const raft::Snapshot& snapshot) {
    return parts_.receive_state(Receiving(), snapshot);
  };
  parts->install_image = [this](uint64_t index) { return InstallImage(Installing(), index); };
  parts->discard_image = [this](uint64_t index) {
    const absl::Status removed = RemoveReceivedBackend(fs_, dir_.SnapDir(), index);
    if (!removed.ok()) ETCDD_LOG(kWarn, "failed to purge files", {base::LogField(removed)});
  };
  parts->purge_files = [this](uint64_t kept_seq) {
    PurgeFiles(MeasureDisks(), kept_seq);
    KeepStartSpace();
    MeasureDisks();
  };
}

InstallOptions MemberStorage::Installing() const {
  InstallOptions options;
  options.fs = &fs_;
  options.clock = &clock_;
  options.snap_dir = dir_.SnapDir();
  options.open_backend = [this](const std::string& path) { return OpenBackend(path); };
  return options;
}

InstallOptions MemberStorage::Receiving() const {
  InstallOptions options = Installing();
  // Corruption in the new backend fails the transfer, and must not start a repair.
  options.open_backend = parts_.open_backend;
  options.on_received = [this](absl::Duration total, absl::Duration sync) {
    metrics_.snap_db_save_seconds.Observe(absl::ToDoubleSeconds(total));
    metrics_.snap_db_sync_seconds.Observe(absl::ToDoubleSeconds(sync));
  };
  options.cancelled = [this] { return giving_up_.load(); };
  return options;
}

snap::Snapshotter MemberStorage::NewSnapshotter() const {
  return snap::Snapshotter(
      fs_, clock_, dir_.SnapDir(),
      {ObserveIn(metrics_.snap_encode_seconds), ObserveIn(metrics_.snap_sync_seconds),
       ObserveIn(metrics_.snap_save_seconds)});
}

absl::Status MemberStorage::SaveSnapshot(const SnapshotPoint& point) const {
  ETCDD_FAILPOINT(raftBeforeSaveSnap);
  ETCDD_RETURN_IF_ERROR(NewSnapshotter().Save({{point.term, point.index},
                                               raft::EncodeConfState(point.conf_state),
                                               point.membership_document}));
  ETCDD_FAILPOINT(raftAfterSaveSnap);
  MeasureDisks();  // DiskGuard admits more puts after a snapshot, and must see what the flush took
  return absl::OkStatus();
}

size_t MemberStorage::WalFilesToKeep(uint64_t disk_free_bytes) const {
  const uint64_t first = wal_kept_from_;
  if (config_.wal_files_max == 0) return 0;
  const base::DiskGrants grants = base::DivideDisk(disk_free_bytes);
  const size_t files = grants.keeps_old_wal ? config_.wal_files_max : 1;
  if (first == UINT64_MAX) return files;
  const auto names = wal::ListSegments(fs_, dir_.WalDir());
  if (!names.ok()) return config_.wal_files_max;
  const uint64_t bytes_max = std::min(config_.backup.backlog_bytes_max, grants.backlog_bytes);
  uint64_t bytes = 0;
  size_t count = 0;
  for (auto name = names->rbegin(); name != names->rend() && bytes <= bytes_max; ++name) {
    const auto file = fs_.Open(base::JoinPath(dir_.WalDir(), wal::FormatSegmentName(*name)),
                               base::OpenMode::kRead);
    // The size of the newest file is what was reserved for it.
    if (count++ > 0 && file.ok()) bytes += (*file)->Size().value_or(0);
    if (name->index <= first) break;
  }
  // The WAL may begin another file before the purge lists them.
  return std::max(files, count + 1);
}

void MemberStorage::PurgeFiles(uint64_t disk_free_bytes, uint64_t kept_seq) {
  const std::string wal_dir = dir_.WalDir();
  for (const absl::Status& status :
       {wal::PurgeSegments(fs_, wal_dir, WalFilesToKeep(disk_free_bytes), kept_seq),
        wal::RemoveKeptSegments(fs_, wal_dir, kept_seq),
        NewSnapshotter().Purge(config_.snapshot_files_max)}) {
    if (!status.ok()) ETCDD_LOG(kWarn, "failed to purge files", {base::LogField(status)});
  }
}

}  // namespace etcdd::server
