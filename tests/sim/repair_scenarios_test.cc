// Members that repair damaged files (docs/damage.md), and members that restart with other flags.

#include <cstdint>
#include <functional>
#include <string>

#include "gtest/gtest.h"
#include "server/config/data_dir.h"
#include "tests/sim/scenario.h"

namespace etcdd::sim {
namespace {

class RepairScenario : public Scenario {
 protected:
  // The member serves again, and nothing of the repair is left to do.
  bool WaitUntilWhole(SimMember* member) {
    return RunUntil(absl::Seconds(90),
                    [member] { return member->ready() && !member->has_damage_note(); });
  }

  // Returns its id. The member is down afterwards.
  uint64_t DamageLog(SimMember* member) {
    const uint64_t id = IdOf(member);
    Crash(member);
    member->disk().LoseLogEnd();
    return id;
  }
  bool IsListed(uint64_t id) { return Leader()->server().cluster().member(id) != nullptr; }
  size_t MemberCount() { return Leader()->server().cluster().members().size(); }

  // The power goes at the first write of the repair, in the next cluster at the second, and so on,
  // until a repair ends before that. Returns how many were interrupted.
  uint64_t InterruptAtEachWrite(const std::function<void(SimDisk&)>& damage) {
    for (uint64_t writes = 0; !HasFailure(); ++writes) {
      SCOPED_TRACE(writes);
      Start(3, SmallLogs);
      PutMany(Leader(), 30);
      SimMember* const damaged = Follower();
      Crash(damaged);
      damage(damaged->disk());
      damaged->disk().LosePowerAfter(writes);
      Restart(damaged);
      RunUntil(absl::Seconds(60), [damaged] {
        return !damaged->alive() || (damaged->ready() && !damaged->has_damage_note());
      });
      const bool interrupted = !damaged->alive();
      Finish();
      EXPECT_EQ(damaged->server().cluster().Voters().size(), 3U);
      if (!interrupted) return writes;
    }
    return 0;
  }
};

TEST_F(RepairScenario, PowerGoesAtEachWriteOfAStorageRepair) {
  EXPECT_GT(InterruptAtEachWrite([](SimDisk& disk) { disk.BreakStorage(); }), 20U);
}

TEST_F(RepairScenario, PowerGoesAtEachWriteOfALogRepair) {
  EXPECT_GT(InterruptAtEachWrite([](SimDisk& disk) { disk.LoseLogEnd(); }), 20U);
}

class AddedAgainScenario : public RepairScenario {
 protected:
  // Returns the new id.
  uint64_t RemoveAndAdd(SimMember* member, uint64_t id, bool is_learner = false) {
    RunFor(absl::Seconds(6));
    EXPECT_TRUE(Remove(Leader(), id).ok());
    return AddMember(Leader(), member, is_learner);
  }
  static std::string Aside() { return std::string(kDataDir) + "/member.removed"; }
};

TEST_F(AddedAgainScenario, JoinsInItsFirstStartUnderLoad) {
  Start(3, SmallLogs);
  StartClients();
  SimMember* const member = Follower();
  for (const bool is_learner : {false, true}) {
    Crash(member);
    const uint64_t id = RemoveAndAdd(member, member->id(), is_learner);
    Restart(member);
    ASSERT_TRUE(WaitUntilWhole(member));
    RunFor(absl::Seconds(5));
    EXPECT_EQ(IdOf(member), id);
    EXPECT_EQ(member->server().is_learner(), is_learner);
    EXPECT_TRUE(member->disk().Exists(Aside() + "/wal"));
  }
  Finish();
}

// The cluster has no quorum until the member has joined.
TEST_F(AddedAgainScenario, OneOfTwoThatHasRemovedItself) {
  Start(2);
  RunFor(absl::Seconds(6));
  SimMember* const member = Follower();
  ASSERT_TRUE(Remove(member, member->id()).ok());
  Crash(member);
  const uint64_t id = AddMember(Leader(), member, /*is_learner=*/false);
  Restart(member);
  ASSERT_TRUE(WaitUntilWhole(member));
  EXPECT_EQ(IdOf(member), id);
  Finish();
}

TEST_F(AddedAgainScenario, MemberThatIsOnlyRemovedKeepsItsFiles) {
  Start(3);
  SimMember* const member = Follower();
  RunFor(absl::Seconds(6));
  Crash(member);
  ASSERT_TRUE(Remove(Leader(), member->id()).ok());
  Restart(member);
  ASSERT_TRUE(RunUntil(absl::Seconds(30), [member] { return member->retired(); }));
  EXPECT_FALSE(member->disk().Exists(Aside()));
  EXPECT_TRUE(member->has_damage_note()) << "it records the removal";
  Finish();
}

TEST_F(AddedAgainScenario, CopyAtAnotherAddressDoesNotTakeTheNewId) {
  Start(3);
  SimMember* const member = Follower();
  SimMember* const copy = sim_->cluster().AddCopy(member);
  copy->settings().flags.initial_advertise_peer_urls =
      member->settings().flags.initial_advertise_peer_urls;
  copy->disk().LoseLogEnd();
  Crash(member);
  RemoveAndAdd(member, member->id());
  copy->Start();
  EXPECT_TRUE(RunUntil(absl::Seconds(90), [copy] { return !copy->alive(); }));
  EXPECT_FALSE(copy->disk().Exists(Aside()));
  Finish();
}

// An orchestrator may remove and add the member once more before the next start.
TEST_F(AddedAgainScenario, PowerGoesAtEachWrite) {
  bool interrupted = true;
  uint64_t writes = 0;
  for (; interrupted && !HasFailure(); ++writes) {
    SCOPED_TRACE(writes);
    Start(3, SmallLogs);
    PutMany(Leader(), 30);
    SimMember* const member = Follower();
    Crash(member);
    uint64_t id = RemoveAndAdd(member, member->id());
    member->disk().LosePowerAfter(writes);
    Restart(member);
    RunUntil(absl::Seconds(60), [member] { return !member->alive() || member->ready(); });
    interrupted = !member->alive();
    if (interrupted && writes % 2 == 0) id = RemoveAndAdd(member, id);
    Finish();
    ASSERT_TRUE(member->ready());
    EXPECT_EQ(IdOf(member), id);
  }
  EXPECT_GT(writes, 40U);
}

// Under its old id it would elect the member that lacks the write.
TEST_F(RepairScenario, MemberThatLostAnAcknowledgedWriteDoesNotVote) {
  Start(3);
  SimMember* const leader = Leader();
  SimMember* const lags = Follower(0);
  SimMember* const damaged = Follower(1);
  const uint64_t former_id = IdOf(damaged);
  Cut(lags, true);
  Put(leader, "k", "on two of three");
  Crash(damaged);
  Crash(leader);
  damaged->disk().LoseLogEnd();
  Cut(lags, false);
  Restart(damaged);
  RunFor(absl::Seconds(20));
  EXPECT_EQ(sim_->cluster().Leader(), nullptr);
  Restart(leader);
  ASSERT_TRUE(WaitUntilWhole(damaged));
  EXPECT_NE(IdOf(damaged), former_id);
  EXPECT_FALSE(damaged->server().is_learner());
  Finish();
}

// The member stops. It must not leave its cluster and delete a log that is whole.
TEST_F(RepairScenario, LogThatCannotBeOpenedForAWhileIsNotDamaged) {
  for (const testing::FileOp op : {testing::FileOp::kList, testing::FileOp::kOpen}) {
    for (const bool storage_damaged : {false, true}) {
      Start(3, SmallLogs);
      PutMany(Leader(), 30);
      SimMember* const unlucky = Follower();
      const uint64_t id = IdOf(unlucky);
      Crash(unlucky);
      if (storage_damaged) unlucky->disk().BreakStorage();
      unlucky->disk().FailSoon({.op = op,
                                .for_ever = true,
                                .path_part = "/member/wal",
                                .error = absl::ResourceExhaustedError("Too many open files")});
      Restart(unlucky);
      RunFor(absl::Seconds(10));
      EXPECT_FALSE(unlucky->alive());
      EXPECT_NE(Leader()->server().cluster().member(id), nullptr);
      Finish();
    }
  }
}

// The same while it runs, and reads entries back to apply them.
TEST_F(RepairScenario, LogThatCannotBeReadBackForAWhileIsNotDamaged) {
  Start(3, [](MemberSettings* settings) { settings->log.memory_bytes = 1; });
  SimMember* const unlucky = Follower();
  Cut(unlucky, true);
  PutMany(Leader(unlucky), 10);
  unlucky->disk().FailSoon({.op = testing::FileOp::kRead,
                            .for_ever = true,
                            .path_part = ".wal",
                            .error = absl::ResourceExhaustedError("Cannot allocate memory")});
  Cut(unlucky, false);
  StartClients();
  ASSERT_TRUE(RunUntil(absl::Seconds(20), [unlucky] { return !unlucky->alive(); }));
  Finish();
  EXPECT_EQ(probe("log healed"), 0);
}

// No image can take the place of entries that are not committed yet.
TEST_F(RepairScenario, LeaderThatCannotReadItsUncommittedEntriesStops) {
  Start(3, [](MemberSettings* settings) { settings->log.memory_bytes = 1; });
  SimMember* const leader = Leader();
  Cut(leader, true);
  for (const char* value : {"1", "2", "3", "4"}) {
    sim_->Send(leader, Client::Put("k", value), nullptr);
    RunFor(absl::Milliseconds(30));
  }
  leader->disk().FailSoon({.op = testing::FileOp::kRead, .for_ever = true, .path_part = ".wal"});
  Cut(leader, false);
  EXPECT_TRUE(RunUntil(absl::Seconds(20), [leader] { return !leader->alive(); }));
  Finish();
}

// Only a member that lags answers, and does not list the new id yet.
TEST_F(RepairScenario, MemberWithANewIdWaitsForOneThatKnowsIt) {
  Start(5);
  SimMember* const lags = Follower(0);
  SimMember* const damaged = Follower(1);
  Cut(lags, true);
  Crash(damaged);
  damaged->disk().LoseLogEnd();
  Restart(damaged);
  ASSERT_TRUE(RunUntil(absl::Seconds(60), [this] { return probe("log healed") == 1; }));
  Cut(damaged, true);
  sim_->network().Cut(damaged->index(), lags->index(), false);
  sim_->network().Cut(lags->index(), damaged->index(), false);
  RunFor(absl::Seconds(90));
  EXPECT_TRUE(damaged->alive() && !damaged->running());
  Finish();
}

TEST_F(RepairScenario, LearnerWithADamagedLogStaysALearner) {
  Start(3);
  SimMember* const learner = Grow(/*is_learner=*/true);
  ASSERT_NE(learner, nullptr);
  Crash(learner);
  learner->disk().LoseLogEnd();
  Restart(learner);
  ASSERT_TRUE(WaitUntilWhole(learner));
  RunFor(absl::Seconds(5));
  EXPECT_EQ(probe("log healed"), 1);
  EXPECT_TRUE(learner->server().is_learner());
  Finish();
}

// The original is down, then cut off, then back.
TEST_F(RepairScenario, CopyWithADamagedLogReplacesNobody) {
  Start(3);
  SimMember* const original = Follower();
  const uint64_t id = IdOf(original);
  SimMember* const copy = sim_->cluster().AddCopy(original);
  copy->settings().flags.initial_advertise_peer_urls =
      original->settings().flags.initial_advertise_peer_urls;
  copy->disk().LoseLogEnd();
  Crash(original);
  copy->Start();
  RunFor(absl::Seconds(30));
  Cut(original, true);
  Restart(original);
  RunFor(absl::Seconds(30));
  EXPECT_TRUE(copy->alive());
  Cut(original, false);
  EXPECT_TRUE(RunUntil(absl::Seconds(60), [copy] { return !copy->alive(); }));
  EXPECT_EQ(probe("copy is refused"), 1);
  EXPECT_TRUE(IsListed(id));
  Finish();
}

TEST_F(RepairScenario, WholeCopyDoesNotServeBesideItsOriginal) {
  Start(3);
  sim_->cluster().AddCopy(Follower())->Start();
  RunFor(absl::Seconds(5));
  EXPECT_EQ(probe("copy is refused"), 1);
  Finish();
}

// Whoever is first, the repair or the operator: a removal that succeeds is final.
TEST_F(RepairScenario, OperatorRemovesTheMemberAtEachMomentOfItsRepair) {
  bool came_too_late = false;
  int in_time = 0;
  for (int ms = 0; !came_too_late && !HasFailure(); ms += 2) {
    SCOPED_TRACE(ms);
    Start(3);
    SimMember* const damaged = Follower();
    const uint64_t id = DamageLog(damaged);
    sim_->cluster().Start(damaged);
    RunFor(absl::Milliseconds(ms));
    const bool removed = Remove(Leader(), id).ok();
    RunFor(absl::Seconds(30));
    in_time += removed ? 1 : 0;
    came_too_late = damaged->ready();
    EXPECT_EQ(MemberCount(), came_too_late ? 3U : 2U);
    EXPECT_FALSE(removed && came_too_late);
    Finish();
  }
  EXPECT_GT(in_time, 0);
}

// The member that has removed it cannot add the learner any more, and another one does.
TEST_F(RepairScenario, RepairGoesOnWhenItsHelperDiesBetweenTheTwoChanges) {
  Start(5);
  SimMember* const damaged = Follower();
  const uint64_t id = DamageLog(damaged);
  sim_->cluster().Start(damaged);
  SimMember* first = nullptr;
  ASSERT_TRUE(RunUntil(absl::Seconds(30), [&] {
    first = sim_->cluster().MostAdvanced();
    return first->server().cluster().IsRemoved(id);
  }));
  Crash(damaged);
  for (SimMember* const one : sim_->cluster().Active()) Cut(one, true);
  RunFor(absl::Seconds(20));
  for (SimMember* const one : sim_->cluster().Active()) Cut(one, false);
  RunFor(absl::Seconds(10));
  ASSERT_EQ(MemberCount(), 4U);
  Restart(damaged);
  ASSERT_TRUE(WaitUntilWhole(damaged));
  EXPECT_FALSE(damaged->server().is_learner());
  Finish();
}

TEST_F(RepairScenario, LearnerDoesNotDelayARepair) {
  Start(3);
  SimMember* const damaged = Follower();
  SimMember* const learner = Grow(/*is_learner=*/true);
  const uint64_t id = DamageLog(damaged);
  Restart(damaged);
  ASSERT_TRUE(WaitUntilWhole(damaged));
  EXPECT_FALSE(IsListed(id));
  ASSERT_TRUE(Promote(Leader(), IdOf(learner)).ok());
  Finish();
}

// The files of a repair that was interrupted are put back after the repair has ended.
TEST_F(RepairScenario, OldFilesDoNotStartAgainUnderTheNewId) {
  Start(3);
  SimMember* const damaged = Follower();
  DamageLog(damaged);
  SimMember* const before = sim_->cluster().AddCopy(damaged);
  sim_->cluster().Start(damaged);
  ASSERT_TRUE(RunUntil(absl::Seconds(30), [this] { return probe("log healed") == 1; }));
  SimMember* const cleared = sim_->cluster().AddCopy(damaged);
  ASSERT_TRUE(WaitUntilWhole(damaged));
  const uint64_t id = IdOf(damaged);
  Crash(damaged);
  for (SimMember* const copy : {before, cleared}) {
    copy->Start();
    EXPECT_TRUE(RunUntil(absl::Seconds(30), [copy] { return !copy->alive(); }));
  }
  EXPECT_EQ(probe("copy is refused"), 2);
  EXPECT_TRUE(IsListed(id));
  Finish();
}

// The leader finds it, and the note says so to the next start. The right files end the matter.
TEST_F(RepairScenario, NoteAboutLostEntriesHoldsUntilTheyAreBack) {
  Start(3);
  SimMember* const leader = Leader();
  SimMember* const member = Follower(0);
  SimMember* const other = Follower(1);
  const uint64_t id = IdOf(member);
  const server::DataDir dir(kDataDir);
  const SimDisk::Files old = member->disk().CopyFiles(kDataDir);
  PutMany(leader, 5);
  RunFor(absl::Seconds(1));
  Crash(member);
  const SimDisk::Files log = member->disk().CopyFiles(dir.WalDir());
  member->disk().PutFiles(old);
  member->disk().MarkLogDamaged();
  sim_->cluster().Start(member);
  ASSERT_TRUE(RunUntil(absl::Seconds(10), [member] { return member->has_damage_note(); }));
  Crash(member);
  Crash(leader);
  Restart(member);
  RunFor(absl::Seconds(20));
  EXPECT_FALSE(member->running());
  Crash(member);
  member->disk().PutFiles(log);
  member->disk().ForgetDamage(/*of_log_too=*/true);
  Restart(member);
  ASSERT_TRUE(WaitUntilWhole(member));
  EXPECT_EQ(IdOf(member), id);
  Put(other, "k", "two of three");
  Finish();
}

// With fewer learners in its replay a member would miss voters, and count a minority as enough.
TEST_F(Scenario, LogIsReplayedWithALowerLimitOfLearners) {
  Start(1, [](MemberSettings* settings) {
    settings->flags.learners_max = 4;
    settings->flags.snapshot_count_entries = 1000;
  });
  for (int i = 0; i < 4; ++i) ASSERT_NE(Grow(/*is_learner=*/true), nullptr);
  for (int i = 1; i < 5; ++i) ASSERT_TRUE(Promote(Leader(), IdOf(&member(i))).ok());
  RunFor(absl::Seconds(1));
  for (SimMember* const one : sim_->cluster().Active()) {
    Crash(one);
    one->settings().flags.learners_max = 1;
    Restart(one);
  }
  Finish();
  EXPECT_EQ(member(0).server().cluster().Voters().size(), 5U);
}

}  // namespace
}  // namespace etcdd::sim
