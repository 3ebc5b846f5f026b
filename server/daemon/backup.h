#pragma once

// Continuous backup with real threads, a real store and real scratch space. Without --backup-url it
// starts no thread, and only reports a member that has had the flag.
//
//   backup.Open();                 // before the member opens its files
//   backup.Start(&run);            // before the member starts
//   backup.Finish([] { ... });     // an orderly stop
//   backup.Close();                // before the member's threads end
//
// Confined to the loop, or to its thread while it does not run.

#include <atomic>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "server/backup/archive/shipping/archiver.h"
#include "server/backup/archive/shipping/member_source.h"
#include "server/backup/objects/object_store.h"
#include "server/base/clock.h"
#include "server/base/condition.h"
#include "server/base/file_system.h"
#include "server/base/metrics.h"
#include "server/base/random.h"
#include "server/base/strand.h"
#include "server/config/config.h"
#include "server/daemon/memory.h"

namespace etcdd::server {

class LocalMember;
class MemberRun;
class Overview;

class DaemonBackup {
 public:
  // All outlive this object.
  struct Parts {
    const Config* config = nullptr;
    base::Strand* loop = nullptr;
    base::Executor* background = nullptr;
    const base::Clock* clock = nullptr;
    base::Random* random = nullptr;
    base::FileSystem* fs = nullptr;
    base::Metrics* metrics = nullptr;
    const DaemonMemory* memory = nullptr;
  };
  explicit DaemonBackup(const Parts& parts) : parts_(parts) {}
  ~DaemonBackup() { Close(); }

  // InvalidArgument: the URL or the key file is bad. It does not wait for the store.
  absl::Status Open();
  void Start(MemberRun* run);
  // As Archiver::Finish.
  void Finish(base::Task done);
  // Does not wait for the store. Idempotent.
  void Close();

  // Begins a dry run of the recovery.
  void CheckAgain();
  // nullopt: backups are off.
  std::optional<archive::Status> status() const;

  void Report(base::Conditions* out) const;

 private:
  void CheckBackupHasEnded();
  archive::Options MakeOptions(const MemberRun& run) const;
  std::vector<archive::Peer> Peers() const;
  absl::Status CheckKeyFile() const;
  archive::Placement FindPlacement() const;
  // These run on the thread for proofs.
  absl::StatusOr<archive::Tested> Prove(const archive::Timeline& timeline,
                                        const archive::Chain& chain,
                                        const std::atomic<bool>& cancelled) const;
  uint64_t FreeMemory() const;
  absl::Status CheckMemory(uint64_t bytes) const;

  const Parts parts_;
  absl::Time log_written_ = absl::InfiniteFuture();  // last, before this run
  std::unique_ptr<objects::ObjectStore> store_;
  std::string key_secret_;  // of store_
  std::atomic<bool> is_closed_ = false;
  LocalMember* server_ = nullptr;
  const Overview* overview_ = nullptr;
  std::string scratch_dir_;
  std::string ended_;  // the detail of ConditionKind::kBackupEnded; empty: it does not hold
  // It may lie outside of the member's directories.
  const std::unique_ptr<base::FileSystem> scratch_fs_ = base::NewPosixFileSystem();
  std::unique_ptr<base::Strand> shipping_;
  std::unique_ptr<base::Strand> chores_;
  std::unique_ptr<base::Strand> bulk_;
  std::unique_ptr<base::Strand> checks_;
  std::optional<archive::MemberSource> source_;
  std::optional<archive::Archiver> archiver_;
};

}  // namespace etcdd::server
