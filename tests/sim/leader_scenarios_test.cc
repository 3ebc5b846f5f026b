// Changes of leader, planned or not: how long they take, and what becomes of the requests.

#include <algorithm>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gmock/gmock.h"
#include "tests/sim/scenario.h"

namespace etcdd::sim {
namespace {

using ::testing::HasSubstr;
using ::testing::IsEmpty;

constexpr absl::Duration kElectionTimeout = absl::Seconds(1);
constexpr absl::Duration kAtOnce = absl::Milliseconds(100);

// Finish has the checkers find a write that took effect twice.
class LeaderScenario : public Scenario {
 protected:
  // A put and a get through each of them, every few milliseconds, until ExpectAllAnswered.
  void Load(std::vector<SimMember*> members) {
    loaded_ = std::move(members);
    SendMore();
    RunFor(absl::Milliseconds(50));
  }
  void LoadAfter(absl::Duration delay, std::vector<SimMember*> members) {
    loaded_ = std::move(members);
    sim_->world().PostAfter(delay, [this] { SendMore(); });
  }

  void ExpectAllAnswered(absl::Duration within) {
    RunFor(absl::Milliseconds(50));
    loaded_.clear();
    EXPECT_TRUE(RunUntil(absl::Seconds(11), [this] { return open_ == 0; }));
    EXPECT_THAT(failed_, IsEmpty());
    EXPECT_LE(longest_, within);
    Finish();
  }

  std::vector<SimMember*> Followers() {
    std::vector<SimMember*> members = sim_->cluster().Active();
    std::erase(members, Leader());
    return members;
  }

  uint64_t Term() { return Leader()->server().RaftStatus().hard_state.term; }

 private:
  void SendMore() {
    if (loaded_.empty()) return;
    for (SimMember* const member : loaded_) {
      Send(member, Client::Put("k", absl::StrCat("load-", ++sent_)));
      Send(member, Client::Read("k", "", /*serializable=*/false));
    }
    sim_->world().PostAfter(absl::Milliseconds(7), [this] { SendMore(); });
  }

  void Send(SimMember* member, Operation operation) {
    ++open_;
    sim_->Send(member, std::move(operation), [this](const Operation& answered) {
      --open_;
      longest_ = std::max(longest_, answered.end - answered.call);
      if (answered.result != Result::kOk) failed_.push_back(answered.Describe());
    });
  }

