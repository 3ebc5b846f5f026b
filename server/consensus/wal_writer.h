#pragma once

// Writes raft's appends and snapshot records ("marks") to the WAL, one job at a time. A job writes
// all queued appends with one sync (group commit). No job blocks the strand.
//
// Confined to `strand`.

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "absl/time/time.h"
#include "absl/types/span.h"
#include "raft/types.h"
#include "server/base/clock.h"
#include "server/base/lifetime.h"
#include "server/base/metrics.h"
#include "server/base/strand.h"
#include "server/consensus/log_storage.h"
#include "wal/wal.h"

namespace etcdd::consensus {

// A job of up to this many entries is not worth waking another thread for (ADR 0002),
inline constexpr size_t kQuickJobEntriesMax = 3;
// unless the last sync took longer than this.
inline constexpr absl::Duration kQuickSyncMax = absl::Milliseconds(5);
// A batch is written in parts of about this many payload bytes, because reading an entry back
// starts at the beginning of its part.
inline constexpr uint64_t kSavedBytesMax = 256 << 10;

class WalWriter {
 public:
  // The WAL record of a snapshot that this member has taken.
  struct Mark {
    wal::SnapshotRecord record;
    raft::ConfState conf_state;
    absl::AnyInvocable<void()> done;
  };
  // Some entries of an append, and their position in the WAL.
  struct Saved {
    const raft::Message* append = nullptr;
    absl::Span<const raft::Entry> entries;
    wal::Place place;
    SavedEntries::Segment segment;
  };
  struct Job {
    std::vector<raft::Message> appends;
    std::optional<Mark> mark;  // it follows the appends
    // The outcome.
    absl::Status status;
    std::vector<Saved> saved;
    bool synced = false;
    absl::Duration took;
    wal::Preallocation preallocation;
  };

  // All pointers are borrowed and outlive the writer. The functions run on the thread of a job.
  struct Parts {
    base::Strand* strand = nullptr;
    base::Executor* thread = nullptr;
    // Runs small jobs without waking a thread; null: `thread` runs them.
    base::Executor* quick = nullptr;
    const base::Clock* clock = nullptr;
    // Makes the .snap file of a received snapshot durable, before its mark is put into the WAL.
    std::function<absl::Status(const raft::Snapshot&)> save_snapshot;
    base::Histogram* job_seconds = nullptr;  // may be null
  };
  // `on_done` gets each job back on the strand. The executors are joined before the writer goes.
  WalWriter(Parts parts, std::unique_ptr<wal::Wal> wal, const LogStorage* storage,
            std::function<void(Job&)> on_done);
  WalWriter(const WalWriter&) = delete;
  WalWriter& operator=(const WalWriter&) = delete;

  // Queues a MsgStorageAppend for the next job.
  void Add(raft::Message append);
  // The next job syncs, also if its appends change only the commit index.
  void RequestSync();
  // Begins a job, unless there is nothing to write. `may_be_quick`: the strand can spare its thread
  // for the length of a healthy sync. Requires: not busy; no mark while a snapshot waits.
  void Start(std::optional<Mark> mark, bool may_be_quick);

  bool busy() const { return busy_; }
  // Whether the queued appends include a snapshot from another member.
  bool has_snapshot() const { return has_snapshot_; }
  // The index of their first entry; UINT64_MAX without one.
  uint64_t first_waiting() const { return first_waiting_; }
  // The memory that they hold, about.
  uint64_t waiting_bytes() const { return waiting_bytes_; }
  // How long the present job has lasted; zero without one.
  absl::Duration Wait() const;
  // How long the last job with a sync took.
  absl::Duration last_sync() const { return last_sync_; }
  // As the last job has left it.
  const wal::Preallocation& preallocation() const { return preallocation_; }

 private:
  void Finish(Job& job);

  // On the thread of the job.
  void Run(Job& job);
  absl::Status Write(Job& job);
  absl::Status SaveAppend(const raft::Message& append, Job& job);
  absl::Status SaveMark(const wal::SnapshotRecord& record);
  absl::Status ReleaseLog(uint64_t index);

  const Parts parts_;
  const LogStorage* const storage_;
  const std::function<void(Job&)> on_done_;

  // Only the present job touches these.
  const std::unique_ptr<wal::Wal> wal_;
  SavedEntries::Segment tail_;  // where the last entry went

  std::vector<raft::Message> waiting_;
  size_t waiting_entries_ = 0;
  uint64_t first_waiting_ = UINT64_MAX;
  uint64_t waiting_bytes_ = 0;
  bool has_snapshot_ = false;
  bool sync_requested_ = false;
  bool busy_ = false;
  absl::Duration began_;
  absl::Duration last_sync_;
  wal::Preallocation preallocation_;
  base::Lifetime lifetime_;
};

}  // namespace etcdd::consensus
