#pragma once

// The disk of one simulated machine: a FaultFileSystem whose syncs take time, and in-memory
// backends that live in its directories: one whose directory is renamed or lost goes along, and a
// crash loses what was not flushed. It outlives the processes that run on the machine.
//
// Confined to the simulator's thread.

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <tuple>
#include <vector>

#include "absl/time/time.h"
#include "server/base/file_system.h"
#include "server/base/random.h"
#include "tests/mvcc/mem_backend.h"
#include "tests/sim/scheduler.h"
#include "tests/support/fault_file_system.h"

namespace etcdd::sim {

inline constexpr char kDataDir[] = "/data";

// An error may be reported so long after its cause is repaired.
inline constexpr absl::Duration kTroubleLasts = absl::Seconds(10);

struct DiskSpeed {
  absl::Duration sync_min = absl::Microseconds(200);
  absl::Duration sync_max = absl::Milliseconds(3);
  // One sync in so many stalls for up to `stall_max`; 0: none.
  uint64_t stall_one_in = 0;
  absl::Duration stall_max = absl::ZeroDuration();
};

// What other files leave of a member's disks.
struct Shortage {
  uint64_t memtable_bytes_max = 0;
  uint64_t memtables_bytes = 0;  // what they hold
  // Each flush takes its part. UINT64_MAX: only the WAL's disk is full.
  uint64_t database_free_bytes = 0;
  // Only if the WAL has a disk of its own. If both are 0, no file can grow.
  std::optional<uint64_t> wal_free_bytes = std::nullopt;
};

class SimDisk final : public base::FileSystem {
 public:
  // `scheduler` outlives the disk.
  SimDisk(Scheduler* scheduler, uint64_t seed);

  // base::FileSystem. Syncs are charged to the strand that makes them.
  absl::StatusOr<std::unique_ptr<base::File>> Open(const std::string& path,
                                                   base::OpenMode mode) override;
  absl::Status Rename(const std::string& from, const std::string& to) override;
  absl::Status RemoveFile(const std::string& path) override;
  absl::Status RemoveTree(const std::string& path) override;
  absl::Status CreateDirs(const std::string& path) override;
  absl::StatusOr<std::vector<std::string>> List(const std::string& path) override;
  bool Exists(const std::string& path) override;
  absl::Status SyncDir(const std::string& path) override;
  absl::Status CheckWritable(const std::string& path) override;

  // Until Repair or EndSlowness.
  void set_speed(const DiskSpeed& speed) {
    speed_ = speed;
    ++mishaps_;
  }
  void EndSlowness() { speed_.reset(); }
  // For good: each sync takes between half of this time and all of it. The disk is sound.
  void SetUsualSync(absl::Duration sync) { usual_ = {.sync_min = sync / 2, .sync_max = sync}; }
  // For good: a sync takes so much longer for each byte that was written to its file.
  void set_time_per_byte(absl::Duration time) { time_per_byte_ = time; }
  // No sync that begins within this time ends before it is over. Repair does not shorten it.
  void Stall(absl::Duration duration);
  bool stalled() const { return scheduler_->Now() < stalled_until_; }
  // The same for the flushes of backends alone: the WAL works.
  void StallFlushes(absl::Duration duration);
  bool flushes_stalled() const { return scheduler_->Now() < flushes_stalled_until_; }
  // Until Repair, the backends ask for this rate of puts, and the member measures so much free
  // space. No write fails for that, and the memtables count as full.
  void Limit(uint64_t put_bytes_per_second, uint64_t free_bytes) {
    put_rate_ = put_bytes_per_second;
    free_bytes_ = free_bytes;
    ++mishaps_;
  }
  uint64_t put_rate() const { return put_rate_; }
  uint64_t wal_free_bytes() const;
  uint64_t database_free_bytes() const {
    return shortage_.has_value() ? shortage_->database_free_bytes : free_bytes_;
  }
  // It is as fast as usual, and nothing below is wrong with it.
  bool sound() const {
    return !speed_.has_value() && !stalled() && !full_ && !faulty_ && !storage_damaged_ &&
           !log_damaged_ && !mislaid_ && !flushes_stalled() && put_rate_ == UINT64_MAX &&
           free_bytes_ == UINT64_MAX;
  }
  // Counts the times that it was slowed down.
  uint64_t mishaps() const { return mishaps_; }
  // Sleeps for one sync, as a device does.
  void ChargeSync(uint64_t bytes = 0);
  // How long the flush of a memtable takes if it begins now.
  absl::Duration DrawFlushTime();

