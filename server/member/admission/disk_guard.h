#pragma once

// Sets the limits of the throttle (consensus/throttle.h), so that puts never fill a disk.
//
// The backend names the rate. The disk budget limits the bytes that may enter the log after the
// last raft snapshot, since they may not be in the database's files yet. Near that limit the member
// takes a snapshot, which flushes the database and frees WAL files.
//
// The disk is full when the next put would not fit even then. While the voters with space are a
// quorum, as the overview shows them, the member sends its clients' puts elsewhere, gives up the
// leadership whenever it has it, and falls behind. Otherwise it raises NOSPACE.
//
// Confined to the loop.

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "absl/time/time.h"
#include "server/base/condition.h"
#include "server/base/disk/disk_budget.h"
#include "server/base/lifetime.h"

namespace etcdd::server {

class LocalMember;
struct Components;

// Whether this entry of the log is a put, or a Txn with a put in any branch.
bool EntryHasPuts(std::string_view entry);

class DiskGuard {
 public:
  // Both outlive this object.
  DiskGuard(LocalMember* member, Components* own);

  void OnTick();
  // It takes no puts, and is full in a moment unless it can free space.
  bool awaits_space() const { return !is_full() && short_since_ != absl::InfiniteDuration(); }
  bool is_full() const { return full_.has_value(); }
  // Whether this member is full, and the cluster cannot commit without it: the voters with space
  // are no quorum, or it leads and has failed to transfer the leadership.
  bool NeedsAlarm() const;
  // Gives `done` the error for a put that was never proposed: NOSPACE once the alarm is in force,
  // or one that clients retry on another member. Requires: is_full.
  void Refuse(absl::AnyInvocable<void(absl::Status)> done);
  // How much garbage the database may have before stalled readers must let go of theirs.
  uint64_t pinned_bytes_max() const { return database_.pinned_bytes; }
  // Whether the cluster goes on without that full member, which may not know of its own alarm.
  bool IsLeftBehind(uint64_t member_id) const;
  void Report(base::Conditions* out) const;

 private:
  struct Full {
    uint64_t refused_bytes = 0;    // of the put that did not fit
    uint64_t overdraft_bytes = 0;  // what is left of that grant
    bool uses_overdraft = false;
  };

  // Of the fuller disk.
  uint64_t FreeBytes() const;
  std::string DescribeDisk() const;
  bool OthersHaveQuorum() const;
  bool MayRaiseAlarm() const;
  void UpdateGrants();
  uint64_t UnflushedBytes() const;
  void RequireSnapshot();
  void UpdateFull(uint64_t capacity_bytes);
  // Both return the bytes of puts that may pass until the next tick.
  uint64_t MakeSpace(uint64_t capacity_bytes);
  uint64_t RefusePuts(Full& full);
  void HandOver();
  void NoteSlowdown();

  LocalMember& member_;
  Components& own_;
  base::DiskGrants database_;  // of the database's disk
  base::DiskGrants fuller_;    // of the fuller disk, without the database's demands
  std::optional<Full> full_;
  absl::Duration next_transfer_at_;  // infinite while one is under way
  uint64_t tried_term_ = 0;          // the last one whose leadership it has tried to transfer
  absl::Duration short_since_ = absl::InfiniteDuration();  // the next put has not fitted since
  uint64_t required_snapshot_ = 0;                         // a raft index
  uint64_t slowed_to_ = 0;                                 // bytes a second; 0: no put has waited
  absl::Duration slowed_at_;
  uint64_t least_data_bytes_ = UINT64_MAX;  // since the disk last had plenty of space
  base::Lifetime lifetime_;
};

}  // namespace etcdd::server
