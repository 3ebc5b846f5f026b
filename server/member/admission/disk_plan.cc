#include "server/member/admission/disk_plan.h"

#include <algorithm>

#include "server/base/check.h"
#include "server/health/facts.h"

namespace etcdd::server {
namespace {

// Free space that cannot take a put of this size is used up, also if none waits.
constexpr uint64_t kCapacityBytesMin = 256 << 10;
// These parts of a WAL file and of a memtable stay for deletes, compactions and the overdraft.
constexpr uint64_t kKeptPartOfWalFile = 16;
constexpr uint64_t kKeptPartOfMemtable = 4;
// A small put takes several times its size in the WAL and in the memtable.
constexpr uint64_t kStoredBytesPerPutByte = 4;
// If the data has grown by more, the member has filled the disk itself. Then a flush of further
// puts would take the space that is kept for a delete.
constexpr uint64_t kGrownBytesMax = 24 << 20;

uint64_t Beyond(uint64_t bytes, uint64_t kept) { return bytes - std::min(bytes, kept); }

uint64_t LeastFreeBytes(const SpaceFacts& space) {
  return std::min(space.wal_free_bytes, space.database_free_bytes);
}

// The bytes of puts that the free space can take between two snapshots.
uint64_t FreePutBytes(const SpaceFacts& space) {
  if (!FlushFits(space.database_free_bytes, space.memtables_bytes)) return 0;
  return std::min(base::DivideDisk(space.database_free_bytes, space.demands).put_bytes,
                  base::DivideDisk(space.wal_free_bytes).put_bytes);
}

bool IsFreeSpaceLow(const DiskFacts& facts) {
  const uint64_t capacity = FreePutBytes(facts.space);
  return Beyond(capacity, facts.log.bytes_after_snapshot) <
         std::max(facts.log.next_put_bytes, capacity / 3);
}

DiskState NextDiskState(const DiskStatus& status, const DiskFacts& facts) {
  using enum DiskState;
  const uint64_t next = facts.log.next_put_bytes;
  const uint64_t needed = std::max({kCapacityBytesMin, next, status.refused_bytes});
  // A member that has warned needs a margin, or the next put would bring the warning back.
  const bool has_warned = status.state == kOutOfSpace || status.state == kFull;
  if (FreePutBytes(facts.space) >= (has_warned ? 2 * needed : needed)) return kHasSpace;

  const uint64_t preallocated = PreallocatedPutBytes(facts.space);
  if (status.state == kFull) return preallocated >= 2 * needed ? kOutOfSpace : kFull;
  // Nobody waits for an exhausted disk while the others can take over.
  const bool is_exhausted = LeastFreeBytes(facts.space) < base::kDiskBytesToStart &&
                            facts.voters.is_known && facts.voters.others_are_quorum;
  const bool has_waited = facts.now - status.since >= kSpaceAwaited || is_exhausted;
  if (preallocated < std::max<uint64_t>(next, 1)) {
    return status.state == kAwaitsSpace && has_waited ? kFull : kAwaitsSpace;
  }
  const bool has_lasted = status.state == kOutOfSpace || (status.state == kShort && has_waited);
  return has_lasted ? kOutOfSpace : kShort;
}

bool UsesOverdraft(const DiskStatus& status, const DiskFacts& facts) {
  // Only the log can tell another member that its put is refused.
  if (facts.is_leader) return facts.has_alarm;
  // A member that is not needed follows too, since a delete may come soon. But first the overview
  // must show who else is full. Otherwise the cluster may commit new puts with this overdraft,
  // and leave none of it for the alarm.
  const bool knows_others = facts.now - status.since > kSpaceAwaited + facts.overview_interval;
  return DecideAlarm(status, facts) != AlarmNeed::kNone ||
         (knows_others && base::DivideDisk(LeastFreeBytes(facts.space)).follows_when_full);
}

}  // namespace

VoterFacts SummarizeVoters(const ClusterFacts& cluster, uint64_t own_id) {
  VoterFacts voters{.is_known = cluster.is_known(),
                    .shows_this_behind = cluster.Of(own_id).is_behind};
  int count = 0;
  int storing = 0;
  int own_vote = 0;
  for (const MemberFacts& each : cluster.members) {
    if (each.is_learner) continue;
    ++count;
    if (each.id == own_id) {
      own_vote = 1;
    } else if (each.is_reachable && !each.disk_is_full) {
      ++storing;
      voters.has_voter_with_space |=
          !each.disk_is_out_of_space && !each.cannot_serve && !each.is_behind;
    }
  }
  voters.others_are_quorum = 2 * storing > count;
  voters.are_quorum_with_this = 2 * (storing + own_vote) > count;
  return voters;
}

bool FlushFits(uint64_t database_free_bytes, uint64_t memtables_bytes) {
  return Beyond(database_free_bytes, memtables_bytes) >= base::kDiskBytesToStart;
}

bool FlushMayFit(uint64_t database_free_bytes, uint64_t memtables_bytes) {
  return FlushFits(database_free_bytes, memtables_bytes) ||
         base::DivideDisk(database_free_bytes).put_bytes >= kCapacityBytesMin;
}

uint64_t PreallocatedPutBytes(const SpaceFacts& space) {
  const uint64_t wal = Beyond(space.wal_left_bytes, space.wal_segment_bytes / kKeptPartOfWalFile);
  const uint64_t memtable =
      Beyond(space.active_memtable_bytes_max,
             space.active_memtable_bytes + space.active_memtable_bytes_max / kKeptPartOfMemtable);
  return std::min(std::min(wal, memtable) / kStoredBytesPerPutByte,
                  Beyond(kGrownBytesMax, space.demands.grown_bytes));
}

DiskStatus NextDiskStatus(const DiskStatus& status, const DiskFacts& facts) {
  using enum DiskState;
  DiskStatus next = status;
  if (facts.now - status.since > kRefusalRemembered) next.refused_bytes = 0;
  const DiskState state = NextDiskState(next, facts);
  if (state != status.state) {
    next = {state, facts.now};
    if (state == kFull) {
      next.refused_bytes = facts.log.next_put_bytes;
      next.overdraft_bytes = base::DivideDisk(LeastFreeBytes(facts.space)).overdraft_bytes;
    }
  }
  // A member refuses puts only after one has had to wait, and only a full one has an overdraft.
  ETCDD_CHECK(state != kFull || status.state >= kAwaitsSpace);
  ETCDD_CHECK(state == kFull || next.refused_bytes + next.overdraft_bytes == 0);
  // A member that says that it stores puts can store the next one.
  const uint64_t capacity =
      state == kHasSpace ? FreePutBytes(facts.space) : PreallocatedPutBytes(facts.space);
  ETCDD_CHECK(state >= kAwaitsSpace || capacity >= facts.log.next_put_bytes);
  return next;
}

uint64_t AllowedPutBytes(const DiskStatus& status, const DiskFacts& facts) {
  if (status.state == DiskState::kAwaitsSpace) return 0;
  if (status.state == DiskState::kFull) {
    return UsesOverdraft(status, facts) ? status.overdraft_bytes : 0;
  }
  // Earlier entries hold their part of the free space until a snapshot, and their part of the
  // memtable until they are applied.
  const RaftLogFacts& log = facts.log;
  const bool has_space = status.state == DiskState::kHasSpace;
  const uint64_t allowed = has_space
                               ? Beyond(FreePutBytes(facts.space), log.bytes_after_snapshot)
                               : Beyond(PreallocatedPutBytes(facts.space), log.bytes_after_applied);
  const bool will_grow =
      has_space ? log.snapshot_index < log.applied_index : log.applied_index < log.committed_index;
  // A leader waits until its log is committed. A follower's entries may need the next one for that.
  const bool awaits_commit = facts.is_leader && log.applied_index < log.last_index;
  const uint64_t granted =
      will_grow || awaits_commit ? allowed : std::max(allowed, log.next_put_bytes);
  // Only a full member gets more than its space can take.
  ETCDD_CHECK(granted <= (has_space ? FreePutBytes : PreallocatedPutBytes)(facts.space));
  return granted;
}

SnapshotNeed DecideSnapshot(DiskState state, const DiskFacts& facts) {
  const SpaceFacts& space = facts.space;
  const RaftLogFacts& log = facts.log;
  if (!FlushFits(space.database_free_bytes, space.memtables_bytes)) {
    // Only a flush empties the memtable, so without one the member would refuse puts for good. If
    // it fails, the member starts again, and that frees the WAL's preallocated space.
    const bool is_last_chance = state >= DiskState::kAwaitsSpace &&
                                log.applied_index > log.snapshot_index &&
                                FlushMayFit(space.database_free_bytes, space.memtables_bytes);
    return is_last_chance ? SnapshotNeed::kNow : SnapshotNeed::kPostpone;
  }
  if (log.applied_index <= log.snapshot_index) return SnapshotNeed::kAsUsual;
  const bool helps =
      state == DiskState::kHasSpace
          ? IsFreeSpaceLow(facts)
          : log.bytes_after_snapshot > std::max(kCapacityBytesMin, PreallocatedPutBytes(space)) &&
                std::min(log.bytes_after_snapshot, space.memtables_bytes) <
                    base::DivideDisk(space.database_free_bytes).copy_bytes;
  return helps ? SnapshotNeed::kNow : SnapshotNeed::kAsUsual;
}

bool ShouldTransferLeadership(DiskState state, const DiskFacts& facts) {
  if (!facts.is_leader) return false;
  if (state == DiskState::kFull) return QuorumStoresPuts(state, facts.voters);
  // This leader still works, and each attempt holds up the writes.
  return state == DiskState::kOutOfSpace && facts.voters.has_voter_with_space &&
         !facts.has_tried_transfer;
}

bool QuorumStoresPuts(DiskState state, const VoterFacts& voters) {
  if (!voters.is_known) return true;
  return state < DiskState::kAwaitsSpace ? voters.are_quorum_with_this : voters.others_are_quorum;
}

AlarmNeed DecideAlarm(const DiskStatus& status, const DiskFacts& facts) {
  if (status.state != DiskState::kFull || facts.is_learner) return AlarmNeed::kNone;
  const bool keeps_leadership = facts.is_leader && facts.has_tried_transfer;
  if (QuorumStoresPuts(status.state, facts.voters) && !keeps_leadership) return AlarmNeed::kNone;
  if (facts.is_leader) return AlarmNeed::kNow;
  const RaftLogFacts& log = facts.log;
  const bool reaches_alarm =
      !log.applies_backlog &&
      (log.next_put_bytes == 0 ||
       (log.waiting_bytes < status.overdraft_bytes && !facts.voters.shows_this_behind));
  return reaches_alarm ? AlarmNeed::kNow : AlarmNeed::kLater;
}

}  // namespace etcdd::server
