#pragma once

// Sets the limits of the throttle (consensus/throttle.h), so that puts never fill a disk.
//
// The backend names the rate. The free space limits the bytes that may enter the log after the last
// raft snapshot, since they may not be in the database's files yet. Near that limit the member
// takes a snapshot, which flushes the database and frees WAL files.
//
// The disk is full when the next put would not fit even then. The member refuses its clients' puts,
// gives up the leadership and falls behind. It raises NOSPACE only if the voters with space are no
// quorum, as the overview shows them.
//
// Confined to the loop.

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "absl/time/time.h"
#include "server/base/condition.h"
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
  bool is_full() const { return full_.has_value(); }
  // Whether this member is full, and the cluster cannot commit without it.
  bool NeedsAlarm() const;
  // Whether the cluster goes on without that full member, which may not know of its own alarm.
  bool IsLeftBehind(uint64_t member_id) const;
  void Report(base::Conditions* out) const;

 private:
  struct Full {
    enum class Transfer : uint8_t { kNotTried, kRunning, kTried };

    uint64_t refused_bytes = 0;  // of the put that did not fit
    // What may still pass for the cluster's sake: the alarm and deletes come after puts in the log.
    uint64_t overdraft_bytes = 0;
    bool uses_overdraft = false;
    bool others_had_quorum = false;
    Transfer transfer = Transfer::kNotTried;
  };

  // Of the fuller disk.
  uint64_t FreeBytes() const;
  std::string DescribeDisk() const;
  bool OthersHaveQuorum() const;
  // What stays free on the database's disk, so that a delete and a compaction can free space.
  uint64_t UpdateRecoveryBytes();
  uint64_t UnflushedBytes() const;
  void RequireSnapshot();
  void UpdateFull(uint64_t capacity_bytes);
  // Both return the bytes of puts that may pass until the next tick.
  uint64_t MakeSpace(uint64_t capacity_bytes);
  uint64_t RefusePuts(Full& full);
  void NoteSlowdown();

  LocalMember& member_;
  Components& own_;
  std::optional<Full> full_;
  absl::Duration short_since_ = absl::InfiniteDuration();  // the next put has not fitted since
  uint64_t required_snapshot_ = 0;                         // a raft index
  uint64_t slowed_to_ = 0;                                 // bytes a second; 0: no put has waited
  absl::Duration slowed_at_;
  uint64_t least_data_bytes_ = UINT64_MAX;  // since the disk last had plenty of space
  base::Lifetime lifetime_;
};

}  // namespace etcdd::server
