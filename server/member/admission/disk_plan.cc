#include "server/member/admission/disk_plan.h"

#include <algorithm>

#include "server/base/check.h"
#include "server/health/facts.h"

namespace etcdd::server {
namespace {

// Free space that cannot take a put of this size is used up, also if none waits.
constexpr uint64_t kCapacityBytesMin = 256 << 10;
// The first memtable may be full when the disk fills. The third stays for the overdraft, for
// compactions and for deletes.
constexpr uint64_t kMemtablesForPuts = 2;
// The allowance leaves a quarter of the preallocated WAL, within these parts of a WAL file.
constexpr uint64_t kKeptPartOfWalFileMin = 16;
constexpr uint64_t kKeptPartOfWalFileMax = 4;
// Each member's writes in flight, with one more put. All together must fit into each overdraft: at
// least 12 MB where the WAL was preallocated in full, and 17 MiB where the member fills its disk.
constexpr uint64_t kInFlightBytesOutOfSpace = 512 << 10;
constexpr uint64_t kInFlightBytesAlmostFull = 4 << 20;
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
  if (!base::FlushFits(space.database_free_bytes, space.memtables_bytes)) return 0;
  return std::min(base::DivideDisk(space.database_free_bytes, space.demands).put_bytes,
                  base::DivideDisk(space.wal_free_bytes).put_bytes);
}

bool HasPlenty(const SpaceFacts& space) {
  return base::DivideDisk(space.database_free_bytes, space.demands).has_plenty &&
         base::FlushFits(space.database_free_bytes, space.memtables_bytes);
}

uint64_t WalBytesToKeep(const SpaceFacts& space) {
  return std::clamp(space.wal_left_bytes / 4, space.wal_segment_bytes / kKeptPartOfWalFileMin,
                    space.wal_segment_bytes / kKeptPartOfWalFileMax);
}

uint64_t NeededPutBytes(const DiskStatus& status, uint64_t next_put_bytes) {
  return std::max({kCapacityBytesMin, next_put_bytes, status.refused_bytes});
}

// The least free space whose share takes so many bytes of puts.
uint64_t FreeBytesFor(uint64_t put_bytes, const base::DiskDemands& demands) {
  uint64_t too_few = 0;
  for (uint64_t step = uint64_t{1} << 50; step > 0; step /= 2) {
    if (base::DivideDisk(too_few + step, demands).put_bytes < put_bytes) too_few += step;
  }
  return too_few + 1;
}

bool IsFreeSpaceLow(const DiskFacts& facts) {
  const uint64_t capacity = FreePutBytes(facts.space);
  return Beyond(capacity, facts.log.bytes_after_snapshot) <
         std::max(facts.log.next_put_bytes, capacity / 3);
}

DiskState NextDiskState(const DiskStatus& status, const DiskFacts& facts) {
  using enum DiskState;
  const uint64_t next = facts.log.next_put_bytes;
  const uint64_t needed = NeededPutBytes(status, next);
  // A member that has warned needs a margin, or the next put would bring the warning back.
  const bool has_warned = status.state == kOutOfSpace || status.state == kFull;
  if (FreePutBytes(facts.space) >= (has_warned ? 2 * needed : needed)) return kHasSpace;

  const uint64_t allowance = AllowanceBytes(status, facts.space);
  if (status.state == kFull) return allowance >= 2 * needed ? kOutOfSpace : kFull;
  // Nobody waits for an exhausted disk while the others can take over.
  const bool is_exhausted = LeastFreeBytes(facts.space) < base::kDiskBytesToStart &&
                            facts.voters.is_known && facts.voters.others_are_quorum;
  const bool has_waited = facts.now - status.since >= kSpaceAwaited || is_exhausted;
  if (allowance < std::max<uint64_t>(next, 1)) {
    return status.state == kAwaitsSpace && has_waited ? kFull : kAwaitsSpace;
  }
  const bool has_lasted = status.state == kOutOfSpace || (status.state == kShort && has_waited);
  return has_lasted ? kOutOfSpace : kShort;
}

// Whether the overview shows who else was full when this member's state began.
bool KnowsOthers(const DiskStatus& status, const DiskFacts& facts) {
  return facts.now - status.since > kSpaceAwaited + facts.overview_interval;
}

uint64_t UsableOverdraftBytes(const DiskStatus& status, const DiskFacts& facts) {
  const uint64_t spare = Beyond(status.overdraft_bytes, status.overdraft_kept_bytes);
  // Only the log can tell another member that its put is refused.
  if (facts.is_leader) return facts.has_alarm ? spare : 0;
  if (DecideAlarm(status, facts) != AlarmNeed::kNone) return status.overdraft_bytes;
  // A member that is not needed follows too, since a delete may come soon. But first the overview
  // must show who else is full. Otherwise the cluster may commit new puts with this overdraft.
  const bool has_space_to_follow = base::DivideDisk(LeastFreeBytes(facts.space)).follows_when_full;
  return has_space_to_follow && KnowsOthers(status, facts) ? spare : 0;
}

}  // namespace

