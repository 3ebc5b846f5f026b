#pragma once

// The stable log as raft reads it: its end is in memory, all of it stands in the WAL's files.
//
// Entries are asked for long after they were written: by the application after a start, by members
// that lag behind or take in an image, which may mean gigabytes. So only about
// `LogLimits::memory_bytes` of payload stay in memory, and after a start none; what was before is
// read back, a message's worth at a time (ADR 0009). In a running member another thread reads
// (ReadInBackground).
//
// What cannot be read back counts as compacted: a member that needs it gets an image. When this
// member itself has yet to apply it, raft says so (Ready::failure) and the member stops.
//
// Confined to the loop.

#include <algorithm>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "raft/storage.h"
#include "server/base/file_system.h"
#include "server/base/lifetime.h"
#include "server/base/strand.h"
#include "server/consensus/limits.h"
#include "server/consensus/saved_entries.h"
#include "wal/types.h"

namespace etcdd::consensus {

// Identifies an entry in a comparison with another member's log.
struct EntrySample {
  uint64_t index = 0;
  uint64_t term = 0;
  uint32_t checksum = 0;  // of its request; 0: not known

  bool operator==(const EntrySample&) const = default;
};

class LogStorage final : public raft::Storage {
 public:
  // An empty log. `fs` outlives it.
  LogStorage(base::FileSystem& fs, std::string wal_dir, const LogLimits& limits)
      : limits_(limits), saved_(fs, std::move(wal_dir), limits.piece_bytes) {}

  // From now on no method waits for the disk. For entries that are not in memory, Entries has
  // `reader` read them and returns EntriesPendingError(). When a reading has ended, `on_read` runs
  // on `strand`, and during that call Entries gives what was read.
  // `reader` is joined before this object goes.
  void ReadInBackground(base::Executor* reader, base::Strand* strand,
                        std::function<void()> on_read);
  // For Append. Waits for the disk; on any thread.
  SavedEntries::Segment Open(const wal::SegmentName& name) const { return saved_.Open(name); }
  // The files that are no longer needed. Closing them waits for the disk.
  std::vector<SavedEntries::Segment> TakeDroppedFiles() { return saved_.TakeDropped(); }

  // --- What raft asks for ---
  absl::StatusOr<InitialState> GetInitialState() const override;
  absl::Status Entries(uint64_t low, uint64_t high, uint64_t bytes_max,
                       std::vector<raft::Entry>* entries) const override;
  absl::StatusOr<uint64_t> Term(uint64_t index) const override;
  uint64_t FirstIndex() const override { return std::max(first_, unreadable_before_); }
  // Why entries could not be read back from the WAL, the last time that happened.
  const absl::Status& read_error() const { return read_error_; }
  uint64_t LastIndex() const override { return last_; }
  // What is in it may be older than its index says: the application sends its own present state.
  absl::StatusOr<std::shared_ptr<const raft::Snapshot>> GetSnapshot() const override;

  // --- At a start: the log as the WAL holds it ---
  // An entry that stands at `place`. Like Append, but nothing of it stays in memory.
  void AddSaved(const wal::EntryView& entry, const wal::Place& place);
  // Forgets the entries behind `index`.
  void CutBehind(uint64_t index);
  // Of the newest snapshot, for raft to start from.
  void SetConfState(const raft::ConfState& conf_state);

  const raft::HardState& hard_state() const { return hard_state_; }
  void SetHardState(const raft::HardState& state) { hard_state_ = state; }

  // Adds entries, which were saved from `place` on, and drops the known ones from the first of them
  // on. Requires: contiguous, none compacted, no gap. `segment` as in SavedEntries::Add.
  void Append(absl::Span<const raft::Entry> entries, const wal::Place& place,
              SavedEntries::Segment segment = nullptr);
  // Gives up memory beyond the limit. Entries behind `applied` are about to be needed: they may
  // take as much again.
  void Shrink(uint64_t applied);
  // Entries before `first` leave the memory, and stay in the log.
  void ShrinkTo(uint64_t first);

