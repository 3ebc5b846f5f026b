#include "cmd/etcddutl/source.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "cmd/etcddutl/scratch_dir.h"
#include "mvcc/backend/rocks_backend.h"
#include "mvcc/bolt/file_view.h"
#include "server/backup/apply_wal.h"
#include "server/base/disk/files.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/config/backend_dir.h"
#include "server/config/data_dir.h"
#include "server/datadir/owner.h"
#include "server/health/advice.h"
#include "server/os/memory/memory_budget.h"
#include "server/os/memory/memory_limit.h"
#include "server/start/bootstrap.h"
#include "wal/synced_end.h"
#include "wal/wal.h"

namespace etcdd::utl {
namespace {

// The log may lie elsewhere (--wal-dir); the note of its end is always here.
absl::StatusOr<uint64_t> LastIndexOfLog(base::FileSystem& fs, const server::DataDir& dir) {
  if (!wal::Wal::Exists(fs, dir.WalDir())) {
    ETCDD_ASSIGN_OR_RETURN(const auto noted, wal::ReadSyncedEnd(fs, dir.WalEndFile()));
    return noted.value_or(wal::SyncedEnd()).last_index;
  }
  ETCDD_ASSIGN_OR_RETURN(const auto start, wal::NewestSnapshotRecord(fs, dir.WalDir()));
  ETCDD_ASSIGN_OR_RETURN(const wal::Summary log,
                         wal::ReadLog(fs, dir.WalDir(), start, wal::IgnoreEntries));
  ETCDD_RETURN_IF_ERROR(wal::CheckSyncedEnd(fs, dir.WalEndFile(), dir.WalDir(), log.end));
  return log.last_index;
}

// A database in a temporary directory.
struct ScratchDatabase {
  std::unique_ptr<ScratchDir> dir;  // outlives `backend`
  std::shared_ptr<mvcc::Backend> backend;
};

absl::StatusOr<Source> CopyWithWal(const backup::Offline& offline, const server::DataDir& dir,
                                   const mvcc::Backend& stored, const std::string& beside) {
  ETCDD_RETURN_IF_ERROR(server::FindOwner(*offline.fs, dir).status());
  const auto copy = std::make_shared<ScratchDatabase>();
  ETCDD_ASSIGN_OR_RETURN(copy->dir, ScratchDir::Make(base::ParentOf(beside), "FILE"));
  const std::string path = copy->dir->PathOf("database");
  ETCDD_LOG(kInfo, "applying the WAL to a copy of the database", {{"path", path}});
  ETCDD_ASSIGN_OR_RETURN(copy->backend, offline.open_backend(path));
  ETCDD_RETURN_IF_ERROR(
      bolt::CopyView(*stored.NewView(), *copy->backend, [] { return absl::OkStatus(); }));
  ETCDD_ASSIGN_OR_RETURN(
      const backup::AppliedWal applied,
      backup::ApplyWal(offline, dir, copy->backend, backup::WalPart::kAllRequests));
  if (applied.revision > applied.committed_revision) {
    ETCDD_LOG(kWarn, "the snapshot includes writes whose clients may have got no answer",
              {{"after-revision", applied.committed_revision}, {"revision", applied.revision}});
  }
  return Source{copy, copy->backend->NewView(), 0};
}

absl::StatusOr<Source> OpenMember(const backup::Offline& offline, const server::DataDir& dir,
                                  const char* if_running, const std::string& scratch_beside) {
  ETCDD_ASSIGN_OR_RETURN(std::shared_ptr<base::File> lock, TryLockDataDir(*offline.fs, dir));
  if (lock == nullptr) {
    return absl::FailedPreconditionError(
        absl::StrCat("a member runs on ", dir.root(), "; ", if_running));
  }
  ETCDD_ASSIGN_OR_RETURN(const server::BackendDir current,
                         server::CurrentBackendDir(*offline.fs, dir.SnapDir()));
  if (!current.exists) {
    return absl::NotFoundError(absl::StrCat(dir.root(), " holds no database"));
  }
  ETCDD_ASSIGN_OR_RETURN(std::shared_ptr<mvcc::Backend> backend,
                         offline.open_backend(current.path));
  ETCDD_ASSIGN_OR_RETURN(const uint64_t contained, server::ReadConsistentIndex(*backend));
  ETCDD_ASSIGN_OR_RETURN(const uint64_t last_index, LastIndexOfLog(*offline.fs, dir));
  // Without the newest entries, the database would silently lack acknowledged writes.
  if (contained < last_index) {
    const bool has_wal = wal::Wal::Exists(*offline.fs, dir.WalDir());
    if (has_wal && !scratch_beside.empty()) {
      return CopyWithWal(offline, dir, *backend, scratch_beside);
    }
    return absl::FailedPreconditionError(absl::StrCat(
        "the member in ", dir.root(), " was not stopped in order: its log goes to index ",
        last_index, ", its database to ", contained, ". For a snapshot file with both, ",
        Advice(server::Remedy::kExportSnapshot,
               {.data_dir = dir.root(), .wal_dir = has_wal ? "" : "WAL-DIR"}),
        has_wal ? "" : ". If the WAL is lost, use `etcddutl salvage`"));
  }
  auto view = backend->NewView();
  using Held = std::pair<std::shared_ptr<base::File>, std::shared_ptr<mvcc::Backend>>;
  return Source{std::make_shared<Held>(std::move(lock), std::move(backend)), std::move(view), 0};
}

}  // namespace

backup::Offline ThisMachine() {
  static base::FileSystem* const fs = base::NewPosixFileSystem().release();
  static base::Clock* const clock = base::NewSystemClock().release();
  backup::Offline offline;
  offline.fs = fs;
  offline.clock = clock;
  offline.open_backend = [](const std::string& path) {
    const uint64_t limit = server::FindMemoryLimit(*fs).bytes;
    const server::MemoryBudget budget =
        limit > 0 ? server::DivideMemory(limit) : server::MemoryBudget();
    return mvcc::OpenRocksBackend(path, {budget.block_cache_bytes, budget.write_buffer_bytes});
  };
  return offline;
}

absl::StatusOr<Source> OpenSource(const backup::Offline& offline, const std::string& path,
                                  const char* if_running) {
  const server::DataDir dir = server::FindDataDir(*offline.fs, path);
  if (offline.fs->Exists(dir.VersionFile())) return OpenMember(offline, dir, if_running, "");
  const std::string file = offline.fs->Exists(dir.EtcdDbFile()) ? dir.EtcdDbFile() : path;
  ETCDD_ASSIGN_OR_RETURN(auto opened, backup::OpenDatabaseFile(*offline.fs, file));
  ETCDD_RETURN_IF_ERROR(opened.reader->Check());
  const uint64_t bytes = opened.reader->data_bytes();
  return Source{nullptr, std::make_unique<bolt::FileView>(std::move(opened.reader)), bytes,
                opened.has_checksum};
}

absl::StatusOr<Source> OpenSourceWithWal(const backup::Offline& offline, const std::string& path,
                                         const std::string& wal_dir,
                                         const std::string& scratch_beside) {
  const server::DataDir dir = server::FindDataDir(*offline.fs, path, wal_dir);
  if (!offline.fs->Exists(dir.VersionFile())) return OpenSource(offline, path);
  return OpenMember(offline, dir, kSaveFromRunningMember, scratch_beside);
}

}  // namespace etcdd::utl
