#pragma once

// Drives one raft node: Ready -> WAL -> send -> apply, and back. Once a member runs, nothing else
// steps its node or writes its WAL.
//
// Proposals that arrive in one turn of the loop go into raft together and share one WAL write.
// While a sync runs, new proposals keep entering raft and all share the next one (wal_writer.h).
// No method waits for the disk. Between two turns, the thread may sync a small batch (ADR 0002).
//
// An entry is applied only after this member's WAL has synced it (ADR 0014).
//
// Confined to the loop, which is `strand`. The Application's methods are called on it.

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "absl/time/time.h"
#include "absl/types/span.h"
#include "raft/raw_node.h"
#include "server/base/bytes.h"
#include "server/base/clock.h"
#include "server/base/lifetime.h"
#include "server/base/metrics.h"
#include "server/base/strand.h"
#include "server/consensus/log_retention.h"
#include "server/consensus/log_storage.h"
#include "server/consensus/progress_observer.h"
#include "server/consensus/proposal_queue.h"
#include "server/consensus/transport.h"
#include "server/consensus/wal_writer.h"
#include "server/consensus/writer_id.h"
#include "wal/wal.h"

namespace etcdd::consensus {

class Throttle;

// Held entries (HoldEntries) are given up when they take so much of the disk, or more than is left
// free of it: the log and the backend have to go on.
inline constexpr uint64_t kHeldFileBytesMax = uint64_t{16} << 30;
// Limits of the log that stays for members that were away (ADR 0009).
inline constexpr uint64_t kKeptFileBytesMax = uint64_t{8} << 30;
// Entries dropped in one turn: freeing a million would hold up everything else.
inline constexpr uint64_t kReleasedEntriesMax = 50'000;
// A leader's tick that fires later than this many intervals after it was due is reported.
inline constexpr int kLateTickIntervals = 2;

class Application : public ProposalQueue::Owner {
 public:
  virtual ~Application() = default;
  // Committed entries, each exactly once, in index order. Returns how many were applied. Fewer than
  // all: the next one takes a while elsewhere; it comes again, with those behind it, once the
  // application has called RaftLoop::ContinueApply. Consensus goes on meanwhile.
  virtual size_t Apply(absl::Span<const raft::Entry> entries) = 0;
  // Raft wants `message.to` to have a snapshot; the application sends one of its own present state
  // and reports what became of it (ReportSnapshot).
  virtual void SendSnapshot(raft::Message message) = 0;
  // This snapshot of another member's is durable in the log; its state takes the place of the
  // application's. `done` once that has happened; until then nothing is applied.
  virtual void InstallSnapshot(std::shared_ptr<const raft::Snapshot> snapshot,
                               absl::AnyInvocable<void()> done) = 0;
  // Answers to ReadIndex.
  virtual void OnReadStates(absl::Span<const raft::ReadState> states) = 0;
  // Role or leader changed.
  virtual void OnSoftState(const raft::SoftState& state) = 0;
  // The WAL failed, or raft found that the log lost entries: this member must stop at once.
  virtual void OnFatal(const absl::Status& status) = 0;
};

struct RaftLoopOptions {
  absl::Duration tick_interval = absl::Milliseconds(100);
  absl::Duration request_timeout = absl::Seconds(7);
  // A write or sync of the WAL that takes longer counts as stalled.
  absl::Duration stall_timeout = absl::Seconds(1);
  uint64_t catch_up_entries = 0;  // stay behind a snapshot, for members that lag
  bool write_window = true;       // false: no write waits for it (write_window.h)
};

class RaftLoop final : public LogRetention {
 public:
  // All pointers are borrowed and outlive the loop.
  struct Parts {
    base::Strand* strand = nullptr;
    const base::Clock* clock = nullptr;
    Application* application = nullptr;
    WalWriter::Parts writer;
    // Reads entries back from the WAL's files, and closes those.
    base::Executor* reader = nullptr;
    base::Counter* late_ticks = nullptr;  // may be null
    ProgressObserver* progress = nullptr;  // may be null
    // Of the WAL's disk; null: there is always room.
    std::function<uint64_t()> disk_free_bytes = nullptr;
    // So much log stays in the files for other members, even beyond `catch_up_entries`.
    std::function<uint64_t()> kept_bytes = [] { return uint64_t{0}; };
    // Whether the disk's limits apply to an entry.
    std::function<bool(std::string_view entry)> has_puts;
  };
  RaftLoop(Parts parts, RaftLoopOptions options, std::unique_ptr<raft::RawNode> node,
           std::unique_ptr<LogStorage> storage, std::unique_ptr<wal::Wal> wal);
  ~RaftLoop() override;

