#include "server/daemon/storage.h"

#include <functional>
#include <utility>
#include <vector>

#include "mvcc/backend/rocks_backend.h"
#include "server/backup/import_etcd.h"
#include "server/backup/progress.h"
#include "server/backup/receive_database.h"
#include "server/base/failpoint.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/config/backend_dir.h"
#include "server/healing/damage_watch.h"
#include "server/images/image_transfer.h"
#include "server/start/bootstrap.h"
#include "server/start/damage.h"
#include "wal/wal.h"

namespace etcdd::server {
namespace {

std::function<void(absl::Duration)> ObserveIn(base::Histogram& histogram) {
  return [&histogram](absl::Duration took) { histogram.Observe(absl::ToDoubleSeconds(took)); };
}

absl::Status StorageDamage(absl::Status status) {
  return DamageOf(DamagedPart::kStorage, std::move(status));
}

}  // namespace

DaemonStorage::DaemonStorage(const Config& config, const DataDir& dir, const DaemonMemory& memory,
                             base::FileSystem& fs, const base::Clock& clock,
                             ServerMetrics& metrics)
    : config_(config),
      dir_(dir),
      memory_(memory),
      fs_(fs),
      clock_(clock),
      metrics_(metrics),
      images_(fs, dir.SnapDir(),
              {.clock = &clock,
               .on_sync = ObserveIn(metrics.snap_db_sync_seconds),
               .on_save = ObserveIn(metrics.snap_db_save_seconds)}) {}

absl::StatusOr<std::unique_ptr<mvcc::Backend>> DaemonStorage::OpenBackend(
    const std::string& path) const {
  const MemoryBudget memory = memory_.budget();
  ETCDD_ASSIGN_OR_RETURN(
      auto backend,
      mvcc::OpenRocksBackend(path, {memory.block_cache_bytes, memory.write_buffer_bytes}));
  return healing::WatchForDamage(std::move(backend), on_damage_);
}

absl::Status DaemonStorage::RepairVersionFile() const {
  const absl::StatusOr<DataDirFindings> findings = InspectDataDir(fs_, dir_);
  const bool lost = findings.ok() ? findings->kind == DataDirKind::kUnknown
                                  : absl::IsDataLoss(findings.status());
  if (!lost) return absl::OkStatus();
  ETCDD_ASSIGN_OR_RETURN(const BackendDir current, CurrentBackendDir(fs_, dir_.SnapDir()));
  // A backend opens only if its own record names this format.
  if (!fs_.Exists(base::JoinPath(current.path, "CURRENT")) || !OpenBackend(current.path).ok()) {
    return absl::OkStatus();
  }
  ETCDD_RETURN_IF_ERROR(WriteVersionFile(fs_, dir_));
  ETCDD_LOG(kWarn, "repaired a damaged file", {{"path", dir_.VersionFile()}});
  return absl::OkStatus();
}

absl::StatusOr<DataDirFindings> DaemonStorage::Inspect(
    const std::function<absl::Status()>& may_take_over, std::function<bool()> stop_asked) const {
  ETCDD_RETURN_IF_ERROR(backup::FinishTakeOver(fs_, dir_));
  ETCDD_RETURN_IF_ERROR(RepairVersionFile());
  ETCDD_ASSIGN_OR_RETURN(const DataDirFindings findings, InspectDataDir(fs_, dir_));
  if (findings.kind != DataDirKind::kEtcd ||
      !(config_.take_over_etcd_data || backup::IsFreshlyRestored(fs_, dir_))) {
    return findings;
  }
  ETCDD_RETURN_IF_ERROR(may_take_over());
  const absl::Duration begin = clock_.Monotonic();
  ETCDD_LOG(kInfo, "taking over an etcd data directory", {{"data-dir", dir_.root()}});
  backup::Offline offline;
  offline.fs = &fs_;
  offline.clock = &clock_;
  offline.open_backend = [this](const std::string& path) { return OpenBackend(path); };
  offline.progress = backup::LogProgress(clock_, "taking over an etcd data directory",
                                         std::move(stop_asked));
  ETCDD_RETURN_IF_ERROR(backup::TakeOverEtcd(offline, dir_));
  ETCDD_LOG(kInfo, "took over an etcd data directory",
            {{"data-dir", dir_.root()},
             {"former-member-dir", backup::KeptMemberDir(dir_)},
             {"took", base::LogDuration(clock_.Monotonic() - begin)}});
  return InspectDataDir(fs_, dir_);
}

absl::Status DaemonStorage::Open() {
  ETCDD_RETURN_IF_ERROR(NewSnapshotter().RemoveLeftovers());
  ETCDD_RETURN_IF_ERROR(RemoveStaleBackendDirs(fs_, dir_.SnapDir()));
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
  ETCDD_LOG(kInfo, "opened backend db",
            {{"path", backend_path_}, {"took", base::LogDuration(clock_.Monotonic() - begin)}});
  if (config_.bootstrap_defrag_threshold_megabytes > 0) {
    // There is never anything to gain. Scripts wait for etcd's line.
    ETCDD_LOG(kInfo, "Skipping defragmentation",
              {{"current-db-size-bytes", backend_->SizeBytes()},
               {"current-db-size-in-use-bytes", backend_->SizeInUseBytes()},
               {"bootstrap-defrag-threshold-bytes",
                config_.bootstrap_defrag_threshold_megabytes << 20}});
  }
  if (!wal::Wal::Exists(fs_, dir_.WalDir())) return absl::OkStatus();
  const auto snapshot = wal::NewestSnapshotRecord(fs_, dir_.WalDir());
  if (!snapshot.ok()) {
    return absl::IsDataLoss(snapshot.status())
               ? DamageOf(DamagedPart::kLog, snapshot.status())
               : snapshot.status();
  }
  auto recovered = RecoverSnapshotBackend(Installing(), snapshot->index, backend_, backend_path_,
                                          backend_existed_);
  if (!recovered.ok()) {
    return absl::IsFailedPrecondition(recovered.status()) ? StorageDamage(recovered.status())
                                                          : recovered.status();
  }
  backend_ = *std::move(recovered);
  // What is on disk now contains them.
  ETCDD_ASSIGN_OR_RETURN(const uint64_t consistent_index, ReadConsistentIndex(*backend_));
  return images_.RemoveUpTo(consistent_index).status();
}

InstallOptions DaemonStorage::Installing() const {
  InstallOptions options;
  options.fs = &fs_;
  options.clock = &clock_;
  options.snap_dir = dir_.SnapDir();
  options.open_backend = [this](const std::string& path) { return OpenBackend(path); };
  options.cancelled = [this] { return giving_up_.load(); };
  return options;
}

snap::Snapshotter DaemonStorage::NewSnapshotter() const {
  return snap::Snapshotter(fs_, clock_, dir_.SnapDir(),
                           {ObserveIn(metrics_.snap_encode_seconds),
                            ObserveIn(metrics_.snap_sync_seconds),
                            ObserveIn(metrics_.snap_save_seconds)});
}

absl::Status DaemonStorage::SaveSnapshot(const SnapshotPoint& point) const {
  ETCDD_FAILPOINT(raftBeforeSaveSnap);
  ETCDD_RETURN_IF_ERROR(NewSnapshotter().Save({{point.term, point.index},
                                               consensus::EncodeConfState(point.conf_state),
                                               point.membership_document}));
  ETCDD_FAILPOINT(raftAfterSaveSnap);
  return absl::OkStatus();
}

absl::StatusOr<std::unique_ptr<consensus::ImageSink>> DaemonStorage::SaveImage(
    const raft::Snapshot& snapshot) {
  return backup::ReceiveState(fs_, dir_.SnapDir(), images_, snapshot);
}

absl::StatusOr<std::shared_ptr<mvcc::Backend>> DaemonStorage::InstallImage(uint64_t index) {
  ETCDD_ASSIGN_OR_RETURN(auto backend, server::InstallImage(Installing(), index));
  const auto removed = images_.RemoveUpTo(index);
  if (!removed.ok()) {
    ETCDD_LOG(kWarn, "failed to purge files", {base::LogField(removed.status())});
  }
  return backend;
}

void DaemonStorage::PurgeFiles() {
  std::vector<std::string> all;
  const auto take = [&all](absl::StatusOr<std::vector<std::string>> names) {
    if (!names.ok()) {
      ETCDD_LOG(kWarn, "failed to purge files", {base::LogField(names.status())});
      return;
    }
    all.insert(all.end(), names->begin(), names->end());
  };
  take(wal::PurgeSegments(fs_, dir_.WalDir(), config_.wal_files_max));
  take(NewSnapshotter().Purge(config_.snapshot_files_max));
  for (const std::string& name : all) ETCDD_LOG(kInfo, "purged", {{"path", name}});
}

}  // namespace etcdd::server