  std::vector<SimMember*> loaded_;
  int sent_ = 0;
  int open_ = 0;
  absl::Duration longest_;
  std::vector<std::string> failed_;
};

TEST_F(LeaderScenario, MovesFailNoRequest) {
  Start(3);
  Load(sim_->cluster().Active());
  for (int move = 0; move < 20; ++move) {
    EXPECT_TRUE(MoveLeader(Leader(), IdOf(Follower(move % 2))).ok());
    RunFor(absl::Milliseconds(move * 3));
  }
  ExpectAllAnswered(kAtOnce);
}

TEST_F(LeaderScenario, AMoveToAStalledMemberHoldsUpNoRequest) {
  Start(3);
  SimMember* const stalled = Follower(0);
  StallDisk(stalled, absl::Seconds(10));
  Load({Leader(), Follower(1)});
  EXPECT_FALSE(MoveLeader(Leader(), IdOf(stalled)).ok());
  ExpectAllAnswered(kAtOnce);
}

TEST_F(LeaderScenario, AMoveThatFailsFailsNoOtherRequest) {
  Start(3);
  SimMember* const paused = Follower(0);
  paused->SetPaused(true);
  LoadAfter(absl::Milliseconds(5), {Leader(), Follower(1)});
  EXPECT_FALSE(MoveLeader(Leader(), IdOf(paused)).ok());
  paused->SetPaused(false);
  ExpectAllAnswered(2 * kElectionTimeout);
}

TEST_F(LeaderScenario, AStopFailsNoRequest) {
  Start(3);
  SimMember* const leader = Leader();
  Load(Followers());
  bool handed_over = false;
  leader->strand().Post(
      [&] { leader->server().leadership().HandOver([&handed_over] { handed_over = true; }); });
  ASSERT_TRUE(RunUntil(kAtOnce, [&] { return handed_over; }));
  Crash(leader, CrashKind::kPowerOff);
  ExpectAllAnswered(kAtOnce);
}

TEST_F(LeaderScenario, RemovalThroughTheLeaderFailsNoRequest) {
  Start(3);
  Load(Followers());
  EXPECT_TRUE(Remove(Leader(), IdOf(Leader())).ok());
  RunFor(3 * kElectionTimeout);
  ExpectAllAnswered(kAtOnce);
}

TEST_F(LeaderScenario, RemovalThroughAFollowerFailsNoRequest) {
  Start(3);
  Load(Followers());
  EXPECT_TRUE(Remove(Follower(), IdOf(Leader())).ok());
  RunFor(3 * kElectionTimeout);
  ExpectAllAnswered(kAtOnce);
}

TEST_F(LeaderScenario, ARemovalOutlivesASilentSuccessor) {
  for (int silent = 0; silent < 4; ++silent) {
    Start(5);
    SimMember* const paused = Follower(silent);
    paused->SetPaused(true);
    EXPECT_TRUE(Remove(Leader(), IdOf(Leader())).ok()) << silent;
    paused->SetPaused(false);
    Finish();
  }
}

TEST_F(LeaderScenario, APromotionGoesOnToTheNextLeader) {
  for (const bool through_leader : {true, false}) {
    Start(3);
    SimMember* const through = through_leader ? Leader() : Follower(0);
    SimMember* const next = Follower(1);
    SimMember* const learner = sim_->cluster().AddMachine();
    const uint64_t id = AddMember(Leader(), learner, /*is_learner=*/true);
    absl::Status answer = absl::CancelledError("no answer");
    through->strand().Post([&answer, through, id] {
      through->server().members().Promote(
          id, [&answer](absl::Status status, const base::Reply&) { answer = std::move(status); });
    });
    RunFor(kAtOnce);
    ASSERT_TRUE(MoveLeader(Leader(), IdOf(next)).ok());
    Restart(learner);
    RunFor(3 * kElectionTimeout);
    EXPECT_TRUE(answer.ok()) << answer;
    Finish();
  }
}

// Had the leader committed its own removal, the other voter might never learn of that commit, and
// would wait for the vote of a member that has stopped.
TEST_F(LeaderScenario, TheLastVoterLeadsBeforeTheOtherIsRemoved) {
  Start(2);
  SimMember* const removed = Leader();
  SimMember* const last = Follower();
  const uint64_t id = IdOf(removed);
  removed->strand().Post([removed, id] {
    removed->server().members().Remove(id, [](const absl::Status&, const base::Reply&) {});
  });
  ASSERT_TRUE(RunUntil(kElectionTimeout, [&] {
    return removed->server().cluster().IsRemoved(id) || last->server().cluster().IsRemoved(id);
  }));
  EXPECT_TRUE(last->server().is_leader());
  Cut(removed, /*cut=*/true);
  Put(last, "k", "alone");
  Finish();
}

TEST_F(LeaderScenario, AStalledDiskFailsNoRequestThroughTheOthers) {
  Start(3);
  SimMember* const leader = Leader();
  Load(Followers());
  StallDisk(leader, absl::Seconds(10));
  RunFor(kElectionTimeout);
  ASSERT_NE(sim_->cluster().Leader(), nullptr);
  EXPECT_NE(sim_->cluster().Leader(), leader);
  RunFor(kElectionTimeout);
  ExpectAllAnswered(kElectionTimeout);
}

TEST_F(LeaderScenario, AStalledStorageMovesTheLeaderOnlyToOneThatWorks) {
  Start(3);
  SimMember* const leader = Leader();
  Load(Followers());
  leader->disk().StallFlushes(3 * kElectionTimeout);
  RunFor(kElectionTimeout);
  ASSERT_NE(sim_->cluster().Leader(), nullptr);
  EXPECT_NE(sim_->cluster().Leader(), leader);
  const uint64_t term = Term();
  for (SimMember* const each : sim_->cluster().Active()) {
    each->disk().StallFlushes(2 * kElectionTimeout);
  }
  RunFor(4 * kElectionTimeout);
  EXPECT_EQ(Term(), term);
  ExpectAllAnswered(3 * kElectionTimeout);
}

TEST_F(LeaderScenario, SlowDisksEverywhereMoveNoLeader) {
  Start(3);
  const uint64_t term = Term();
  for (const int sync_ms : {200, 600, 1500}) {
    for (SimMember* const each : sim_->cluster().Active()) {
      SlowDisk(each, absl::Milliseconds(sync_ms));
    }
    for (int put = 0; put < 100; ++put) {
      sim_->Send(Follower(), Client::Put("k", absl::StrCat(sync_ms, "-", put)), nullptr);
      RunFor(absl::Milliseconds(130));
    }
  }
  for (SimMember* const each : sim_->cluster().Active()) StallDisk(each, absl::Seconds(20));
  sim_->Send(Follower(), Client::Put("k", "stalled"), nullptr);
  RunFor(absl::Seconds(25));
  EXPECT_EQ(Term(), term);
  for (SimMember* const each : sim_->cluster().Active()) SlowDisk(each, absl::Milliseconds(1));
  Finish();
}

// Its client may have written a newer value through another member since.
TEST_F(LeaderScenario, AWriteThatWasGivenUpIsNotProposedAgain) {
  Start(3);
  SimMember* const leader = Leader();
  SimMember* const follower = Follower();
  Crash(leader, CrashKind::kPowerOff);
  Operation put = Client::Put("k", "given up");
  put.patience = kAtOnce;
  sim_->Send(follower, std::move(put), nullptr);
  Leader();
  RunFor(kElectionTimeout);
  EXPECT_EQ(Get(follower, "k").response.responses(0).response_range().kvs_size(), 0);
  Finish();
}

TEST_F(LeaderScenario, AKilledLeaderOfThreeIsReplacedAtOnce) {
  Start(3);
  const uint64_t term = Term();
  Load(Followers());
  Crash(Leader());
  RunFor(kAtOnce);
  EXPECT_EQ(Term(), term + 1);
  ExpectAllAnswered(kAtOnce);
}

TEST_F(LeaderScenario, TheSuccessorOfAKilledLeaderIsExpected) {
  Start(3);
  SimMember* const follower = Follower();
  for (SimMember* const each : Followers()) SlowDisk(each, absl::Milliseconds(20));
  Crash(Leader());
  ASSERT_TRUE(RunUntil(kAtOnce, [&] { return !follower->server().has_leader(); }));
  EXPECT_TRUE(follower->server().expects_leader());
  Finish();
}

TEST_F(LeaderScenario, KilledLeadersOfFiveSplitNoVote) {
  Start(5);
  for (int round = 0; round < 30; ++round) {
    SimMember* const leader = Leader();
    const uint64_t term = Term();
    sim_->Send(leader, Client::Put("k", absl::StrCat("under-way-", round)), nullptr);
    RunFor(absl::Microseconds(100 * round));
    Crash(leader);
    RunFor(kAtOnce);
    ASSERT_NE(sim_->cluster().Leader(), nullptr) << round;
    EXPECT_EQ(Term(), term + 1) << round;
    Restart(leader);
    RunFor(2 * kElectionTimeout);
  }
  Finish();
}

TEST_F(LeaderScenario, AFollowerWithAStalledDiskDoesNotStandInAFailover) {
  for (int stalled = 0; stalled < 4; ++stalled) {
    Start(5);
    SimMember* const leader = Leader();
    StallDisk(Follower(stalled), absl::Seconds(5));
    Put(leader, "k", "v");
    RunFor(kElectionTimeout / 2);
    Crash(leader);
    RunFor(3 * kAtOnce);
    EXPECT_NE(sim_->cluster().Leader(), nullptr) << stalled;
    Finish();
  }
}

TEST_F(LeaderScenario, ASilentLeaderTakesTheElectionTimeoutAndFailsNoRequest) {
  Start(3);
  SimMember* const leader = Leader();
  Load(Followers());
  Crash(leader, CrashKind::kPowerOff);
  RunFor(kElectionTimeout * 0.8);
  EXPECT_EQ(sim_->cluster().Leader(), nullptr);
  Leader();
  ExpectAllAnswered(4 * kElectionTimeout);
}

TEST_F(LeaderScenario, OneBrokenLinkDeposesNoLeader) {
  Start(3);
  SimMember* const leader = Leader();
  SimMember* const follower = Follower();
  const uint64_t term = Term();
  Load(sim_->cluster().Active());
  for (int reset = 0; reset < 10; ++reset) {
    sim_->network().Reset(leader->index(), follower->index());
    RunFor(kElectionTimeout / 4);
  }
  EXPECT_EQ(Term(), term);
  ExpectAllAnswered(2 * kAtOnce);
}

// The put may be in the image, so it must not be proposed again.
TEST_F(LeaderScenario, AnImageHidesTheFateOfAWrite) {
  Start(3, [](MemberSettings* settings) {
    settings->flags.snapshot_count_entries = 5;
    settings->flags.snapshot_catchup_entries = 1;
  });
  SimMember* const leader = Leader();
  SimMember* const deaf = Follower(0);
  SimMember* const other = Follower(1);
  for (const SimMember* const from : {leader, other}) {
    sim_->network().Cut(from->index(), deaf->index(), /*cut=*/true);
  }
  Operation put;
  sim_->Send(deaf, Client::Put("k", "once"), [&put](const Operation& answered) { put = answered; });
  PutMany(leader, 20);
  ASSERT_TRUE(MoveLeader(leader, IdOf(other)).ok());
  PutMany(other, 20);
  sim_->network().RestoreAll();
  ASSERT_TRUE(RunUntil(3 * kElectionTimeout, [&put] { return put.result != Result::kPending; }));
  EXPECT_THAT(put.error, HasSubstr("possibly due to previous leader failure"));
  Finish();
}

}  // namespace
}  // namespace etcdd::sim
