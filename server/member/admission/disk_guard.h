#pragma once

// Keeps puts from filling a disk, and a member working on a disk that others have filled. At each
// tick it gathers the facts for disk_plan.h, and carries out the decisions. It sets the limits of
// the throttle (consensus/throttle.h), for which the backend names the rate.
//
// Confined to the loop.

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "absl/time/time.h"
#include "server/base/clock.h"
#include "server/base/condition.h"
#include "server/base/lifetime.h"
#include "server/base/metrics.h"
#include "server/base/strand.h"
#include "server/member/admission/disk_plan.h"

namespace etcdd::consensus {
class RaftLoop;
}  // namespace etcdd::consensus

namespace etcdd::server {

class ApplyLoop;
class ReplicatedState;
class SnapshotPolicy;

// Whether this entry of the log is a put, or a Txn with a put in any branch.
bool EntryHasPuts(std::string_view entry);

class DiskGuard {
 public:
  // All pointers are borrowed, and outlive the guard.
  struct Parts {
    const base::Clock* clock = nullptr;
    base::Metrics* metrics = nullptr;
    ReplicatedState* state = nullptr;
    const ApplyLoop* apply = nullptr;
    consensus::RaftLoop* raft = nullptr;
    SnapshotPolicy* snapshots = nullptr;
    const ClusterFacts* cluster = nullptr;
    // As last measured. Null: there is always space.
    std::function<uint64_t()> wal_free_bytes;
    std::function<uint64_t()> database_free_bytes;
    std::function<bool()> wal_shares_blocks;  // null: it never does
    std::function<void()> purge_files;
    std::function<void()> take_due_snapshot;
    // Both run their task when they have succeeded or failed.
    std::function<void(base::Task)> transfer_leadership;
    std::function<void(base::Task)> raise_alarm;
    // Answers a proposal that never left the throttle.
    std::function<void(uint64_t id, absl::Status)> fail_unsent;
    // Ends this run of the member, after the call has returned.
    std::function<void(const absl::Status&)> restart;
  };
  struct Options {
    uint64_t member_id = 0;
    absl::Duration overview_interval;
  };
  DiskGuard(Parts parts, const Options& options);

  void OnTick();
  // It cannot store the next put, and is full in a moment unless it can free space.
  bool awaits_space() const { return status_.state == DiskState::kAwaitsSpace; }
  // It cannot store the next put, and refuses puts.
  bool is_full() const { return status_.state == DiskState::kFull; }
  // It has only its allowance, or not even that.
  bool is_out_of_space() const { return status_.state >= DiskState::kOutOfSpace; }
  // The memtables are full, so that it cannot apply even a delete.
  bool stops_apply() const { return space_.apply_awaits_space; }
  // Whether this member is full, and the cluster cannot commit without it: the voters with space
  // are no quorum, or it leads and has failed to transfer the leadership.
  bool NeedsAlarm() const;
  // Gives `done` the error for a put that was never proposed: NOSPACE once the alarm is in force,
  // or one that clients retry on another member. Requires: is_full, or the alarm is in force.
  void Refuse(absl::AnyInvocable<void(absl::Status)> done);
  // How much garbage the database may have before stalled readers must let go of theirs.
  uint64_t pinned_bytes_max() const;
  // Whether the cluster goes on without that full member, which may not know of its own alarm.
  bool IsLeftBehind(uint64_t member_id) const;
  void Report(base::Conditions* out) const;

 private:
  void MeasureSpace();
  DiskFacts Facts() const;
  std::string DescribeDisk() const;
  void MoveTo(const DiskStatus& next);
  void SteerSnapshots(SnapshotNeed need);
  void TransferLeadership();
  void RefuseWaitingPuts();
  void NoteSlowdown();

  const Parts parts_;
  const Options options_;
  SpaceFacts space_;                        // as of the last tick
  uint64_t measured_free_bytes_ = 0;        // for the database; a waiting flush lowers `space_`
  uint64_t least_data_bytes_ = UINT64_MAX;  // since the disk last had plenty of space
  DiskStatus status_;
  bool has_warned_ = false;          // in the log, since the disk last had space
  uint64_t lent_bytes_ = 0;          // of the overdraft, to the throttle at the last tick
  uint64_t required_snapshot_ = 0;   // a raft index
  absl::Duration next_transfer_at_;  // infinite while one is under way
  uint64_t tried_term_ = 0;  // the last one whose leadership it has tried to transfer in this state
  uint64_t slowed_to_ = 0;   // bytes a second; 0: no put has waited
  absl::Duration slowed_at_;
  base::Lifetime lifetime_;
};

}  // namespace etcdd::server
