#include "server/backup/check_dir.h"

#include <memory>
#include <utility>

#include "absl/strings/str_cat.h"
#include "mvcc/backend/image.h"
#include "mvcc/backend/rocks_rescue.h"
#include "server/backup/damaged_log.h"
#include "server/backup/damaged_store.h"
#include "server/base/status_macros.h"
#include "server/config/backend_dir.h"
#include "snap/db_file.h"
#include "snap/snapshot_file.h"

namespace etcdd::backup {
namespace {

using base::JoinPath;
using mvcc::Bucket;
using server::DataDir;

class DirCheck {
 public:
  DirCheck(base::FileSystem& fs, const DataDir& dir) : fs_(fs), dir_(dir) {}

  absl::StatusOr<DirReport> Run() {
    ETCDD_RETURN_IF_ERROR(CheckVersion());
    ETCDD_RETURN_IF_ERROR(CheckStore());
    ETCDD_RETURN_IF_ERROR(CheckLog());
    ETCDD_RETURN_IF_ERROR(CheckSnapshots());
    return std::move(report_);
  }

 private:
  void Add(std::string file, std::string what, std::string lost = "") {
    report_.findings.push_back({std::move(file), std::move(what), std::move(lost)});
  }

  absl::Status CheckVersion() {
    const absl::StatusOr<server::DataDirFindings> findings = InspectDataDir(fs_, dir_);
    if (!findings.ok() && !absl::IsDataLoss(findings.status())) return findings.status();
    if (!findings.ok()) {
      Add(dir_.VersionFile(), std::string(findings.status().message()));
    } else if (findings->kind == server::DataDirKind::kUnknown) {
      Add(dir_.VersionFile(), "the file is missing");
    } else if (findings->kind != server::DataDirKind::kEtcdd) {
      ETCDD_RETURN_IF_ERROR(CheckUsable(*findings, dir_));
      return absl::NotFoundError(absl::StrCat(dir_.root(), " holds no member's data"));
    }
    const absl::Status release = server::ClusterRelease(fs_, dir_).status();
    if (absl::IsDataLoss(release)) Add(dir_.EtcdClusterFile(), std::string(release.message()));
    return absl::OkStatus();
  }

  absl::Status CheckStore() {
    ETCDD_ASSIGN_OR_RETURN(const server::BackendDir current,
                           server::CurrentBackendDir(fs_, dir_.SnapDir()));
    if (!current.exists) {
      Add(current.path, "the storage is missing", "all keys that the log does not hold");
      return absl::OkStatus();
    }
    absl::StatusOr<std::unique_ptr<mvcc::Rescue>> opened = mvcc::Rescue::Open(current.path);
    if (absl::IsNotFound(opened.status())) {
      Add(current.path, std::string(opened.status().message()), "all keys");
      return absl::OkStatus();
    }
    ETCDD_RETURN_IF_ERROR(opened.status());
    ETCDD_ASSIGN_OR_RETURN(const StoreReview store, ReviewStore(**opened, current.path));
    report_.index = store.facts.index;
    report_.compact_revision = store.facts.compact_revision;
    report_.revision = store.revision;
    report_.records = store.records;
    report_.findings.insert(report_.findings.end(), store.findings.begin(), store.findings.end());
    return absl::OkStatus();
  }

  absl::Status CheckLog() {
    const absl::StatusOr<DamagedLog> log = ReadDamagedLog(
        fs_, dir_, report_.index, [](const wal::EntryView&) { return absl::OkStatus(); });
    if (absl::IsNotFound(log.status())) {
      Add(dir_.WalDir(), "the log is missing",
          absl::StrCat("what was written behind index ", report_.index));
      return absl::OkStatus();
    }
    ETCDD_RETURN_IF_ERROR(log.status());
    report_.last_index = log->last_index;
    for (const DamagedLog::Damage& damage : log->damages) {
      const bool hides = log->first_behind_gap != 0 || log->lacks_end;
      Add(JoinPath(dir_.WalDir(), damage.file), damage.what,
          hides ? absl::StrCat("entries from ", log->last_index + 1, " on") : "");
    }
    if (log->newest.index > report_.index) {
      Add(dir_.WalDir(),
          absl::StrCat("the log begins behind index ", log->newest.index,
                       ", and the storage ends at ", report_.index),
          "what was written between the two");
    }
    if (log->end_index < report_.index) {
      Add(dir_.WalDir(),
          absl::StrCat("the log ends at index ", log->end_index, ", and the storage has it up to ",
                       report_.index, ": it was cut or replaced"));
    }
    return absl::OkStatus();
  }

  absl::Status CheckSnapshots() {
    ETCDD_ASSIGN_OR_RETURN(const auto names, fs_.List(dir_.SnapDir()));
    for (const std::string& name : names) {
      const std::string path = JoinPath(dir_.SnapDir(), name);
      if (snap::ParseSnapshotName(name)) {
        ETCDD_ASSIGN_OR_RETURN(const std::string content, base::ReadFile(fs_, path));
        const auto snapshot = snap::DecodeSnapshotFile(content);
        if (!snapshot.ok()) {
          Add(path, absl::StrCat(std::string(snapshot.status().message()),
                                 "; only etcd's tools read this file"));
        }
      } else if (snap::ParseDbName(name)) {
        ETCDD_RETURN_IF_ERROR(CheckImage(path));
      }
    }
    return absl::OkStatus();
  }

  // The state that another member sent, until it is the storage.
  absl::Status CheckImage(const std::string& path) {
    ETCDD_ASSIGN_OR_RETURN(auto file, fs_.Open(path, base::OpenMode::kRead));
    mvcc::ImageParser parser;
    std::string piece;
    for (uint64_t at = 0;; at += piece.size()) {
      ETCDD_RETURN_IF_ERROR(file->ReadAt(at, mvcc::kImagePieceBytesMax, &piece));
      const absl::Status status =
          piece.empty() ? parser.Finish()
                        : parser.Append(piece, [](Bucket, std::string_view, std::string_view) {
                            return absl::OkStatus();
                          });
      if (!status.ok()) Add(path, std::string(status.message()));
      if (piece.empty() || !status.ok()) return absl::OkStatus();
    }
  }

  base::FileSystem& fs_;
  const DataDir& dir_;
  DirReport report_;
};

}  // namespace

absl::StatusOr<std::unique_ptr<base::File>> LockUnused(base::FileSystem& fs, const DataDir& dir) {
  // No member ever ran here, and the check creates no file.
  if (absl::IsNotFound(fs.Open(dir.LockFile(), base::OpenMode::kReadWrite).status()))
    return nullptr;
  ETCDD_ASSIGN_OR_RETURN(std::unique_ptr<base::File> lock, server::TryLockDataDir(fs, dir));
  if (lock != nullptr) return lock;
  return absl::FailedPreconditionError(
      absl::StrCat("a member runs on ", dir.root(), ": stop it before"));
}

absl::StatusOr<DirReport> CheckDir(const Offline& offline, const DataDir& dir) {
  ETCDD_ASSIGN_OR_RETURN(const auto lock, LockUnused(*offline.fs, dir));
  return DirCheck(*offline.fs, dir).Run();
}

}  // namespace etcdd::backup
