// Addresses that lead to somebody else, and clusters with the same ids and different histories.

#include <algorithm>
#include <memory>

#include "server/datadir/member_log.h"
#include "tests/sim/convergence.h"
#include "tests/sim/scenario.h"

namespace etcdd::sim {
namespace {

class IdentityScenario : public Scenario {
 protected:
  // Without waiting for the members.
  void Found(uint64_t seed) {
    SimulationOptions options;
    options.seed = seed;
    options.members = 3;
    options.chaos = false;
    options.distance = Distance();
    sim_ = std::make_unique<Simulation>(options);
    sim_->StartCluster();
  }

  void CrashAll(CrashKind kind = CrashKind::kKill) {
    for (SimMember* const one : sim_->cluster().Active()) {
      if (one->alive()) Crash(one, kind);
    }
  }

  void StartAll() {
    for (SimMember* const one : sim_->cluster().Active()) {
      if (!one->alive()) sim_->cluster().Start(one);
    }
  }

  // As the directories of an older release.
  void RemoveIdFiles() {
    for (SimMember* const one : sim_->cluster().Active()) {
      SimDisk::Files files = one->disk().CopyFiles(kDataDir);
      ASSERT_EQ(files.contents.erase("/data/member/snap/etcdd.bootstrap"), 1);
      one->disk().PutFiles(files);
    }
  }

  void AwaitOneId() {
    ASSERT_TRUE(RunUntil(absl::Seconds(30), [this] {
      return std::ranges::all_of(sim_->cluster().Active(), [this](SimMember* one) {
        return one->ready() && BootstrapIdOf(*one).known() &&
               BootstrapIdOf(*one).value == BootstrapIdOf(member(0)).value;
      });
    })) << DescribeProgress(sim_->cluster());
  }

  static uint64_t LastIndexOf(SimMember& stopped) {
    return server::ReadLogFacts(stopped.disk(), server::DataDir(kDataDir))->last_index;
  }

  static void ExpectWaits(SimMember* one) {
    EXPECT_TRUE(one->alive());
    EXPECT_FALSE(one->running());
  }

