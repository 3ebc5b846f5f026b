#pragma once

// Turns committed entries into changes of the replicated state, a batch at a time. A batch is
// applied, written to the backend with the index of its last entry, and then committed: at that
// moment all of it becomes visible, and its requests are answered.
//
// Most batches take one turn of the strand. A long entry would hold up all other requests for
// seconds, and cost a leader its leadership. So it gets a batch of its own and is suspended: it
// runs as base::PausableWork, in turns with the rest, and leaves its compares and its write to a
// worker. Consensus and reads go on meanwhile and see the state before it; later entries wait.
//
//   kReady -> kApplying ---------------> kWritten -> kReady
//   kReady -> kChanging -> (kWriting) -> kWritten -> kReady     a long entry
//                 ^ v
//              kDeciding
//   kReady -> kInstalling -> kReady                             another member's image
//
// A large deletion is not suspended if the store can sweep it (ADR 0023). It is committed at once,
// and so are later entries, but their batch is held: it grows until the sweeps have ended, and the
// worker writes it with the tombstones. A long entry waits until all of that is written.
//
// No batch begins while the backend has no room for it, so no write on the strand waits for a disk.
//
// Confined to the loop. The worker is joined before this is destroyed.

#include <cstdint>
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
#include "mvcc/backend/view.h"
#include "raft/types.h"
#include "server/apply/applier.h"
#include "server/base/clock.h"
#include "server/base/lifetime.h"
#include "server/base/strand.h"
#include "server/consensus/raft_loop.h"
#include "server/images/snapshot_installer.h"
#include "server/member/cluster/members.h"
#include "server/member/cluster/versions.h"
#include "server/member/state/replicated_state.h"

namespace etcdd::server {

// Whether such a request changes keys or leases. Clients get fair shares of these.
inline bool IsDataWrite(apply::RequestKind kind) {
  using Kind = apply::RequestKind;
  return kind == Kind::kPut || kind == Kind::kTxn || kind == Kind::kDeleteRange ||
         kind == Kind::kLeaseGrant || kind == Kind::kLeaseRevoke;
}

class ApplyLoop {
 public:
  // Of a request for which a client of this member waits.
  struct Result {
    uint64_t id = 0;
    apply::ApplyResult result;
  };
  // What a batch has done.
  struct Effects {
    std::vector<Result> results;
    bool schedules_compaction = false;
    bool sets_version = false;  // the cluster's
    bool changes_auth = false;
    bool other_member_started = false;
    bool exceeds_quota = false;  // by a put for which no client of this member waits
    uint64_t bytes = 0;          // of memory, about
    // The data writes of all members, in the order of the log.
    std::vector<uint64_t> write_ids = {};
  };

  // The member around it.
  class Host {
   public:
    virtual ~Host() = default;
    virtual bool IsAwaited(uint64_t request_id) const = 0;
    // The bytes that the replies of the next batch may take.
    virtual uint64_t RoomForResults() const = 0;
    // True: the member catches up, and has to finish a compaction before the next batch.
    virtual bool AwaitsCompaction() const = 0;
    // The batch is visible since `now`, or held writes were released. The host takes the results.
    virtual void OnCommitted(Effects& effects, absl::Duration now) = 0;
    // An image has taken the place of the state.
    virtual void OnSwitched() = 0;
    virtual void OnSelfRemoved() = 0;
    // This member cannot go on. The host calls Stop.
    virtual void Fail(const absl::Status& status) = 0;
  };

  // Is notified of each request in the log, in order, before its batch is committed.
  class Observer {
   public:
    struct Applied {
      const apply::InternalRequest& request;
      uint64_t index;
      bool awaited;
      const absl::Status& status;
      bool happened;                   // also with an error, if it has used up the space
      int64_t revision;                // of the store, after the request
      bool changed;                    // the request has created that revision
      const apply::TxnPath& txn_path;  // empty unless a Txn got as far as its compares
    };
    virtual ~Observer() = default;
    // Runs more than once for a long entry.
    virtual void BeforeApply(const apply::InternalRequest& request) = 0;
    virtual void OnApplied(const Applied& applied) = 0;
    virtual void OnMembersChanged(uint64_t index, const raft::ConfChange& change) = 0;
    // An image has taken the place of the entries from `first` to index().
    virtual void OnSwitched(uint64_t first) = 0;
    // False: the next batch waits. That must end within a second or so.
    virtual bool CanFollow() const = 0;
  };

  // Borrowed, outliving this.
  struct Parts {
    base::Strand* strand = nullptr;
    base::Executor* worker = nullptr;    // may be null if the applier finds no entry long
    base::Strand* background = nullptr;  // frees a state that was replaced
    const base::Clock* clock = nullptr;
    const EtcdServerOptions* options = nullptr;
    const MemoryBudget* memory = nullptr;
    ServerMetrics* metrics = nullptr;
    ReplicatedState* state = nullptr;
    consensus::RaftLoop* raft = nullptr;
    SnapshotInstaller* installer = nullptr;
    Members* members = nullptr;
    const Versions* versions = nullptr;
    Host* host = nullptr;
  };
  // The state holds the log up to `index`. `log_term`: of that entry, if the state does not say.
  ApplyLoop(const Parts& parts, const apply::ApplierParts& applier, uint64_t index,
            uint64_t log_term);
  ~ApplyLoop();
  ApplyLoop(const ApplyLoop&) = delete;
  ApplyLoop& operator=(const ApplyLoop&) = delete;

