// Healthy clusters whose members are far apart: no fixed time may fail them.

#include <vector>

#include "gtest/gtest.h"
#include "tests/sim/scenario.h"

namespace etcdd::sim {
namespace {

constexpr Distance kOverseas{absl::Milliseconds(350), absl::Milliseconds(3500)};
constexpr Distance kFarthest{absl::Seconds(2), absl::Seconds(10)};

void TinyLogs(MemberSettings* settings) {
  settings->flags.snapshot_count_entries = 10;
  settings->flags.snapshot_catchup_entries = 2;
}

class FarScenario : public Scenario {
 protected:
  bool CatchesUp(SimMember* member) {
    const int64_t revision = Leader()->server().store().revision();
    return RunUntil(absl::Minutes(10), [member, revision] {
      return member->ready() && !member->has_damage_note() &&
             member->server().store().revision() >= revision;
    });
  }
};

TEST_F(FarScenario, ReadOnAFollowerTakesTwoRoundTrips) {
  StartFar(3, kOverseas);
  Put(Leader(), "k", "v");
  const Operation get = Get(Follower(), "k");
  EXPECT_GE(get.end - get.call, 2 * kOverseas.round_trip);
  EXPECT_LT(get.end - get.call, 3 * kOverseas.round_trip);
  Finish();
}

// The operator has left the timeouts as they are, so each question is repeated before its answer.
TEST_F(FarScenario, ReadSucceedsThoughItIsAskedAgain) {
  Start(3);
  SetRoundTrip(absl::Milliseconds(350));
  Get(Follower(), "k");
  SetRoundTrip(absl::ZeroDuration());
  Finish();
}

TEST_F(FarScenario, ReadsOutliveAChangeOfLeader) {
  StartFar(3, kOverseas);
  std::vector<Operation> reads;
  size_t sent = 0;
  for (const bool planned : {true, false}) {
    SimMember* const leader = Leader();
    SimMember* const follower = Follower(0);
    const uint64_t target = IdOf(Follower(1));
    if (planned) {
      leader->strand().Post([leader, target] {
        leader->server().leadership().Move(target, [](const absl::Status&, const base::Reply&) {});
      });
    } else {
      Crash(leader);
    }
    for (int i = 0; i < 20; ++i, ++sent) {
      sim_->Send(follower, Client::Read("k", "", /*serializable=*/false),
                 [&reads](const Operation& read) { reads.push_back(read); });
      RunFor(absl::Milliseconds(100));
    }
    ASSERT_TRUE(RunUntil(absl::Minutes(1), [&] { return reads.size() == sent; }));
    EXPECT_NE(Leader(), leader);
  }
  for (const Operation& read : reads) EXPECT_EQ(read.result, Result::kOk) << read.Describe();
  Finish();
}

TEST_F(FarScenario, MembersLearnEachOthersVersions) {
  StartFar(3, kFarthest);
  EXPECT_TRUE(RunUntil(absl::Minutes(1),
                       [this] { return member(0).server().cluster().version() == "3.7.0"; }));
  Finish();
}

TEST_F(FarScenario, MemberJoinsAndGetsAnImage) {
  StartFar(3, kFarthest, TinyLogs);
  PutMany(Leader(), 30);
  SimMember* const joined = Grow(/*is_learner=*/true);
  ASSERT_TRUE(CatchesUp(joined));
  EXPECT_GT(probe("image received"), 0);
  EXPECT_EQ(probe("join refused"), 0);
  EXPECT_TRUE(Promote(Follower(), IdOf(joined)).ok());
  Finish();
}

TEST_F(FarScenario, DamagedMembersAreRepaired) {
  StartFar(3, kFarthest, TinyLogs);
  PutMany(Leader(), 30);
  SimMember* const damaged = Follower();
  Crash(damaged);
  damaged->disk().BreakStorage();
  Restart(damaged);
  ASSERT_TRUE(CatchesUp(damaged));
  EXPECT_EQ(probe("storage healed"), 1);
  Crash(damaged);
  damaged->disk().LoseLogEnd();
  Restart(damaged);
  ASSERT_TRUE(CatchesUp(damaged));
  EXPECT_EQ(probe("log healed"), 1);
  Finish();
}

TEST_F(FarScenario, LongestElectionTimeoutWithSlowDisks) {
  StartFar(3, {absl::Seconds(2), absl::Seconds(50)}, TinyLogs);
  for (int i = 0; i < 3; ++i) SlowDisk(&member(i), absl::Seconds(2));
  JudgeProgress();
  StartClients();
  RunFor(absl::Minutes(10));
  Crash(Leader());
  RunFor(absl::Minutes(20));
  Finish();
  EXPECT_GT(probe("progress judged of a write"), 0);
}

TEST_F(FarScenario, NameOfADeadMemberHangs) {
  Start(3);
  SimMember* const dead = Follower();
  Crash(dead);
  HangName(dead, /*hangs=*/true);
  SimMember* const restarted = Leader();
  Crash(restarted);
  Restart(restarted);
  JudgeProgress();
  StartClients();
  RunFor(absl::Seconds(30));
  EXPECT_GT(probe("question waits for a name"), 0);
  Finish();
  EXPECT_GT(probe("progress judged of a write"), 0);
}

}  // namespace
}  // namespace etcdd::sim