  // Trouble, until it is repaired or (all but a full disk) the machine restarts.
  void FailSoon(testing::FileFault fault);
  void LosePowerAfter(uint64_t writes);
  void SetRoom(uint64_t bytes);  // so much more fits on the disk
  // Other files take the free space, and the member measures that. A second call keeps what the
  // memtables hold.
  void Fill(const Shortage& shortage);
  // Null unless the disk is filled. The backends keep it up to date.
  Shortage* shortage() { return shortage_.has_value() ? &*shortage_ : nullptr; }
  void Repair();
  // Something of the above may be the cause of an error, also of one that is told only now.
  bool troubled() const {
    return full_ || faulty_ || mislaid_ || scheduler_->Now() < repaired_at_ + kTroubleLasts;
  }

  // The power went in a write (LosePowerAfter).
  bool without_power() { return absl::IsUnavailable(files_->List("/").status()); }

  // Damage, as docs/damage.md promises to repair it. All that was written before is durable.

  // From now on one access in so many to the current backend fails with DataLoss, until Repair.
  void RotStorage(uint64_t one_in);
  // The backend does not open again, or it is gone. Requires: it is not open.
  void BreakStorage();
  // Changes a byte in the part of the log that was synced.
  void FlipLogByte();
  // The newest segment is cut or gone, or all are but an empty one. Requires: the log is not open.
  void LoseLogEnd();
  void MarkLogDamaged() { log_damaged_ = true; }
  // Of the above, until ForgetDamage.
  bool storage_damaged() const { return storage_damaged_; }
  bool log_damaged() const { return log_damaged_; }
  void ForgetDamage(bool of_log_too);
  // For each access to a backend.
  absl::Status Touch(const mvcc::MemBackend* backend);

  // What an operator does with files.

  // A directory with all below it.
  struct Files {
    using Records = std::vector<std::tuple<mvcc::Bucket, std::string, std::string>>;
    std::string dir;
    std::vector<std::string> dirs;  // none: it does not exist
    std::map<std::string, std::string> contents;
    std::map<std::string, Records> backends;  // by directory

    bool operator==(const Files&) const = default;
  };
  // All at one moment. Requires: not troubled() by a fault.
  Files CopyFiles(const std::string& dir);
  // In place of what is there, and durable. Requires: no process runs.
  void PutFiles(const Files& files);
  // The log's directory holds something else for a while.
  void set_mislaid(bool mislaid) { mislaid_ = mislaid; }
  bool mislaid() const { return mislaid_; }
  // Tools preallocate the WAL at its true size, and here that memory must be filled.
  void set_preallocated_bytes_max(uint64_t bytes) { preallocated_bytes_max_ = bytes; }
  uint64_t preallocated_bytes_max() const { return preallocated_bytes_max_; }
  // As an orderly stop does.
  void MakeAllDurable();

  // From now on nothing reaches the disk: the process is about to end, and what its objects do when
  // they are destroyed does not happen.
  void Freeze();
  // The process is gone, the machine runs on: the files stay, what backends did not flush may be
  // gone. Requires here and below: no backend is open.
  void KillProcess();
  // From now on a crash loses all of that.
  void NeverFlushUnasked() { flushes_unasked_ = false; }
  // Power failure: of what was not synced, anything may be there.
  void PowerOff();

  testing::FaultFileSystem& files() { return *files_; }
  // Opens the backend in a directory, or makes an empty one there.
  absl::StatusOr<std::unique_ptr<mvcc::Backend>> OpenBackend(const std::string& path);

 private:
  absl::Duration DrawSyncTime();
  void CrashBackends();
  void CopyTree(const std::string& path, Files* files);
  absl::StatusOr<mvcc::MemBackend*> BackendIn(const std::string& path);
  absl::Status MakeBackend(const std::string& path);

  Scheduler* const scheduler_;
  const std::unique_ptr<base::Random> random_;
  DiskSpeed usual_;
  absl::Duration time_per_byte_;
  std::optional<DiskSpeed> speed_;
  absl::Duration stalled_until_;
  absl::Duration flushes_stalled_until_;
  uint64_t mishaps_ = 0;
  uint64_t put_rate_ = UINT64_MAX;
  uint64_t free_bytes_ = UINT64_MAX;
  std::optional<Shortage> shortage_;  // from Fill until Repair
  std::unique_ptr<testing::FaultFileSystem> files_;
  std::map<int, mvcc::MemBackend> backends_;  // by the number in the directory's file CURRENT
  int last_backend_ = 0;
  const mvcc::MemBackend* rotten_ = nullptr;
  uint64_t rotten_one_in_ = 1;
  bool storage_damaged_ = false;
  bool log_damaged_ = false;
  bool flushes_unasked_ = true;
  bool mislaid_ = false;
  uint64_t preallocated_bytes_max_ = UINT64_MAX;
  bool full_ = false;
  bool faulty_ = false;
  absl::Duration repaired_at_ = -absl::InfiniteDuration();
};

}  // namespace etcdd::sim
