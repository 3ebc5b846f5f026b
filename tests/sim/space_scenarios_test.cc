// Members that slow puts, have a full disk, or exceed their own quota.

#include <cstdint>
#include <string>

#include "absl/strings/str_cat.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "server/member/status/serving.h"
#include "tests/sim/diagnosis_checker.h"
#include "tests/sim/scenario.h"

namespace etcdd::sim {
namespace {

class SpaceScenario : public Scenario {
 protected:
  static constexpr uint64_t kValueBytes = 1000;

  static void LongLogs(MemberSettings* settings) {
    settings->log = {};
    settings->flags.snapshot_count_entries = 10'000;
  }
  static void FrequentSnapshots(MemberSettings* settings) {
    SmallLogs(settings);
    settings->segment_bytes = 64 * kValueBytes;
  }
  static void Slow(SimMember* member, uint64_t puts_per_second) {
    member->disk().Limit(puts_per_second * kValueBytes, UINT64_MAX);
  }
  // The memtables are full too, so the member cannot store the next put.
  static void FillDisk(SimMember* member) { member->disk().Limit(UINT64_MAX, 0); }
  static void ExpectCondition(SimMember* member, const std::string& name) {
    EXPECT_THAT(ConditionsOfFaults(*member),
                ::testing::Contains(absl::StrCat(name, " ", IdOf(member))));
  }
  Operation NextPut() {
    return Client::Put("k", absl::StrCat(++sent_, std::string(kValueBytes, 'v')));
  }
  void SendPuts(SimMember* member, int count) {
    for (; count > 0; --count) {
      sim_->Send(member, NextPut(),
                 [this](const Operation& put) { taken_ += put.result == Result::kOk ? 1 : 0; });
    }
  }
  void ExpectRefusal(SimMember* member) {
    EXPECT_THAT(sim_->Ask(member, NextPut()).error, ::testing::HasSubstr("space exceeded"));
  }
  void ExpectRedirection(SimMember* member) {
    EXPECT_EQ(sim_->Ask(member, NextPut()).error, "there is no connection available");
  }
  void PutOneByOne(SimMember* member, int count) {
    for (; count > 0; --count) ASSERT_EQ(sim_->Ask(member, NextPut()).error, "") << sent_;
  }
  // Returns the error of the first put that fails.
  std::string PutUntilRefused(SimMember* member) {
    std::string error;
    for (int i = 0; i < 1000 && error.empty(); ++i) error = sim_->Ask(member, NextPut()).error;
    return error;
  }
  bool HasAlarm() { return Leader()->server().alarms().Active(apply::kAlarmNoSpace); }