  // Where messages to other members go; null: dropped. Set before Start, outlives the loop.
  void SetTransport(Transport* transport) { transport_ = transport; }
  // Raft sends, saves and applies nothing earlier. A lone voter campaigns at once (CONS-018).
  void Start();
  // Moves the node's clock ahead: a member that has waited for others need not wait out a whole
  // election timeout again (--initial-election-tick-advance).
  void AdvanceTicks(int ticks);
  // Ends ticking and waits for nothing: an unfinished WAL write is abandoned to its strand, whose
  // owner joins it before this object goes. Afterwards no Application method is called.
  void Stop();

  // Queues entry data (proposal_queue.h). `id` is what IsAwaited is asked with. With a `writer`,
  // it waits for that client's share (throttle.h).
  void Propose(uint64_t id, base::Bytes data, std::optional<WriterId> writer);
  // The same for the present leadership of this node alone: what only a leader may ask for must not
  // be passed on to the next one.
  void ProposeAsLeader(uint64_t id, base::Bytes data);
  // As Propose; the id is the change's.
  void ProposeConfChange(const raft::ConfChange& change);
  // As Throttle::SetLimits.
  void LimitPuts(uint64_t bytes_per_second, uint64_t allowed_bytes);
  Throttle& throttle() { return *throttle_; }
  // The application has answered the proposals of all entries up to one of this term.
  // The writes are those since the last call, of all members, whether or not anybody waited.
  void OnApplied(uint64_t term, absl::Span<const uint64_t> write_ids);
  // The answer arrives as a ReadState with this context. Without a leader none does: ask again.
  void ReadIndex(base::Bytes context);
  void Step(raft::Message message);
  void ReportUnreachable(raft::NodeId id);
  // The member's process seems to have ended. If it led, an election begins at once.
  void ReportGone(raft::NodeId id);
  void TransferLeader(raft::NodeId target);
  // See Application::Apply. Not from within it.
  void ContinueApply();
  // Called by the application from Apply, for the entry at `index`. Without effect when raft has
  // taken in a snapshot beyond it.
  raft::ConfState ApplyConfChange(uint64_t index, const raft::ConfChange& change);

  // Records that everything up to `index` is durable in a snapshot, then gives up WAL segments and
  // the entries that are neither kept for members that lag nor held. `done` runs once the mark is
  // synced. Overtaken by a received snapshot, the mark is left out.
  void SaveSnapshotMark(wal::SnapshotRecord record, raft::ConfState conf_state,
                        absl::AnyInvocable<void()> done);

  // Drops the entries up to `last` once they are applied: members that lack them get an image.
  // Nobody may apply them again, so no hold keeps them.
  void WithholdEntries(uint64_t last);
  // Appends entries of [first, last] to `entries`: at least one, and about `bytes_max` at most.
  // raft::CompactedError(): the log has `first` no more. raft::EntriesPendingError(): they are on
  // their way from the WAL's files; ask again from WhenEntriesMayBeRead.
  // Requires: first <= last, and `last` is applied.
  absl::Status ReadEntries(uint64_t first, uint64_t last, uint64_t bytes_max,
                           std::vector<raft::Entry>* entries) const;
  // Runs `task` once, after the next read of the WAL's files.
  void WhenEntriesMayBeRead(base::Task task) { entry_readers_.push_back(std::move(task)); }
  // How long the WAL's present write or sync has lasted; zero without one.
  absl::Duration WalWait() const { return writer_.Wait(); }
  // Whether entries that the others have committed have waited `stall_timeout` for one job of the
  // WAL. At most one tick out of date.
  bool wal_blocks_apply() const { return wal_blocks_apply_; }
  // Whether the member is catching up when it applies this entry: the entry comes from the WAL's
  // files, or the leader had committed it while it still sent earlier ones.
  bool IsBacklog(uint64_t index) const {
    return index <= backlog_end_ || index < storage_->memory_first();
  }

  // LogRetention
  void HoldEntries(const std::string& holder, uint64_t first) override;
  void ReleaseEntries(const std::string& holder) override;
  void ReportSnapshot(raft::NodeId id, bool ok) override;
  raft::NodeStatus Status() const override { return node_->Status(); }

