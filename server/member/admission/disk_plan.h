#pragma once

// Decides what a member does about its disk space: how many puts it stores, and when it takes a
// raft snapshot, transfers the leadership, or raises NOSPACE. disk_guard.h carries that out.
//
// Puts have two sources of space. The first is their share of the free space (disk_budget.h). It
// limits the bytes that enter the log after the last raft snapshot, since they may not be in the
// database's files yet. The second is the allowance: the rest of the WAL's preallocated files, and
// a second memtable. No other program can take that, but it is renewed only with free space.
//
// The alarm and the deletes come after the leader's uncommitted puts in the log. So a full member
// keeps an overdraft for those puts, and all members have fewer in flight when disks are short.
//
// Plain values and pure functions.

#include <cstdint>

#include "absl/time/time.h"
#include "server/base/disk/disk_budget.h"

namespace etcdd::server {

struct ClusterFacts;

// A purge, a snapshot or the cleanup may be about to free space, so a member waits so long.
inline constexpr absl::Duration kSpaceAwaited = absl::Seconds(2);
// A refused request must fit, too, unless its client has not sent it again for so long.
inline constexpr absl::Duration kRefusalRemembered = absl::Minutes(1);

// From best to worst. A member stores puts in the first three.
enum class DiskState : uint8_t {
  kHasSpace,     // the next put fits into the free space
  kShort,        // it fits only into the allowance
  kOutOfSpace,   // that has lasted, so the member warns and gives up the leadership
  kAwaitsSpace,  // it fits into neither, and waits
  kFull,         // that has lasted, so the member refuses puts
};

struct DiskStatus {
  DiskState state = DiskState::kHasSpace;
  absl::Duration since = absl::ZeroDuration();  // in this state
  // Of the preallocated WAL, for the overdraft. It follows the facts while the state is kHasSpace.
  uint64_t wal_kept_bytes = 0;
  // These three are 0 unless the state is kFull.
  uint64_t refused_bytes = 0;         // of the put that did not fit
  uint64_t overdraft_bytes = 0;       // what is left of that grant
  uint64_t overdraft_kept_bytes = 0;  // its last part is only for a follower that is needed
};

struct SpaceFacts {
  uint64_t wal_free_bytes = UINT64_MAX;
  uint64_t database_free_bytes = UINT64_MAX;
  base::DiskDemands demands = {};  // of the database
  // As in wal::Preallocation.
  uint64_t wal_left_bytes = 0;
  uint64_t wal_segment_bytes = 0;
  // As in mvcc::MemtableUsage.
  uint64_t memtables_bytes = 0;
  uint64_t memtable_bytes_max = 0;
  bool apply_awaits_space = false;  // all memtables are full, and their flush does not fit
};

struct RaftLogFacts {
  // snapshot_index <= applied_index
  uint64_t snapshot_index = 0;
  uint64_t applied_index = 0;
  uint64_t committed_index = 0;
  uint64_t last_index = 0;
  uint64_t bytes_after_snapshot = 0;
  uint64_t bytes_after_applied = 0;
  uint64_t next_put_bytes = 0;  // of the first proposal or append that waits; 0: none does
  uint64_t waiting_bytes = 0;   // of all that wait
  bool applies_backlog = false;
};

// What the last overview has shown. "Storing" voters are reachable, and not full. Nor are they
// behind on a disk that is almost full: they may need a snapshot that does not fit.
struct VoterFacts {
  bool is_known = false;
  bool others_are_quorum = false;     // the storing voters, without this member
  bool are_quorum_with_this = false;  // the same, with it
  bool has_voter_with_space = false;  // another one that could lead, and is not out of space
  bool other_takes_deletes = false;
  bool shows_this_behind = false;
  // Whether the reachable voters are no quorum without those whose disks are in that condition.
  bool needs_almost_full_disk = false;
  bool needs_disk_out_of_space = false;
};

struct DiskFacts {
  absl::Duration now = absl::ZeroDuration();
  absl::Duration overview_interval = absl::ZeroDuration();
  SpaceFacts space = {};
  RaftLogFacts log = {};
  VoterFacts voters = {};
  bool is_leader = false;
  bool is_learner = false;
  bool has_tried_transfer = false;  // of the leadership, in this term and this state
  bool has_alarm = false;           // NOSPACE
};

VoterFacts SummarizeVoters(const ClusterFacts& cluster, uint64_t own_id);

// --- Space ---

// What is left of the allowance.
uint64_t AllowanceBytes(const DiskStatus& status, const SpaceFacts& space);

DiskStatus NextDiskStatus(const DiskStatus& status, const DiskFacts& facts);

// The other decisions take the result of NextDiskStatus.

// The bytes of puts that may enter the log until the next decision. A full member takes them from
// its overdraft.
uint64_t AllowedPutBytes(const DiskStatus& status, const DiskFacts& facts);

// The limit for this member's own writes in flight; UINT64_MAX: none.
uint64_t InFlightBytesMax(DiskState state, const VoterFacts& voters);
// Whether this member's puts that have not reached raft yet get an error.
bool RefusesWaitingPuts(DiskState state, const DiskFacts& facts);
// Whether the cluster can take a delete only after this member's restart, which frees the
// preallocated WAL for the flush. Other programs may take that space, so it is the last resort.
bool ShouldRestart(const DiskStatus& status, const DiskFacts& facts);

// What an operator must free on each disk, so that the member takes puts and goes on doing so.
struct LackingBytes {
  uint64_t database = 0;
  uint64_t wal = 0;
};
LackingBytes FindLackingBytes(const DiskStatus& status, const DiskFacts& facts);

// --- Raft snapshots ---

enum class SnapshotNeed : uint8_t {
  kPostpone,  // its flush does not fit
  kAsUsual,
  kNow,  // it lets more puts in, or frees a WAL file
};
SnapshotNeed DecideSnapshot(const DiskStatus& status, const DiskFacts& facts);

// --- Leadership ---

bool ShouldTransferLeadership(DiskState state, const DiskFacts& facts);

// --- The alarm ---

// Whether the voters that store puts are a quorum. True while nothing is known of the others.
bool QuorumStoresPuts(DiskState state, const VoterFacts& voters);

enum class AlarmNeed : uint8_t {
  kNone,   // this member stores puts, or the cluster commits without it
  kLater,  // the cluster needs it, but it could not store the entries before the alarm
  kNow,
};
AlarmNeed DecideAlarm(const DiskStatus& status, const DiskFacts& facts);

}  // namespace etcdd::server
