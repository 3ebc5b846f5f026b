#include "server/member/admission/disk_plan.h"

#include <cstdint>
#include <functional>
#include <memory>
#include <vector>

#include "gtest/gtest.h"
#include "server/base/random.h"
#include "server/health/facts.h"

namespace etcdd::server {
namespace {

using enum DiskState;

constexpr uint64_t kMiB = 1 << 20;

// How the facts of a row differ from Usual().
using Change = std::function<void(DiskFacts&)>;
using Changes = std::vector<Change>;

// A follower of three with plenty of space, which has been in its state for a second.
DiskFacts Usual(const Changes& changes) {
  DiskFacts facts{.now = absl::Seconds(1),
                  .overview_interval = absl::Seconds(2),
                  .space = {.wal_left_bytes = 100 * kMiB,
                            .wal_segment_bytes = 64 * kMiB,
                            .memtables_bytes = 4 * kMiB,
                            .memtable_bytes_max = 32 * kMiB},
                  .log = {.snapshot_index = 10,
                          .applied_index = 20,
                          .committed_index = 20,
                          .last_index = 20,
                          .bytes_after_snapshot = 4 * kMiB},
                  .voters = {.is_known = true,
                             .others_are_quorum = true,
                             .are_quorum_with_this = true,
                             .has_voter_with_space = true}};
  for (const Change& change : changes) change(facts);
  return facts;
}

Change Free(uint64_t bytes) {
  return [=](DiskFacts& f) { f.space.wal_free_bytes = f.space.database_free_bytes = bytes; };
}
Change WalLeft(uint64_t bytes) {
  return [=](DiskFacts& f) { f.space.wal_left_bytes = bytes; };
}
Change Memtable(uint64_t bytes) {
  return [=](DiskFacts& f) { f.space.memtables_bytes = bytes; };
}
Change Grown(uint64_t bytes) {
  return [=](DiskFacts& f) { f.space.demands.grown_bytes = bytes; };
}
Change NextPut(uint64_t bytes) {
  return [=](DiskFacts& f) { f.log.next_put_bytes = f.log.waiting_bytes = bytes; };
}
Change AfterSnapshot(uint64_t bytes) {
  return [=](DiskFacts& f) { f.log.bytes_after_snapshot = bytes; };
}
Change Uncommitted(uint64_t bytes) {
  return [=](DiskFacts& f) {
    f.log.last_index = 21;
    f.log.bytes_after_applied = bytes;
  };
}
Change After(int seconds) {
  return [=](DiskFacts& f) { f.now = absl::Seconds(seconds); };
}
void OnlyWalDiskIsFull(DiskFacts& f) { f.space.wal_free_bytes = 0; }
void OnlyDataDiskIsFull(DiskFacts& f) { f.space.database_free_bytes = 0; }
void ApplyAwaitsSpace(DiskFacts& f) { f.space.apply_awaits_space = true; }
void AllInSnapshot(DiskFacts& f) { f.log.snapshot_index = f.log.applied_index; }
void AllCommitted(DiskFacts& f) { f.log.committed_index = f.log.last_index; }
void Leads(DiskFacts& f) { f.is_leader = true; }
void Learns(DiskFacts& f) { f.is_learner = true; }
void HasTried(DiskFacts& f) { f.has_tried_transfer = true; }
void HasAlarm(DiskFacts& f) { f.has_alarm = true; }
void IsNeeded(DiskFacts& f) { f.voters.others_are_quorum = false; }
void NobodyHasSpace(DiskFacts& f) { f.voters.has_voter_with_space = false; }
void KnowsNobody(DiskFacts& f) { f.voters = {}; }
void OtherTakesDeletes(DiskFacts& f) { f.voters.other_takes_deletes = true; }
void IsBehind(DiskFacts& f) { f.voters.shows_this_behind = true; }
void AppliesBacklog(DiskFacts& f) { f.log.applies_backlog = true; }

DiskStatus In(DiskState state) {
  return {.state = state,
          .wal_kept_bytes = 4 * kMiB,
          .overdraft_bytes = state == kFull ? 3 * kMiB : 0,
          .overdraft_kept_bytes = state == kFull ? kMiB : 0};
}

template <typename Result>
struct Row {
  const char* name;
  DiskState state;
  Changes changes;
  Result wanted;
};

template <typename Result, typename Decide>
void ExpectRows(Decide decide, const std::vector<Row<Result>>& rows) {
  for (const Row<Result>& row : rows) {
    EXPECT_EQ(decide(In(row.state), Usual(row.changes)), row.wanted) << row.name;
  }
}

TEST(DiskPlanTest, States) {
  ExpectRows<DiskState>(
      [](const DiskStatus& status, const DiskFacts& f) { return NextDiskStatus(status, f).state; },
      {{"plenty", kHasSpace, {}, kHasSpace},
       {"little, and the data does not grow", kHasSpace, {Free(20 * kMiB)}, kHasSpace},
       {"others fill the disk", kHasSpace, {Free(0)}, kShort},
       {"others fill the WAL's disk", kHasSpace, {OnlyWalDiskIsFull}, kShort},
       {"the flush does not fit", kHasSpace, {Free(20 * kMiB), Memtable(20 * kMiB)}, kShort},
       {"a purge may help", kShort, {Free(2 * kMiB)}, kShort},
       {"it has not helped", kShort, {Free(2 * kMiB), After(2)}, kOutOfSpace},
       {"it has helped", kShort, {Free(6 * kMiB - 1)}, kHasSpace},
       {"nobody waits for an exhausted disk", kShort, {Free(0)}, kOutOfSpace},
       {"unless the cluster needs it", kShort, {Free(0), IsNeeded}, kShort},
       {"it lasts", kOutOfSpace, {Free(0), After(9999), NextPut(kMiB)}, kOutOfSpace},
       {"space without a margin", kOutOfSpace, {Free(6 * kMiB - 1)}, kOutOfSpace},
       {"space returns", kOutOfSpace, {}, kHasSpace},
       {"the WAL is used up", kOutOfSpace, {Free(0), WalLeft(4 * kMiB)}, kAwaitsSpace},
       {"a memtable waits for its flush", kOutOfSpace, {Free(0), Memtable(40 * kMiB)}, kOutOfSpace},
       {"two are used up", kOutOfSpace, {Free(0), Memtable(64 * kMiB)}, kAwaitsSpace},
       {"the WAL has space of its own", kHasSpace, {OnlyDataDiskIsFull, WalLeft(0)}, kShort},
       {"the put is too large", kOutOfSpace, {Free(0), NextPut(25 * kMiB)}, kAwaitsSpace},
       {"nothing is preallocated", kHasSpace, {Free(0), WalLeft(0)}, kAwaitsSpace},
       {"its own data fills it", kHasSpace, {Free(52 * kMiB), Grown(24 * kMiB)}, kAwaitsSpace},
       {"it waits", kAwaitsSpace, {Free(2 * kMiB), WalLeft(0)}, kAwaitsSpace},
       {"it has waited", kAwaitsSpace, {Free(2 * kMiB), WalLeft(0), After(2)}, kFull},
       {"it need not wait", kAwaitsSpace, {Free(0), WalLeft(0)}, kFull},
       {"it knows nobody", kAwaitsSpace, {Free(0), WalLeft(0), KnowsNobody}, kAwaitsSpace},
       {"a flush has emptied the memtable", kAwaitsSpace, {OnlyWalDiskIsFull}, kShort},
       {"preallocated, without a margin", kFull, {Free(0), WalLeft(4 * kMiB + 9)}, kFull},
       {"preallocated again", kFull, {Free(0)}, kOutOfSpace},
       {"free again", kFull, {WalLeft(0)}, kHasSpace}});
}

TEST(DiskPlanTest, ARefusedPutMustFitForAMinute) {
  const DiskStatus full = NextDiskStatus(
      In(kAwaitsSpace), Usual({Free(12 * kMiB), WalLeft(0), NextPut(3 * kMiB), After(2)}));
  ASSERT_EQ(full.state, kFull);
  EXPECT_EQ(full.overdraft_bytes, 4 * kMiB);
  EXPECT_EQ(NextDiskStatus(full, Usual({Free(12 * kMiB), WalLeft(0), After(62)})).state, kFull);
  EXPECT_EQ(NextDiskStatus(full, Usual({Free(12 * kMiB), WalLeft(0), After(63)})).state, kHasSpace);
}

TEST(DiskPlanTest, AllowedPuts) {
  const Change little = Free(20 * kMiB);
  ExpectRows<uint64_t>(
      AllowedPutBytes,
      {{"a quarter beyond the reserve", kHasSpace, {Free(48 * kMiB)}, 7 * kMiB},
       {"a snapshot comes first", kHasSpace, {little, NextPut(9), WalLeft(0)}, 0},
       {"the next put has changed", kShort, {Free(0), WalLeft(0), NextPut(kMiB)}, 0},
       {"the allowance is more", kHasSpace, {little, NextPut(9)}, 6 * kMiB},
       {"no snapshot can help", kHasSpace, {little, NextPut(9), AllInSnapshot, WalLeft(0)}, 9},
       {"a leader commits first",
        kHasSpace,
        {little, NextPut(9), AllInSnapshot, WalLeft(0), Uncommitted(1), Leads},
        0},
       {"a quarter of the memtables' rest", kOutOfSpace, {Free(0), Memtable(44 * kMiB)}, 5 * kMiB},
       {"a quarter of the WAL's rest", kShort, {Free(0), WalLeft(8 * kMiB)}, kMiB},
       {"what the data may still grow", kOutOfSpace, {Free(0), Grown(20 * kMiB)}, kMiB},
       {"entries on their way count", kOutOfSpace, {Free(0), Uncommitted(kMiB)}, 5 * kMiB},
       {"they need the next", kOutOfSpace, {Free(0), Uncommitted(9 * kMiB), NextPut(9)}, 9},
       {"they are applied first",
        kOutOfSpace,
        {Free(0), Uncommitted(9 * kMiB), AllCommitted, NextPut(9)},
        0},
       {"waiting", kAwaitsSpace, {Free(0), NextPut(9)}, 0},
       {"full", kFull, {Free(0), After(9)}, 0},
       {"full and needed", kFull, {Free(0), IsNeeded}, 3 * kMiB},
       {"full, before it knows the others", kFull, {Free(30 * kMiB), After(4)}, 0},
       {"full, and a delete may come", kFull, {Free(30 * kMiB), After(5)}, 2 * kMiB},
       {"a full leader", kFull, {Free(0), Leads, IsNeeded}, 0},
       {"a full leader under the alarm", kFull, {Free(0), Leads, HasAlarm}, 2 * kMiB}});
}

TEST(DiskPlanTest, Snapshots) {
  using enum SnapshotNeed;
  ExpectRows<SnapshotNeed>(
      DecideSnapshot,
      {{"plenty", kHasSpace, {}, kAsUsual},
       {"near the limit", kHasSpace, {Free(24 * kMiB)}, kNow},
       {"nothing new", kHasSpace, {Free(24 * kMiB), AllInSnapshot}, kAsUsual},
       {"no space for the flush", kOutOfSpace, {Free(0)}, kPostpone},
       {"no space for a start after it", kFull, {Free(5 * kMiB - 1)}, kPostpone},
       {"puts still fit", kOutOfSpace, {Free(16 * kMiB), Memtable(20 * kMiB)}, kPostpone},
       {"it might compress", kAwaitsSpace, {Free(16 * kMiB), Memtable(24 * kMiB)}, kPostpone},
       {"much is preallocated", kOutOfSpace, {OnlyWalDiskIsFull}, kAsUsual},
       {"it may free a WAL file", kFull, {Free(20 * kMiB), WalLeft(0)}, kNow},
       {"it would take the reserve", kFull, {Free(8 * kMiB), WalLeft(0)}, kAsUsual},
       {"too little to free", kFull, {Free(20 * kMiB), WalLeft(0), AfterSnapshot(9)}, kAsUsual}});
}

TEST(DiskPlanTest, Leadership) {
  ExpectRows<bool>(
      [](const DiskStatus& status, const DiskFacts& f) {
        return ShouldTransferLeadership(status.state, f);
      },
      {{"with space", kHasSpace, {Leads}, false},
       {"a purge may help", kShort, {Leads}, false},
       {"out of space", kOutOfSpace, {Leads}, true},
       {"a follower", kOutOfSpace, {}, false},
       {"the others are no better", kOutOfSpace, {Leads, NobodyHasSpace}, false},
       {"one attempt in a term", kOutOfSpace, {Leads, HasTried}, false},
       {"full, and the others store puts", kFull, {Leads, NobodyHasSpace, HasTried}, true},
       {"full and needed", kFull, {Leads, IsNeeded}, false}});
}

TEST(DiskPlanTest, Alarm) {
  using enum AlarmNeed;
  ExpectRows<AlarmNeed>(DecideAlarm,
                        {{"it stores puts", kOutOfSpace, {IsNeeded}, kNone},
                         {"it waits", kAwaitsSpace, {IsNeeded}, kNone},
                         {"the others go on", kFull, {}, kNone},
                         {"it knows nobody", kFull, {KnowsNobody}, kNone},
                         {"a learner", kFull, {IsNeeded, Learns}, kNone},
                         {"it is needed", kFull, {IsNeeded}, kNow},
                         {"a leader tries a transfer first", kFull, {Leads}, kNone},
                         {"the transfer has failed", kFull, {Leads, HasTried}, kNow},
                         {"the overdraft reaches it", kFull, {IsNeeded, NextPut(kMiB)}, kNow},
                         {"it is too small", kFull, {IsNeeded, NextPut(3 * kMiB)}, kLater},
                         {"more may wait", kFull, {IsNeeded, NextPut(9), IsBehind}, kLater},
                         {"it catches up", kFull, {IsNeeded, AppliesBacklog}, kLater},
                         {"it cannot", kFull, {IsNeeded, AppliesBacklog, ApplyAwaitsSpace}, kNow}});
}

TEST(DiskPlanTest, AVoterThatIsOutOfSpaceCountsForTheQuorumButCannotTakeOver) {
  ClusterFacts cluster{std::vector<MemberFacts>(4)};
  for (uint64_t i = 0; i < 4; ++i) {
    cluster.members[i].id = i + 1;
    cluster.members[i].is_reachable = true;
  }
  cluster.members[3].is_learner = true;
  cluster.members[1].disk_is_out_of_space = true;
  EXPECT_TRUE(SummarizeVoters(cluster, 1).others_are_quorum);
  EXPECT_TRUE(SummarizeVoters(cluster, 1).has_voter_with_space);
  cluster.members[1].is_behind = true;
  EXPECT_FALSE(SummarizeVoters(cluster, 1).others_are_quorum);
  cluster.members[1].is_behind = false;
  cluster.members[2].disk_is_full = true;
  const VoterFacts voters = SummarizeVoters(cluster, 1);
  EXPECT_FALSE(voters.has_voter_with_space);
  EXPECT_TRUE(QuorumStoresPuts(kOutOfSpace, voters));
  EXPECT_FALSE(QuorumStoresPuts(kFull, voters));
  cluster.members[1].is_reachable = false;
  EXPECT_FALSE(QuorumStoresPuts(kHasSpace, SummarizeVoters(cluster, 1)));
}

TEST(DiskPlanTest, TheAllowanceDoesNotDependOnWhatTheMemtableHolds) {
  for (uint64_t held = 0; held <= 32 * kMiB; held += kMiB) {
    // A WAL file has just been cut, and the next one is not there yet.
    const DiskFacts facts = Usual({Free(0), Memtable(held), WalLeft(56 * kMiB)});
    EXPECT_EQ(AllowanceBytes(NextDiskStatus({}, facts), facts.space), 24 * kMiB) << held;
  }
}

TEST(DiskPlanTest, TheOverdraftTakesWhatThreeMembersHaveInFlight) {
  constexpr uint64_t kLargestPutBytes = 3 * kMiB / 2;
  DiskStatus status = NextDiskStatus({}, Usual({OnlyWalDiskIsFull}));
  const DiskFacts used_up = Usual({OnlyWalDiskIsFull, WalLeft(status.wal_kept_bytes), IsNeeded});
  for (int tick = 0; tick < 2; ++tick) {
    DiskFacts facts = used_up;
    facts.now += tick * kSpaceAwaited;
    status = NextDiskStatus(status, facts);
  }
  ASSERT_EQ(status.state, kFull);
  EXPECT_GT(
      AllowedPutBytes(status, used_up),
      3 * (InFlightBytesMax(kHasSpace, {.needs_disk_out_of_space = true}) + kLargestPutBytes));
}

TEST(DiskPlanTest, OnlyDisksThatTheQuorumNeedsLimitTheWritesInFlight) {
  ClusterFacts cluster{std::vector<MemberFacts>(3)};
  for (uint64_t i = 0; i < 3; ++i) {
    cluster.members[i].id = i + 1;
    cluster.members[i].is_reachable = true;
  }
  const auto limit = [&] { return InFlightBytesMax(kHasSpace, SummarizeVoters(cluster, 1)); };
  cluster.members[1].disk_is_full = true;
  EXPECT_EQ(limit(), UINT64_MAX);
  cluster.members[2].disk_is_almost_full = true;
  EXPECT_EQ(limit(), 4 * kMiB);
  cluster.members[2] = {};
  EXPECT_EQ(limit(), kMiB / 2);
  cluster.members[1] = {};
  EXPECT_EQ(limit(), UINT64_MAX);
}

TEST(DiskPlanTest, Restart) {
  const Change stuck = [](DiskFacts& f) {
    for (const Change& change : Changes{Free(0), ApplyAwaitsSpace, Leads, After(5)}) change(f);
  };
  ExpectRows<bool>(
      ShouldRestart,
      {{"a start frees the WAL's space", kFull, {stuck}, true},
       {"apply goes on", kFull, {Free(0), Leads, After(5)}, false},
       {"the leader decides", kFull, {Free(0), ApplyAwaitsSpace, After(5)}, false},
       {"another voter serves", kFull, {stuck, OtherTakesDeletes}, false},
       {"the overview may be old", kFull, {stuck, After(4)}, false},
       {"the WAL is on another disk", kFull, {stuck, Free(UINT64_MAX), OnlyDataDiskIsFull}, false},
       {"a start has freed it", kFull, {stuck, WalLeft(24 * kMiB)}, false}});
}

TEST(DiskPlanTest, MoreSpaceNeverAllowsFewerPutsAndTheLackingBytesAreEnough) {
  const std::unique_ptr<base::Random> random = base::NewSeededRandom(2);
  const auto bytes = [&] { return random->Uniform(uint64_t{1} << random->Uniform(28)); };
  const auto settled = [](DiskFacts facts) {
    DiskStatus status;
    for (int tick = 0; tick < 4; ++tick, facts.now += kSpaceAwaited) {
      status = NextDiskStatus(status, facts);
    }
    return status;
  };
  for (int round = 0; round < 5000; ++round) {
    DiskFacts facts = Usual({WalLeft(bytes()), Memtable(bytes()), Grown(bytes()),
                             NextPut(bytes() / 16), AllInSnapshot});
    facts.space.wal_free_bytes = bytes();
    facts.space.database_free_bytes = bytes();
    const DiskStatus status = settled(facts);
    DiskFacts more = facts;
    more.space.wal_free_bytes += bytes();
    more.space.database_free_bytes += bytes();
    more.space.memtable_bytes_max += bytes();
    ASSERT_LE(settled(more).state, status.state) << round;
    if (status.state != kFull) continue;
    const LackingBytes lacking = FindLackingBytes(status, facts);
    facts.space.wal_free_bytes += lacking.wal;
    facts.space.database_free_bytes += lacking.database;
    facts.now += absl::Seconds(10);
    ASSERT_EQ(NextDiskStatus(status, facts).state, kHasSpace) << round;
  }
}

// NextDiskStatus checks its own invariants in each of these calls.
TEST(DiskPlanTest, WithUnchangedFactsTheStateSettlesAndRefusesOnlyWhatDoesNotFit) {
  const std::unique_ptr<base::Random> random = base::NewSeededRandom(1);
  const auto bytes = [&] { return random->Uniform(uint64_t{1} << random->Uniform(29)); };
  DiskStatus status;
  int seconds = 0;
  for (int round = 0; round < 5000; ++round) {
    DiskFacts facts = Usual({Free(bytes()), WalLeft(bytes()), Memtable(bytes()), Grown(bytes()),
                             NextPut(bytes() / 16), AfterSnapshot(bytes())});
    for (int tick = 0; tick < 6; ++tick) {
      facts.now = absl::Seconds(seconds += 61);
      const DiskState before = status.state;
      status = NextDiskStatus(status, facts);
      ASSERT_TRUE(tick < 4 || status.state == before) << round;
    }
    ASSERT_TRUE(status.state != kShort && status.state != kAwaitsSpace) << round;
    if (status.state == kFull) {
      ASSERT_LT(AllowanceBytes(status, facts.space), 2 * facts.log.next_put_bytes + kMiB) << round;
    } else {
      ASSERT_EQ(DecideAlarm(status, facts), AlarmNeed::kNone) << round;
    }
  }
}

}  // namespace
}  // namespace etcdd::server