  int sent_ = 0;
  int taken_ = 0;
};

TEST_F(SpaceScenario, OtherRequestsPassThePutsThatALeaderSlows) {
  for (const bool forwarded : {false, true}) {
    Start(3, LongLogs);
    SimMember* const through = forwarded ? Follower() : Leader();
    Grant(through, 7, 5);
    Put(through, "old", "v");
    Slow(Leader(), 10);
    RunFor(absl::Seconds(1));
    taken_ = 0;
    SendPuts(through, 50);
    Compact(through, Delete(through, "old").revision);
    Get(through, "k");
    EXPECT_EQ(Renew(through, 7).result, Result::kOk);
    EXPECT_LT(taken_, 10);
    RunFor(absl::Seconds(3));
    EXPECT_NEAR(taken_, 32, 6);
    RunFor(absl::Seconds(3));
    EXPECT_EQ(taken_, 50);
    ExpectCondition(Leader(), "puts_slowed");
    Finish();
  }
}

TEST_F(SpaceScenario, ASlowedFollowerFallsBehindAndStillVotes) {
  Start(3, LongLogs);
  SimMember* const leader = Leader();
  SimMember* const slow = Follower();
  const uint64_t term = leader->server().raft_term();
  const uint64_t before = slow->server().RaftStatus().last_index;
  Slow(slow, 5);
  RunFor(absl::Seconds(1));
  for (int i = 0; i < 100; ++i) {
    SendPuts(leader, 1);
    RunFor(absl::Milliseconds(40));
  }
  RunFor(absl::Seconds(1));
  EXPECT_EQ(taken_, 100);
  EXPECT_NEAR(static_cast<double>(slow->server().RaftStatus().last_index - before), 30, 5);
  EXPECT_EQ(slow->server().raft_term(), term);
  Cut(leader, true);
  EXPECT_TRUE(RunUntil(absl::Seconds(5), [&] { return slow->server().raft_term() > term; }));
  Finish();
}

// The puts pass several due snapshots, and the end of a WAL file.
TEST_F(SpaceScenario, AMemberServesFromItsPreallocatedWalUntilThatIsUsedUp) {
  for (const bool leads : {false, true}) {
    Start(3, FrequentSnapshots);
    RunFor(absl::Seconds(5));
    SimMember* const full = leads ? Leader() : Follower();
    const auto life = full->life();
    full->disk().Fill({.memtable_bytes_max = 1 << 20});
    RunFor(absl::Milliseconds(500));
    EXPECT_FALSE(full->server().is_leader());
    PutOneByOne(full, 90);
    RunFor(absl::Seconds(20));
    ExpectCondition(full, "disk_out_of_space");
    Grant(full, 7, 5);
    Get(full, "k");
    EXPECT_NE(PutUntilRefused(full), "");
    RunFor(absl::Seconds(5));
    ExpectRedirection(full);
    ExpectCondition(full, "disk_full");
    EXPECT_FALSE(HasAlarm());
    full->disk().Repair();
    RunFor(absl::Seconds(1));
    PutOneByOne(full, 200);
    EXPECT_EQ(full->life(), life);
    Finish();
  }
}

TEST_F(SpaceScenario, PutsStopBeforeTheMemtablesAreFull) {
  Start(3, FrequentSnapshots);
  RunFor(absl::Seconds(5));
  SimMember* const full = Follower();
  const auto life = full->life();
  full->disk().Fill({.memtable_bytes_max = 10 * kValueBytes});
  RunFor(absl::Milliseconds(500));
  PutOneByOne(full, 10);
  SendPuts(Leader(), 50);
  RunFor(absl::Seconds(10));
  EXPECT_EQ(taken_, 50);
  ExpectCondition(full, "disk_full");
  EXPECT_EQ(full->life(), life);
  Finish();
}

TEST_F(SpaceScenario, AllMembersServeWithoutFreeSpaceAndThenRaiseTheAlarm) {
  for (const int members : {1, 3}) {
    Start(members, FrequentSnapshots);
    Put(Leader(), "old", "v");
    for (SimMember* const each : sim_->cluster().Active())
      each->disk().Fill({.memtable_bytes_max = 20 * kValueBytes});
    RunFor(absl::Seconds(10));
    const uint64_t term = Leader()->server().raft_term();
    PutOneByOne(&member(0), 30);
    RunFor(absl::Seconds(20));
    EXPECT_EQ(Leader()->server().raft_term(), term);
    EXPECT_FALSE(HasAlarm());
    EXPECT_NE(PutUntilRefused(Leader()), "");
    RunFor(absl::Seconds(15));
    for (SimMember* const each : sim_->cluster().Active()) ExpectRefusal(each);
    Delete(Leader(), "old");
    for (SimMember* const each : sim_->cluster().Active()) each->disk().Repair();
    RunFor(absl::Seconds(5));
    PutOneByOne(&member(0), 1);
    Finish();
  }
}

TEST_F(SpaceScenario, WritesToThePreallocatedWalSurviveACrashOfAllMembers) {
  for (const CrashKind kind : {CrashKind::kKill, CrashKind::kPowerOff}) {
    Start(3, FrequentSnapshots);
    for (SimMember* const each : sim_->cluster().Active())
      each->disk().Fill({.memtable_bytes_max = 1 << 20});
    RunFor(absl::Seconds(10));
    PutOneByOne(Leader(), 90);
    const int64_t revision = Get(Leader(), "k").revision;
    for (int i = 0; i < 3; ++i) Crash(&member(i), kind);
    for (int i = 0; i < 3; ++i) Restart(&member(i));
    RunFor(absl::Seconds(5));
    for (int i = 0; i < 3; ++i) member(i).disk().Repair();
    RunFor(absl::Seconds(10));
    for (int i = 0; i < 3; ++i) EXPECT_EQ(Get(&member(i), "k").revision, revision);
    Finish();
  }
}

TEST_F(SpaceScenario, AMemberWithoutFreeSpaceIsNeitherChosenNorPreferredAsLeader) {
  for (const int nth : {0, 1}) {
    Start(3, LongLogs);
    SimMember* const preferred = Follower(nth);
    SimMember* const other = Follower(1 - nth);
    Crash(preferred);
    preferred->settings().flags.leader_priority = 1;
    Restart(preferred);
    preferred->disk().Fill({.memtable_bytes_max = 1 << 20});
    const uint64_t term = other->server().raft_term();
    RunFor(absl::Seconds(30));
    Leader()->disk().Fill({.memtable_bytes_max = 1 << 20});
    RunFor(absl::Seconds(10));
    EXPECT_TRUE(other->server().is_leader());
    EXPECT_EQ(other->server().raft_term(), term + 1);
    Finish();
  }
}

TEST_F(SpaceScenario, TheOthersGoOnWithoutOneFullMember) {
  for (const bool leads : {false, true}) {
    Start(3, LongLogs);
    SimMember* const full = leads ? Leader() : Follower(0);
    SimMember* const other = Follower(1);
    FillDisk(full);
    RunFor(absl::Milliseconds(200));
    const int64_t revision = Put(other, "k", "v").revision;
    RunFor(absl::Seconds(8));
    ExpectRedirection(full);
    ExpectCondition(full, "disk_full");
    EXPECT_LT(full->server().store().revision(), revision);
    EXPECT_FALSE(HasAlarm());
    full->disk().Repair();
    RunFor(absl::Milliseconds(200));  // it refuses reads until its next tick
    EXPECT_EQ(Get(full, "k").revision, revision);
    Put(full, "k", "w");
    Finish();
  }
}

TEST_F(SpaceScenario, NoRemovalMakesTheQuorumNeedAFullMemberThatIsBehind) {
  Start(3, LongLogs);
  SimMember* const full = Follower(0);
  SimMember* const other = Follower(1);
  FillDisk(full);
  RunFor(absl::Milliseconds(200));
  Put(other, "k", "v");
  RunFor(absl::Seconds(15));
  EXPECT_EQ(Remove(Leader(), IdOf(other)).message(), "etcdserver: unhealthy cluster");
  Put(other, "k", "w");
  EXPECT_TRUE(Remove(Leader(), IdOf(full)).ok());
  full->disk().Repair();
  Finish();
}

TEST_F(SpaceScenario, NorOneThatIsBehindWithLittleSpaceLeft) {
  Start(3, LongLogs);
  SimMember* const tight = Follower(0);
  SimMember* const other = Follower(1);
  tight->disk().Limit(UINT64_MAX, 2 << 20);
  RunFor(absl::Seconds(1));
  SlowDisk(tight, absl::Seconds(30));
  Put(other, "k", "v");
  RunFor(absl::Seconds(15));
  EXPECT_EQ(Remove(Leader(), IdOf(other)).message(), "etcdserver: unhealthy cluster");
  SlowDisk(tight, absl::ZeroDuration());
  tight->disk().Repair();
  Finish();
}

TEST_F(SpaceScenario, ALearnerThatIsFullAndBehindGetsNoVote) {
  Start(1, LongLogs);
  SimMember* const voter = Leader();
  SimMember* const learner = Grow(/*is_learner=*/true);
  PutMany(voter, 100);
  FillDisk(learner);
  RunFor(absl::Milliseconds(200));
  Put(voter, "k", "v");
  RunFor(absl::Seconds(15));
  EXPECT_THAT(Promote(voter, IdOf(learner)).message(), ::testing::HasSubstr("in sync"));
  learner->disk().Repair();
  RunFor(absl::Seconds(15));
  EXPECT_TRUE(Promote(voter, IdOf(learner)).ok());
  Finish();
}

TEST_F(SpaceScenario, APutThatWaitsForAFullDiskIsSentElsewhere) {
  for (const bool leads : {false, true}) {
    Start(3, LongLogs);
    SimMember* const full = leads ? Leader() : Follower();
    const int64_t revision = Put(full, "k", "v").revision;
    full->disk().Limit(UINT64_MAX, 2 << 20);
    RunFor(absl::Seconds(1));
    ExpectRedirection(full);
    full->disk().Repair();
    RunFor(absl::Seconds(3));
    EXPECT_EQ(Get(full, "k").revision, revision);
    Finish();
  }
}

TEST_F(SpaceScenario, AMemberWithoutAFreeByteSendsItsClientsAwayAtOnce) {
  Start(3, LongLogs);
  RunFor(absl::Seconds(5));
  SimMember* const full = Leader();
  FillDisk(full);
  RunFor(absl::Milliseconds(500));
  EXPECT_EQ(full->server().serving().obstacle(), server::Obstacle::kDiskFull);
  EXPECT_FALSE(full->server().is_leader());
  Finish();
}

TEST_F(SpaceScenario, AFullMemberHandsOverEachTimeThatItLeads) {
  Start(5, LongLogs);
  SimMember* const full = Leader();
  FillDisk(full);
  RunFor(absl::Seconds(5));
  for (int round = 0; round < 3; ++round) {
    ASSERT_FALSE(full->server().is_leader());
    const uint64_t term = full->server().raft_term();
    MoveLeader(Leader(), IdOf(full)).IgnoreError();
    EXPECT_FALSE(RunUntil(absl::Seconds(5),
                          [&] { return full->server().alarms().Active(apply::kAlarmNoSpace); }));
    EXPECT_EQ(full->server().raft_term(), term + 2);
  }
  Put(Leader(), "k", "v");
  Finish();
}

TEST_F(SpaceScenario, NoPutGetsNoSpaceBeforeTheAlarmExists) {
  Start(1, LongLogs);
  SimMember* const full = Leader();
  SlowDisk(full, absl::Milliseconds(100));
  FillDisk(full);
  RunFor(absl::Seconds(1));
  int refused = 0;
  for (int i = 0; i < 3; ++i) {
    sim_->Send(full, NextPut(), [&](const Operation& put) {
      EXPECT_THAT(put.error, ::testing::HasSubstr("space exceeded"));
      refused += full->server().alarms().Active(apply::kAlarmNoSpace) ? 1 : 0;
    });
  }
  RunFor(absl::Seconds(5));
  EXPECT_EQ(refused, 3);
  Finish();
}

TEST_F(SpaceScenario, AFullFollowerRaisesNoAlarmInAQuietCluster) {
  Start(3, LongLogs);
  FillDisk(Follower(0));
  for (int i = 0; i < 30; ++i) {
    Follower(1)->disk().Stall(absl::Milliseconds(200));  // the put stays uncommitted for a tick
    SendPuts(Leader(), 1);
    RunFor(absl::Milliseconds(2500));
  }
  EXPECT_EQ(taken_, 30);
  Finish();
}

TEST_F(SpaceScenario, AFullFollowersAlarmEndsWhenTheOtherVoterIsBack) {
  Start(3, LongLogs);
  SimMember* const other = Follower(1);
  FillDisk(Follower(0));
  Crash(other);
  SendPuts(Leader(), 1);
  RunFor(absl::Seconds(10));
  EXPECT_TRUE(HasAlarm());
  Restart(other);
  RunFor(absl::Seconds(15));
  EXPECT_FALSE(HasAlarm());
  Put(other, "k", "v");
  Finish();
}

TEST_F(SpaceScenario, AVoterThatIsBehindOnAFullDiskDoesNotCountAsStoring) {
  Start(3, LongLogs);
  SimMember* const leader = Leader();
  SimMember* const behind = Follower(0);
  SimMember* const full = Follower(1);
  Put(leader, "old", "v");
  behind->disk().Fill({.memtable_bytes_max = 1 << 20});
  Slow(behind, 1);
  PutOneByOne(leader, 100);
  RunFor(absl::Seconds(5));
  FillDisk(full);
  RunFor(absl::Milliseconds(200));
  SendPuts(leader, 3);
  RunFor(absl::Seconds(10));
  EXPECT_TRUE(HasAlarm());
  Delete(leader, "old");
  Finish();
}

TEST_F(SpaceScenario, AFullQuorumRaisesTheAlarmAndTakesDeletes) {
  for (const bool with_leader : {false, true}) {
    Start(3, LongLogs);
    Put(Leader(), "old", "v");
    FillDisk(Follower(0));
    FillDisk(Follower(1));
    if (with_leader) FillDisk(Leader());
    RunFor(absl::Milliseconds(200));
    SendPuts(Leader(), 3);
    RunFor(absl::Seconds(10));
    EXPECT_TRUE(HasAlarm());
    const uint64_t entries = Leader()->server().committed_index();
    for (SimMember* const each : sim_->cluster().Active()) ExpectRefusal(each);
    RunFor(absl::Seconds(10));
    EXPECT_EQ(Leader()->server().committed_index(), entries);
    Compact(Leader(), Delete(Leader(), "old").revision);
    for (SimMember* const each : sim_->cluster().Active()) each->disk().Repair();
    RunFor(absl::Seconds(5));
    Put(Follower(), "k", "v");
    Finish();
  }
}

TEST_F(SpaceScenario, AMemberAboveItsQuotaRaisesTheAlarmOnlyForNewPuts) {
  for (const bool is_standby : {false, true}) {
    Start(3, LongLogs);
    RunFor(absl::Seconds(6));
    SimMember* const small = is_standby ? Grow(/*is_learner=*/true) : Follower();
    Crash(small);
    small->settings().flags.quota_backend_bytes = 10 * kValueBytes;
    small->settings().flags.standby = is_standby;
    SendPuts(Leader(), 20);
    RunFor(absl::Seconds(1));
    Restart(small);
    RunFor(absl::Seconds(10));
    EXPECT_FALSE(HasAlarm());
    Put(Leader(), "k", "v");
    RunFor(absl::Seconds(1));
    EXPECT_EQ(HasAlarm(), !is_standby);
    Finish();
  }
}

}  // namespace
}  // namespace etcdd::sim
