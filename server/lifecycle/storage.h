#pragma once

// Manages a member's files below member/snap during one run. It opens the database (the backend),
// saves raft's .snap files, receives and installs database snapshots from other members, and purges
// old .snap files and WAL segments.
//
// Open blocks, and runs before the server does. The callbacks that AddTo sets block too, on the
// threads that EtcdServerParts names.

#include <atomic>
#include <functional>
#include <memory>
#include <string>
#include <utility>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "mvcc/backend/backend.h"
#include "server/base/clock.h"
#include "server/base/file_system.h"
#include "server/config/config.h"
#include "server/config/data_dir.h"
#include "server/consensus/transport.h"
#include "server/images/install_image.h"
#include "server/images/snapshot_policy.h"
#include "server/member/etcd_server_options.h"
#include "server/metrics/server_metrics.h"
#include "snap/snapshotter.h"

namespace etcdd::server {

// Opens the backend in a directory, or makes an empty one there.
using BackendOpener =
    std::function<absl::StatusOr<std::unique_ptr<mvcc::Backend>>(const std::string& path)>;
// Returns the sink that receives a database snapshot from the leader (receive_image.h).
using StateReceiver = std::function<std::unique_ptr<consensus::ImageSink>(
    InstallOptions options, const raft::Snapshot& snapshot)>;

class MemberStorage {
 public:
  // All outlive this object and the backends it opened.
  struct Parts {
    const Config* config = nullptr;
    base::FileSystem* fs = nullptr;
    const base::Clock* clock = nullptr;
    ServerMetrics* metrics = nullptr;
    BackendOpener open_backend;
    StateReceiver receive_state;
    // Called, on any thread, for each read or write of the database that finds corruption.
    std::function<void(const absl::Status&)> on_damage;
    const EtcdServerParts* server = nullptr;  // for the free space of the disks
  };
  explicit MemberStorage(Parts parts);

  // Rewrites a lost or corrupt etcdd.version if the database opens, which proves its format.
  // Otherwise it leaves that file alone, and returns OK.
  absl::Status RepairVersionFile() const;
  // The revision of the closed database, and the index of its last entry. Both are 0 if it cannot
  // be read: Open reports that.
  std::pair<int64_t, uint64_t> StoredProgress() const;
  // If not even a small file fits on the disk, frees preallocated space before Open would.
  // Requires: the data directory is locked by this process.
  void FreeSpaceToWrite() const;
  // Removes what interrupted work left, opens the backend, and brings it to where the WAL's newest
  // snapshot is. Requires: the data directory is locked by this process.
  absl::Status Open();
  const std::shared_ptr<mvcc::Backend>& backend() const { return backend_; }
  bool backend_existed() const { return backend_existed_; }
  const std::string& backend_path() const { return backend_path_; }
  // Sets the backend in `parts`, and the callbacks that save, install and purge files.
  void AddTo(EtcdServerParts* parts);
  void Close() { backend_.reset(); }
  // Cancels the loading of a database snapshot; the leader will send it again. Thread-safe.
  void GiveUpInstalling() { giving_up_ = true; }
  // Keeps the WAL from entry `index` on from being purged, because the backup still lacks it. If
  // that is more than --backup-backlog-bytes or than the disk has free, only the newest part is
  // kept. Thread-safe.
  void KeepWalFrom(uint64_t index) { wal_kept_from_ = index; }

 private:
  absl::Status SaveSnapshot(const SnapshotPoint& point) const;
  // Deletes the WAL segments and .snap files beyond those to be kept. Failures are logged.
  void PurgeFiles(uint64_t disk_free_bytes, uint64_t kept_seq);
  // A start on a full disk needs space that it can free. The WAL's may be on another disk, so a
  // file beside the database holds some.
  std::string StartSpacePath() const;
  void KeepStartSpace() const;
  void FreeStartSpace() const;
  // Measures both disks, and returns the free bytes of the one with the WAL.
  uint64_t MeasureDisks() const;
  void FreeWalSpace() const;
  // Returns how many WAL segments a purge keeps; 0 means all.
  size_t WalFilesToKeep(uint64_t disk_free_bytes) const;
  absl::StatusOr<std::unique_ptr<mvcc::Backend>> OpenBackend(const std::string& path) const;
  InstallOptions Installing() const;
  InstallOptions Receiving() const;
  snap::Snapshotter NewSnapshotter() const;

  const Parts parts_;
  const Config& config_;
  const DataDir dir_;
  base::FileSystem& fs_;
  const base::Clock& clock_;
  ServerMetrics& metrics_;
  std::shared_ptr<mvcc::Backend> backend_;
  bool backend_existed_ = false;
  std::string backend_path_;
  std::atomic<bool> giving_up_ = false;
  std::atomic<uint64_t> wal_kept_from_ = UINT64_MAX;
};

}  // namespace etcdd::server