  // The whole log is replaced by the snapshot. SnapshotOutOfDateError() when it is not newer than
  // the last one; one that only carries a configuration has index 0.
  absl::Status ApplySnapshot(std::shared_ptr<const raft::Snapshot> snapshot);
  // The state as of `index` is durable. SnapshotOutOfDateError() when a newer one is.
  absl::Status CreateSnapshot(uint64_t index, const raft::ConfState& conf_state);
  // Drops all entries up to `index`. CompactedError() when they are gone already,
  // UnavailableError() behind the last one.
  absl::Status Compact(uint64_t index);

  const LogLimits& limits() const { return limits_; }
  // From now on, but for piece_bytes.
  void SetLimits(const LogLimits& limits) { limits_ = limits; }
  // Payload of the entries in memory, and the first of these.
  uint64_t memory_bytes() const { return tail_bytes_; }
  uint64_t memory_first() const { return last_ + 1 - tail_.size(); }
  // The log from its first entry on, in the WAL's files.
  uint64_t file_bytes() const { return saved_.bytes(); }
  uint64_t first_segment_seq() const { return saved_.first_seq(); }
  // Of these bytes, what begins with the entry at `index`.
  uint64_t FileBytesFrom(uint64_t index) const {
    return file_bytes() - saved_.BytesBetween(first_, index);
  }
  // Of these, what lies between the newest snapshot and the entry at `index`.
  uint64_t BytesSinceSnapshot(uint64_t index) const {
    return saved_.BytesBetween(snapshot_->index + 1, index);
  }
  // From which entry on the files take at most so much; UINT64_MAX: from none.
  uint64_t FirstWithin(uint64_t bytes) const { return saved_.FirstWithin(bytes); }
  // Returns the first entry, the first request and the last entry of each of the newest `terms_max`
  // terms up to the entry `last`, the oldest first. Two logs that have branched differ in one of
  // them, because a branch begins with an election. Requires: Term(last) is known.
  std::vector<EntrySample> SampleTerms(uint64_t last, size_t terms_max) const;

 private:
  // Entries from `first` on are of `term`, up to the next run.
  struct TermRun {
    uint64_t first = 0;
    uint64_t term = 0;
    EntrySample first_request = {};  // index 0: it has none yet
  };

  using Read = absl::StatusOr<std::vector<raft::Entry>>;

  void AddTerm(uint64_t index, uint64_t term, raft::EntryType type, std::string_view data);
  absl::Status EntriesFromFiles(uint64_t low, uint64_t high, uint64_t bytes_max,
                                std::vector<raft::Entry>* entries) const;
  void StartReading(SavedEntries::Reading reading) const;
  void OnRead(uint64_t low, uint64_t cuts, Read read) const;
  void GiveUpFiles(uint64_t low, const absl::Status& error) const;

  LogLimits limits_;
  raft::HardState hard_state_;
  std::shared_ptr<const raft::Snapshot> snapshot_ = std::make_shared<const raft::Snapshot>();
  uint64_t first_ = 1;  // only grows
  uint64_t last_ = 0;   // first_ - 1 when there is none
  SavedEntries saved_;  // from first_ on
  std::deque<raft::Entry> tail_;  // the last ones, up to last_
  uint64_t tail_bytes_ = 0;
  std::deque<TermRun> terms_ = {{0, 0}};  // from first_ - 1 on; never empty
  // Found out by reading, hence mutable. At most last_ + 1.
  mutable uint64_t unreadable_before_ = 0;
  mutable absl::Status read_error_;

  base::Executor* reader_ = nullptr;
  base::Strand* strand_ = nullptr;
  std::function<void()> on_read_;
  uint64_t cuts_ = 0;  // how often entries were replaced; a reading from before is void
  mutable std::set<uint64_t> being_read_;       // the first entry of each reading
  mutable std::vector<raft::Entry> just_read_;  // during on_read_
  base::Lifetime lifetime_;
};

}  // namespace etcdd::consensus
