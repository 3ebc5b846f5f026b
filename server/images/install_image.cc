#include "server/images/install_image.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "mvcc/backend/image.h"
#include "server/base/check.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/config/backend_dir.h"
#include "server/health/advice.h"
#include "server/start/bootstrap.h"
#include "snap/db_file.h"

namespace etcdd::server {
namespace {

absl::Status CheckIndex(const mvcc::Backend& backend, const std::string& path, uint64_t index) {
  ETCDD_ASSIGN_OR_RETURN(const uint64_t contained, ReadConsistentIndex(backend));
  if (contained == index) return absl::OkStatus();
  return absl::FailedPreconditionError(
      absl::StrCat("database file (", path, " index ", contained,
                   ") does not match with snapshot (index ", index, ")"));
}

// Makes a complete and durable backend of INDEX.snap.db in `draft`, and closes it.
absl::Status LoadDraft(const InstallOptions& options, uint64_t index, const std::string& draft) {
  const snap::DbFiles files(*options.fs, options.snap_dir);
  ETCDD_ASSIGN_OR_RETURN(snap::DbFileReader reader, files.Open(index));
  const absl::Duration begin = options.clock->Monotonic();
  ETCDD_LOG(kInfo, "loading database snapshot",
            {{"path", files.PathOf(index)}, {"total-bytes", reader.bytes()}});
  {
    ETCDD_ASSIGN_OR_RETURN(const std::unique_ptr<mvcc::Backend> backend,
                           options.open_backend(draft));
    ETCDD_RETURN_IF_ERROR(mvcc::LoadImage([&reader] { return reader.Next(); }, *backend));
    ETCDD_RETURN_IF_ERROR(CheckIndex(*backend, files.PathOf(index), index));
    ETCDD_RETURN_IF_ERROR(backend->Flush());
  }
  ETCDD_LOG(kInfo, "loaded database snapshot",
            {{"path", files.PathOf(index)},
             {"bytes", reader.bytes()},
             {"total-bytes", reader.bytes()},
             {"took", base::LogDuration(options.clock->Monotonic() - begin)}});
  return MarkAsReceived(*options.fs, draft);
}

absl::StatusOr<std::shared_ptr<mvcc::Backend>> OpenInstalled(const InstallOptions& options,
                                                             const std::string& path) {
  ETCDD_ASSIGN_OR_RETURN(std::unique_ptr<mvcc::Backend> backend, options.open_backend(path));
  return ShareBackend(*options.fs, options.snap_dir, path, std::move(backend));
}

// Never fails loudly: what stays is removed at the next start.
void RemoveLeftover(base::FileSystem& fs, const std::string& path) {
  if (absl::Status removed = RemoveBackendDir(fs, path); !removed.ok()) {
    ETCDD_LOG(kWarn, "failed to remove a stale database", {{"path", path},
                                                           base::LogField(removed)});
  }
}

absl::StatusOr<std::shared_ptr<mvcc::Backend>> InstallFile(const InstallOptions& options,
                                                           uint64_t index) {
  const std::string draft =
      UnusedIncomingPath(*options.fs, BackendHome(*options.fs, options.snap_dir), index);
  const absl::Status loaded = LoadDraft(options, index, draft);
  if (loaded.ok()) return InstallImage(options, index);
  RemoveLeftover(*options.fs, draft);
  return loaded;
}

// Why a backend that does not reach the log's snapshot cannot be used (BOOT-035).
absl::Status NoImageError(uint64_t snapshot_index, uint64_t consistent_index,
                          const std::string& path, bool existed) {
  const std::string reason =
      existed ? absl::StrCat("database file (", path, " index ", consistent_index,
                             ") does not match with snapshot (index ", snapshot_index, ")")
              : absl::StrCat("database file (", path,
                             ") of the backend is missing, and the WAL begins only behind its "
                             "snapshot at index ", snapshot_index);
  return absl::FailedPreconditionError(absl::StrCat(
      "failed to recover v3 backend from snapshot: failed to find database snapshot file (snap: "
      "snapshot file doesn't exist): ",
      reason, "; see ", kPageOnReplacing));
}

}  // namespace

std::shared_ptr<mvcc::Backend> ShareBackend(base::FileSystem& fs, const std::string& snap_dir,
                                            const std::string& path,
                                            std::unique_ptr<mvcc::Backend> backend) {
  return {backend.release(), [&fs, snap_dir, path](mvcc::Backend* last) {
            delete last;
            const absl::StatusOr<BackendDir> current = CurrentBackendDir(fs, snap_dir);
            if (current.ok() && current->exists && current->path != path) RemoveLeftover(fs, path);
          }};
}

absl::StatusOr<std::shared_ptr<mvcc::Backend>> InstallImage(const InstallOptions& options,
                                                            uint64_t index) {
  ETCDD_CHECK(index > 0);
  ETCDD_ASSIGN_OR_RETURN(const BackendDir current,
                         CurrentBackendDir(*options.fs, options.snap_dir));
  if (current.index > index) {
    return absl::FailedPreconditionError(absl::StrCat(
        "the backend ", current.path, " is newer than the snapshot at index ", index));
  }
  if (current.exists && current.index == index) return OpenInstalled(options, current.path);

  ETCDD_ASSIGN_OR_RETURN(const std::string path,
                         UseReceivedBackend(*options.fs, options.snap_dir, index));
  const absl::Status removed = RemoveReceivedBackendsUpTo(*options.fs, options.snap_dir, index);
  if (!removed.ok()) ETCDD_LOG(kWarn, "failed to purge files", {base::LogField(removed)});
  return OpenInstalled(options, path);
}

absl::StatusOr<std::shared_ptr<mvcc::Backend>> RecoverSnapshotBackend(
    const InstallOptions& options, uint64_t snapshot_index, std::shared_ptr<mvcc::Backend> backend,
    const std::string& path, bool existed) {
  ETCDD_ASSIGN_OR_RETURN(const uint64_t consistent_index, ReadConsistentIndex(*backend));
  if (consistent_index >= snapshot_index) {
    if (snapshot_index > 0) {
      ETCDD_LOG(kInfo, "Skipping snapshot backend",
                {{"consistent-index", consistent_index}, {"snapshot-index", snapshot_index}});
    }
    return backend;
  }
  if (!options.fs->Exists(snap::DbFiles(*options.fs, options.snap_dir).PathOf(snapshot_index))) {
    return NoImageError(snapshot_index, consistent_index, path, existed);
  }
  ETCDD_LOG(kInfo, "Recovering from snapshot backend",
            {{"consistent-index", consistent_index}, {"snapshot-index", snapshot_index}});
  absl::StatusOr<std::shared_ptr<mvcc::Backend>> installed = InstallFile(options, snapshot_index);
  backend.reset();  // not before: only now is its directory known to be stale
  if (installed.ok()) return installed;
  return absl::Status(installed.status().code(),
                      absl::StrCat("failed to recover v3 backend from snapshot: ",
                                   installed.status().message()));
}

}  // namespace etcdd::server