VoterFacts SummarizeVoters(const ClusterFacts& cluster, uint64_t own_id) {
  VoterFacts voters{.is_known = cluster.is_known(),
                    .shows_this_behind = cluster.Of(own_id).is_behind};
  int count = 0;
  int storing = 0;
  int own_vote = 0;
  int reachable = 0;
  int out_of_space = 0;
  int almost_full = 0;
  for (const MemberFacts& each : cluster.members) {
    if (each.is_learner) continue;
    ++count;
    const bool is_out_of_space = each.disk_is_out_of_space || each.disk_is_full;
    reachable += each.is_reachable ? 1 : 0;
    out_of_space += is_out_of_space ? 1 : 0;
    almost_full += each.IsShortOfSpace() ? 1 : 0;
    voters.other_takes_deletes |= each.id != own_id && each.takes_deletes;
    if (each.id == own_id) {
      own_vote = 1;
    } else if (each.is_reachable && !each.disk_is_full && !each.MayNotCatchUp()) {
      ++storing;
      voters.has_voter_with_space |=
          !each.disk_is_out_of_space && !each.cannot_serve && !each.is_behind;
    }
  }
  voters.others_are_quorum = 2 * storing > count;
  voters.are_quorum_with_this = 2 * (storing + own_vote) > count;
  const auto are_needed = [&](int some) { return some > 0 && 2 * (reachable - some) <= count; };
  voters.needs_almost_full_disk = count > 1 && are_needed(almost_full);
  voters.needs_disk_out_of_space = are_needed(out_of_space);
  return voters;
}

uint64_t AllowanceBytes(const DiskStatus& status, const SpaceFacts& space) {
  // Either disk may have space, if the WAL has one of its own.
  const uint64_t wal = base::DivideDisk(space.wal_free_bytes).has_plenty
                           ? UINT64_MAX
                           : Beyond(space.wal_left_bytes, status.wal_kept_bytes);
  if (HasPlenty(space)) return wal;
  return std::min({wal, Beyond(kMemtablesForPuts * space.memtable_bytes_max, space.memtables_bytes),
                   Beyond(kGrownBytesMax, space.demands.grown_bytes)});
}

DiskStatus NextDiskStatus(const DiskStatus& status, const DiskFacts& facts) {
  using enum DiskState;
  DiskStatus next = status;
  if (facts.now - status.since > kRefusalRemembered) next.refused_bytes = 0;
  if (status.state == kHasSpace) next.wal_kept_bytes = WalBytesToKeep(facts.space);
  const DiskState state = NextDiskState(next, facts);
  if (state != status.state) {
    next = {.state = state, .since = facts.now, .wal_kept_bytes = next.wal_kept_bytes};
    if (state == kFull) {
      next.refused_bytes = facts.log.next_put_bytes;
      const uint64_t of_free = base::DivideDisk(LeastFreeBytes(facts.space)).overdraft_bytes;
      // The last quarter of the WAL stays for the alarm and the deletes.
      next.overdraft_bytes = std::max(of_free, facts.space.wal_left_bytes / 4 * 3);
      next.overdraft_kept_bytes = next.overdraft_bytes - of_free;
    }
  }
  // A member refuses puts only after one has had to wait, and only a full one has an overdraft.
  ETCDD_CHECK(state != kFull || status.state >= kAwaitsSpace);
  ETCDD_CHECK(state == kFull || next.refused_bytes + next.overdraft_bytes == 0);
  // A member that says that it stores puts can store the next one.
  const uint64_t capacity =
      state == kHasSpace ? FreePutBytes(facts.space) : AllowanceBytes(next, facts.space);
  ETCDD_CHECK(state >= kAwaitsSpace || capacity >= facts.log.next_put_bytes);
  return next;
}