  // As consensus::Application::Apply and InstallSnapshot.
  size_t Apply(absl::Span<const raft::Entry> entries);
  void Install(std::shared_ptr<const raft::Snapshot> snapshot, absl::AnyInvocable<void()> done);
  // Nothing is written or committed from here on. Idempotent.
  void Stop();

  // `then` runs once views of the backend hold all that is applied, which is mostly at once.
  // Error: kStopped.
  using Stored = absl::AnyInvocable<void(absl::Status)>;
  void WhenStored(Stored then);

  // `tell` runs when users, roles or permissions have changed, or authentication was switched:
  // after the watch hub has had the events of all earlier entries, and before anybody hears of this
  // entry or a later one. It also runs after each switch to an image.
  void OnAuthChanged(std::function<void()> tell) { on_auth_changed_.push_back(std::move(tell)); }

  // Null: none.
  void SetObserver(Observer* observer) { observer_ = observer; }

  // Of the last entry that is visible. Both only grow.
  uint64_t index() const { return index_; }
  const uint64_t& term() const { return term_; }
  const raft::ConfState& conf_state() const { return conf_state_; }
  // A long entry holds up those behind it, or entries wait for held writes.
  bool suspended() const { return work_ != nullptr || (held_ && held_->blocks); }
  // How long apply has waited for room in the backend, or the backend for its disk; the longer.
  absl::Duration StorageWait() const;
  // The part of it that holds up apply.
  absl::Duration HeldByStorage() const;
  // As RaftLoop::wal_blocks_apply. Other members can answer what this one cannot.
  bool blocked_by_wal() const { return parts_.raft->wal_blocks_apply(); }
  // Whether no client can have heard of an entry that this member has not applied.
  bool IsSoleSourceOfReplies() const;

  // Between two tasks of the strand. O(1).
  void CheckInvariants() const;

 private:
  friend class AppliedStream;

  enum class State : uint8_t {
    kReady,       // no batch is open
    kApplying,    // short entries; never outlasts the task
    kChanging,    // a long entry makes its changes, or waits for its next turn
    kDeciding,    // the worker makes its compares; nothing is changed yet
    kWriting,     // the worker writes its batch
    kWritten,     // the commit follows in the same task
    kInstalling,  // an image is loaded in the background
    kStopped,     // final; a batch may be left open
  };
  // What became of an entry.
  enum class Step : uint8_t {
    kApplied,
    kAppliedAlone,   // and the batch ends with it
    kNeedsOwnBatch,  // nothing was done
    kLong,           // nothing was done; it has to be suspended
    kSweeps,         // nothing was done; writes have to be held first
    kFailed,         // the member has stopped
  };

  // From HoldWrites to ReleaseWrites.
  struct Held {
    std::vector<Stored> waiting;
    uint64_t bytes_written = 0;
    bool blocks = false;  // the next entry waits for the release
  };

  void Enter(State state);
  bool stopped() const { return state_ == State::kStopped; }

  // False: Apply is called again soon.
  bool MayBeginBatch();
  // Applies and commits short entries until `*bytes_left` is used up. Returns how many.
  size_t ApplyBatch(absl::Span<const raft::Entry> entries, uint64_t* bytes_left);
  void OpenBatch(State state);
  uint64_t BatchBytes() const;
  Step ApplyEntry(const raft::Entry& entry, bool is_first);
  Step ApplyRequest(const apply::InternalRequest& request, const raft::Entry& entry);
  apply::ApplyResult ApplyObserved(const apply::InternalRequest& request,
                                   apply::LogPosition position);
  Step ApplyConfChange(const raft::Entry& entry);
  // Other members may have applied what this one cannot read: it is never skipped.
  Step StopAt(const raft::Entry& entry, std::string_view why);
  // Whether the worker writes it, and frees what it has replaced.
  bool IsLongBatch() const;
  void Write(const raft::Entry& last);
  void PutProgress(const raft::Entry& last);
  void Commit(absl::Span<const raft::Entry> entries);
  void Measure(absl::Span<const raft::Entry> entries, absl::Duration now) const;

  void Suspend(const raft::Entry& entry);
  // Gives the suspended entry a turn, and arranges for the next.
  void Advance();
  void Resume();

  // apply_loop_held.cc
  void HoldWrites();
  bool HoldsTooMuch() const;
  // The next step of the sweeps, or the next write of what is held.
  void ContinueHeld();
  void WriteHeld(base::Task put_tombstones);
  void ReleaseWrites();

  absl::Status SwitchTo(const raft::Snapshot& snapshot, InstalledSnapshot image);
  void TellAuthChanged() const;
  void TellStreams() const;

  const Parts parts_;
  apply::Applier applier_;
  std::vector<std::function<void()>> on_auth_changed_;
  std::map<std::string, std::function<void()>> streams_;  // by name
  Observer* observer_ = nullptr;

  State state_ = State::kReady;
  uint64_t index_;
  uint64_t term_;
  raft::ConfState conf_state_;
  uint64_t others_know_up_to_ = 0;  // former members and their clients, at most

  // The open batch. Its memory serves the next one.
  std::unique_ptr<mvcc::Batch> batch_;
  uint64_t batch_bytes_before_ = 0;  // of earlier commits that are held in it
  std::optional<Held> held_;
  Effects effects_;
  uint64_t room_for_results_ = 0;  // bytes
  absl::Duration began_;
  absl::Duration write_began_;
  std::optional<absl::Duration> awaits_room_since_;

  base::Lifetime lifetime_;
  // The suspended entry, up to its commit.
  std::unique_ptr<base::PausableWork> work_;
};

}  // namespace etcdd::server