  // Whether the log has grown so much since the last snapshot that the next one is due (LogLimits),
  // with everything up to `applied` in it.
  bool IsSnapshotDue(uint64_t applied) const {
    return storage_->BytesSinceSnapshot(applied) > storage_->limits().snapshot_bytes;
  }
  // What the WAL's files hold from the entry at `first` on.
  uint64_t FileBytesFrom(uint64_t first) const { return storage_->FileBytesFrom(first); }
  uint64_t first_segment_seq() const { return storage_->first_segment_seq(); }
  const LogStorage& storage() const { return *storage_; }
  const wal::Preallocation& wal_preallocation() const { return writer_.preallocation(); }
  // From now on. What is on its way to other members keeps the limit of the start.
  void SetLogLimits(const LogLimits& limits);
  // Payload that the log and what is on its way into it or out of it hold in memory. Cheap enough
  // for once a second.
  uint64_t MemoryBytes() const;

  const raft::RawNode& node() const { return *node_; }

 private:
  using WalJob = WalWriter::Job;

  void ScheduleDrive();
  void Drive();
  void CampaignIfAlone();
  void HandleReady();
  void Apply(raft::Message apply);
  void StartWalJob();
  bool IsAlone() const;
  // Tells raft whether the WAL is slow, and whether too much waits for it.
  void JudgeWal();
  void FinishWalJob(WalJob& job);
  void OnEntriesRead();
  void CloseDroppedFiles();
  void FinishAppends(WalJob& job);
  void InstallNext();
  // A received snapshot is in the log but not yet the application's state.
  bool installing() const { return install_running_ || next_to_install_ != nullptr; }
  // What may leave while a snapshot is being installed; the rest is held.
  std::vector<raft::Message> TakeVotes(std::vector<raft::Message> responses);
  void FinishMark(WalWriter::Mark& mark);
  // Decides which entries before the last mark stay for other members, and drops the rest.
  void LimitKeptEntries();
  uint64_t DiskFreeBytes() const;
  // Whether there is room for the entries of a hold; logs why not.
  bool MayHold(const std::string& holder, uint64_t first, uint64_t disk_free_bytes) const;
  // Drops entries that neither a restart, a holder nor, as far as is known, another member needs,
  // and those that are withheld. In steps.
  void DropEntries();
  void Deliver(std::vector<raft::Message> responses);
  void StepLocal(raft::Message message);
  void Tick();
  void Fail(const absl::Status& status);

  const Parts parts_;
  const RaftLoopOptions options_;
  const std::unique_ptr<LogStorage> storage_;
  const std::unique_ptr<raft::RawNode> node_;
  WalWriter writer_;

  ProposalQueue proposals_;
  const std::unique_ptr<Throttle> throttle_;
  Transport* transport_ = nullptr;
  raft::Ready ready_;
  std::deque<WalWriter::Mark> waiting_marks_;
  // How long the WAL's present job had lasted when the WAL last had all committed entries.
  absl::Duration wait_before_commit_;
  bool wal_blocks_apply_ = false;
  std::vector<base::Task> entry_readers_;
  uint64_t received_index_ = 0;  // of the newest snapshot received from another member
  std::vector<raft::Message> waiting_applies_;  // not empty: the application takes its time
  bool install_running_ = false;
  std::shared_ptr<const raft::Snapshot> next_to_install_;  // the newest one
  std::vector<raft::Message> held_responses_;  // until all are installed
  bool drive_scheduled_ = false;
  bool driving_ = false;
  bool campaigned_ = false;
  std::map<std::string, uint64_t> holds_;  // the first entry of each holder
  uint64_t droppable_before_ = 0;          // by the last snapshot mark; held or not
  uint64_t files_kept_from_ = UINT64_MAX;  // likewise, by Parts::kept_bytes
  uint64_t withheld_last_ = 0;             // WithholdEntries
  uint64_t marked_index_ = 0;              // of the last snapshot mark
  uint64_t free_bytes_at_limit_ = 0;       // of the disk, at the last LimitKeptEntries
  uint64_t backlog_end_ = 0;               // IsBacklog
  bool started_ = false;
  bool stopped_ = false;
  base::TimerId tick_timer_ = 0;
  absl::Duration tick_due_;
  // False once this object is gone: work that is still on its way back must not touch it.
  base::Lifetime lifetime_;
};

}  // namespace etcdd::consensus