uint64_t AllowedPutBytes(const DiskStatus& status, const DiskFacts& facts) {
  if (status.state == DiskState::kAwaitsSpace) return 0;
  if (status.state == DiskState::kFull) return UsableOverdraftBytes(status, facts);
  // Earlier entries hold their part of the free space until a snapshot, and their part of the
  // allowance until they are applied.
  const RaftLogFacts& log = facts.log;
  const bool has_space = status.state == DiskState::kHasSpace;
  const uint64_t of_free = has_space ? FreePutBytes(facts.space) : 0;
  // A little free space must not take fewer puts than none.
  const uint64_t allowance =
      has_space && HasPlenty(facts.space) ? 0 : AllowanceBytes(status, facts.space);
  const uint64_t allowed =
      std::max(Beyond(of_free, log.bytes_after_snapshot),
               Beyond(allowance / kStoredBytesPerPutByte, log.bytes_after_applied));
  const bool will_grow = has_space && allowance < log.next_put_bytes
                             ? log.snapshot_index < log.applied_index
                             : log.applied_index < log.committed_index;
  // A leader waits until its log is committed. A follower's entries may need the next one for that.
  const bool awaits_commit = facts.is_leader && log.applied_index < log.last_index;
  // The status may be that of an earlier, shorter put, which has been refused since.
  const bool fits = log.next_put_bytes <= std::max(of_free, allowance);
  return will_grow || awaits_commit || !fits ? allowed : std::max(allowed, log.next_put_bytes);
}

uint64_t InFlightBytesMax(DiskState state, const VoterFacts& voters) {
  // The others' disks may have filled with this one, which the overview shows only seconds later.
  if (state != DiskState::kHasSpace || voters.needs_disk_out_of_space) {
    return kInFlightBytesOutOfSpace;
  }
  return voters.needs_almost_full_disk ? kInFlightBytesAlmostFull : UINT64_MAX;
}

bool RefusesWaitingPuts(DiskState state, const DiskFacts& facts) {
  // Apply would refuse them too, but their entries would use up the overdrafts.
  return state == DiskState::kFull ||
         (facts.has_alarm && InFlightBytesMax(state, facts.voters) != UINT64_MAX);
}

bool ShouldRestart(const DiskStatus& status, const DiskFacts& facts) {
  const SpaceFacts& space = facts.space;
  const bool nobody_serves = status.state == DiskState::kFull && space.apply_awaits_space &&
                             KnowsOthers(status, facts) && !facts.voters.other_takes_deletes;
  // A start on a disk with so little space preallocates far less, so it is not repeated.
  return nobody_serves && facts.is_leader &&
         !base::DivideDisk(space.wal_free_bytes).keeps_old_wal &&
         space.wal_left_bytes > space.wal_segment_bytes / 2;
}

LackingBytes FindLackingBytes(const DiskStatus& status, const DiskFacts& facts) {
  const SpaceFacts& space = facts.space;
  // Twice the margin that ends the state, since the next WAL file takes its share.
  const uint64_t put_bytes = 4 * NeededPutBytes(status, facts.log.next_put_bytes);
  // The figure must still hold when the allowance is used up.
  base::DiskDemands demands = space.demands;
  demands.grown_bytes = std::max(demands.grown_bytes, kGrownBytesMax);
  const uint64_t for_database = space.memtables_bytes + FreeBytesFor(put_bytes, demands);
  return {.database = Beyond(for_database, space.database_free_bytes),
          .wal = Beyond(FreeBytesFor(put_bytes, {}), space.wal_free_bytes)};
}

SnapshotNeed DecideSnapshot(const DiskStatus& status, const DiskFacts& facts) {
  const SpaceFacts& space = facts.space;
  const RaftLogFacts& log = facts.log;
  if (!base::FlushFits(space.database_free_bytes, space.memtables_bytes)) {
    return SnapshotNeed::kPostpone;
  }
  if (log.applied_index <= log.snapshot_index) return SnapshotNeed::kAsUsual;
  const uint64_t allowed = AllowanceBytes(status, space) / kStoredBytesPerPutByte;
  const bool helps = status.state == DiskState::kHasSpace
                         ? IsFreeSpaceLow(facts)
                         : log.bytes_after_snapshot > std::max(kCapacityBytesMin, allowed) &&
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
      (!log.applies_backlog || facts.space.apply_awaits_space) &&
      (log.next_put_bytes == 0 ||
       (log.waiting_bytes < status.overdraft_bytes && !facts.voters.shows_this_behind));
  return reaches_alarm ? AlarmNeed::kNow : AlarmNeed::kLater;
}

}  // namespace etcdd::server