  // Members 0 and 1 found a second cluster on empty disks. Member 2 returns `delay` after they have
  // elected a leader, and must get none of their entries. It knows them, so they stop serving.
  void ExpectHistoriesStayApart(absl::Duration delay) {
    sim_->cluster().ForgetLeaders();
    const uint64_t last_index = LastIndexOf(member(2));
    for (const int wiped : {0, 1}) {
      member(wiped).disk().PutFiles({kDataDir, {}, {}, {}});
      Restart(&member(wiped));
    }
    Leader();
    RunFor(delay);
    Restart(&member(2));
    RunFor(absl::Seconds(10));
    ExpectWaits(&member(0));
    ExpectWaits(&member(1));
    ASSERT_TRUE(member(2).running());
    EXPECT_FALSE(member(2).ready());
    EXPECT_FALSE(member(2).server().has_leader());
    EXPECT_LE(member(2).server().applied_index(), last_index);
    EXPECT_TRUE(sim_->failures().empty());
  }
};

TEST_F(IdentityScenario, TwoEmptyDisksNeverMergeWithTheThird) {
  for (const int delay_ms : {0, 2, 5, 10, 20, 3000}) {
    SCOPED_TRACE(delay_ms);
    Start(3);
    CrashAll();
    ExpectHistoriesStayApart(absl::Milliseconds(delay_ms));
  }
}

TEST_F(IdentityScenario, EmptyClusterThatHasYieldedWaitsAfterAPowerCutWithoutItsPeer) {
  Start(3);
  CrashAll();
  ExpectHistoriesStayApart(absl::Seconds(3));
  CrashAll(CrashKind::kPowerOff);
  for (const int wiped : {0, 1}) Restart(&member(wiped));
  RunFor(absl::Seconds(10));
  ExpectWaits(&member(0));
  ExpectWaits(&member(1));
}

TEST_F(IdentityScenario, FirstMemberYieldsIfItsDiskIsFromBeforeTheOthersJoined) {
  Start(1);
  Put(&member(0), "k", "alone");
  const SimDisk::Files alone = member(0).disk().CopyFiles(kDataDir);
  SimMember* const second = Grow();
  Grow();
  ASSERT_TRUE(MoveLeader(&member(0), IdOf(second)).ok());
  Put(second, "k", "grown");
  Crash(&member(0));
  sim_->cluster().ForgetLeaders();
  member(0).disk().PutFiles(alone);
  for (int start = 0; start < 3; ++start) {
    Restart(&member(0));
    RunFor(absl::Seconds(5));
    ExpectWaits(&member(0));
    Crash(&member(0));
  }
  Put(second, "k", "later");
}

// A peer that has seen the founder publish answers a request that still says "founding".
TEST_F(IdentityScenario, LateAnswerOfItsOwnClusterStopsNoFounder) {
  for (uint64_t seed = 1; seed <= 20; ++seed) {
    SCOPED_TRACE(seed);
    Found(seed);
    ASSERT_NO_FATAL_FAILURE(AwaitOneId());
    RunFor(absl::Seconds(2));
    for (SimMember* const one : sim_->cluster().Active()) {
      ASSERT_TRUE(one->ready());
      base::Conditions conditions;
      one->Report(&conditions);
      for (const base::Condition& condition : conditions) {
        EXPECT_NE(condition.kind, base::ConditionKind::kOtherCluster);
      }
    }
  }
}

TEST_F(IdentityScenario, OldDiskStopsOnlyANewClusterWithoutWrites) {
  for (const bool has_writes : {true, false}) {
    SCOPED_TRACE(has_writes);
    Start(3);
    CrashAll();
    const SimDisk::Files old = member(2).disk().CopyFiles(kDataDir);
    sim_->cluster().ForgetLeaders();
    for (SimMember* const one : sim_->cluster().Active())
      one->disk().PutFiles({kDataDir, {}, {}, {}});
    StartAll();
    ASSERT_NO_FATAL_FAILURE(AwaitOneId());
    if (has_writes) Put(&member(0), "k", "new");
    RunFor(absl::Seconds(1));
    CrashAll();
    member(2).disk().PutFiles(old);
    StartAll();
    RunFor(absl::Seconds(10));
    EXPECT_EQ(member(0).ready(), has_writes);
    EXPECT_EQ(member(1).ready(), has_writes);
    EXPECT_TRUE(member(2).running() && !member(2).ready());
  }
}

TEST_F(IdentityScenario, DataOfAnOlderReleaseDoesNotJoinASecondCluster) {
  for (const int delay_ms : {0, 5, 20, 3000}) {
    SCOPED_TRACE(delay_ms);
    Start(3);
    CrashAll();
    RemoveIdFiles();
    ExpectHistoriesStayApart(absl::Milliseconds(delay_ms));
  }
}

TEST_F(IdentityScenario, PowerFailureAtAnyMomentOfTheFoundingLeavesOneId) {
  for (uint64_t seed = 0; seed < 120; ++seed) {
    SCOPED_TRACE(seed);
    Found(seed);
    SimMember* const founder = Leader();
    RunFor(absl::Microseconds(250) * seed);
    if (seed % 2 == 0) {
      CrashAll(CrashKind::kPowerOff);
    } else {
      Crash(founder, CrashKind::kPowerOff);
      RunFor(absl::Seconds(5));
    }
    StartAll();
    ASSERT_NO_FATAL_FAILURE(AwaitOneId());
  }
}

TEST_F(IdentityScenario, UpgradedClusterGetsOneIdWheneverItsLeaderFails) {
  for (uint64_t seed = 0; seed < 60; ++seed) {
    SCOPED_TRACE(seed);
    Found(seed);
    RunFor(absl::Seconds(6));
    CrashAll();
    RemoveIdFiles();
    StartAll();
    SimMember* const chooser = Leader();
    RunFor(absl::Microseconds(500) * seed);
    if (seed % 2 == 0) {
      Crash(chooser, CrashKind::kPowerOff);
    } else {
      StallDisk(chooser, absl::Seconds(8));
    }
    RunFor(absl::Seconds(10));
    StartAll();
    ASSERT_NO_FATAL_FAILURE(AwaitOneId());
  }
}

TEST_F(IdentityScenario, MemberThatJoinsAForcedClusterTakesItsNewId) {
  Start(3);
  const uint64_t former = BootstrapIdOf(member(0)).value;
  CrashAll();
  member(0).settings().flags.force_new_cluster = true;
  Restart(&member(0));
  RunFor(absl::Seconds(6));
  StartAll();
  EXPECT_TRUE(RunUntil(absl::Seconds(10), [this] { return sim_->cluster().Active().size() == 1; }));
  Grow();
  ASSERT_NO_FATAL_FAILURE(AwaitOneId());
  EXPECT_NE(BootstrapIdOf(member(0)).value, former);
}

TEST_F(IdentityScenario, ForcedMemberYieldsIfItsDiskIsFromBeforeTheOthersJoined) {
  Start(1);
  Put(&member(0), "k", "former");
  CrashAll();
  member(0).settings().flags.force_new_cluster = true;
  Restart(&member(0));
  RunFor(absl::Seconds(6));
  member(0).settings().flags.force_new_cluster = false;
  Put(&member(0), "k", "alone");
  const SimDisk::Files alone = member(0).disk().CopyFiles(kDataDir);
  SimMember* const second = Grow();
  RunFor(absl::Seconds(6));
  Grow();
  ASSERT_TRUE(MoveLeader(&member(0), IdOf(second)).ok());
  Crash(&member(0));
  sim_->cluster().ForgetLeaders();
  member(0).disk().PutFiles(alone);
  Restart(&member(0));
  RunFor(absl::Seconds(5));
  ExpectWaits(&member(0));
  Crash(&member(0));
  Put(second, "k", "later");
}

TEST_F(IdentityScenario, ForeignServerAtTheLeadersAddressEndsNoLease) {
  Start(3);
  SimMember* const follower = Follower();
  Grant(follower, 7, 60);
  sim_->network().Misroute(*Leader(), nullptr);
  EXPECT_NE(Renew(follower, 7).result, Result::kOk);
  EXPECT_GT(probe("question answered by a foreign server"), 0);
  sim_->network().RestoreRoutes();
  EXPECT_EQ(Renew(follower, 7).ttl_seconds, 60);
  RunFor(absl::Seconds(60));
  Finish();
}

}  // namespace
}  // namespace etcdd::sim
