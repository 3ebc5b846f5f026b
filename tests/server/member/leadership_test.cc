// How a leader of three gives the leadership away, and what is said while nobody has it.

#include "server/member/cluster/leadership.h"

#include <memory>
#include <string>

#include "absl/strings/str_cat.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "server/base/api_error.h"
#include "tests/server/member/part_fixture.h"

namespace etcdd::server {
namespace {

using base::ErrorId;
using ::testing::ElementsAre;
using ::testing::IsEmpty;

constexpr absl::Duration kElection = absl::Seconds(1);

class LeadershipTest : public PartTest {
 protected:
  LeadershipTest() {
    AddMember(4, /*is_learner=*/true);
    leadership_.Start();
    leadership_.OnLeader(kSelf);
  }
  void Advance(absl::Duration time) {
    clock_.AdvanceBy(time);
    leadership_.OnTick();
  }

  raft::NodeStatus raft_{.id = kSelf,
                         .hard_state = {.commit = 9},
                         .soft_state = {},
                         .last_index = 9,
                         .conf_state = {},
                         .peers = {{.id = kSelf, .match = 9},
                                   {.id = 2, .match = 9},
                                   {.id = 3, .match = 9},
                                   {.id = 4, .learner = true, .match = 9}}};
  uint64_t preferred_ = 0;
  uint64_t broken_ = 0;
  Leadership leadership_{
      {&strand_, &clock_, &cluster_, &network_, &metrics_, &core_, [](auto done) { done(); },
       [this] { return raft_; }, [] { return absl::ZeroDuration(); },
       [this](uint64_t id) { return id == preferred_ ? 1U : 0U; },
       [this](uint64_t id) {
         return id == broken_ ? Leadership::Serves::kNothing : Leadership::Serves::kAll;
       }},
      {kElection, absl::Seconds(7)}};
};

TEST_F(LeadershipTest, AClientMovesItToAVoter) {
  leadership_.Move(4, Record());
  EXPECT_TRUE(base::IsApiError(answer_, ErrorId::kBadLeaderTransferee)) << answer_;
  leadership_.Move(3, Record());
  EXPECT_THAT(core_.transfers, ElementsAre(3));
  leadership_.OnLeader(raft::kNoNode);
  EXPECT_TRUE(absl::IsUnknown(answer_)) << answer_;
  leadership_.OnLeader(3);
  EXPECT_TRUE(answer_.ok()) << answer_;
  core_.leads = false;
  leadership_.Move(2, Record());
  EXPECT_TRUE(base::IsApiError(answer_, ErrorId::kNotLeader)) << answer_;
}

TEST_F(LeadershipTest, AMoveThatNobodyTakesEndsWithTheRequestsTime) {
  leadership_.Move(2, Record());
  Advance(absl::Seconds(6));
  EXPECT_EQ(answer_.message(), "not answered");
  Advance(absl::Seconds(1));
  EXPECT_EQ(answer_.message(), "etcdserver: request timed out, leader transfer took too long");
}

TEST_F(LeadershipTest, AStopWaitsForTheNextLeader) {
  bool done = false;
  leadership_.HandOver([&done] { done = true; });
  ASSERT_THAT(core_.transfers, ElementsAre(2));
  Advance(kElection / 2);
  EXPECT_FALSE(done);
  leadership_.OnLeader(2);
  strand_.RunReady();
  EXPECT_TRUE(done);
}

TEST_F(LeadershipTest, AStopTriesTheHighestPriorityFirst) {
  preferred_ = 3;
  leadership_.HandOver([] {});
  Advance(kElection);
  EXPECT_THAT(core_.transfers, ElementsAre(3, 2));
}

TEST_F(LeadershipTest, AVoterThatCannotServeIsNoSuccessorWhateverItsPriority) {
  preferred_ = broken_ = 2;
  leadership_.HandOver([] {});
  EXPECT_THAT(core_.transfers, ElementsAre(3));
}

TEST_F(LeadershipTest, AStalledLeaderHandsOverOnceAFollowerIsBackThoughNoEntryFollows) {
  raft_.last_index = raft_.peers[1].match = 10;
  for (int tick = 0; tick < 200; ++tick) {
    leadership_.OnHeartbeatAnswer(2);
    leadership_.OnHeartbeatAnswer(4);
    Advance(kElection / 10);
  }
  ASSERT_THAT(core_.transfers, IsEmpty());
  raft_.hard_state.commit = raft_.peers[2].match = 10;
  leadership_.OnHeartbeatAnswer(3);
  Advance(kElection / 10);
  EXPECT_THAT(core_.transfers, ElementsAre(2));
}

TEST_F(LeadershipTest, ALeaderStaysIfTheOthersAnsweredAndTheirDisksTookAsLong) {
  raft_.last_index = 10;
  for (int tick = 0; tick < 300; ++tick) {
    if (tick == 200) raft_.hard_state.commit = raft_.peers[1].match = raft_.peers[2].match = 10;
    leadership_.OnHeartbeatAnswer(2);
    leadership_.OnHeartbeatAnswer(3);
    Advance(kElection / 10);
  }
  EXPECT_THAT(core_.transfers, IsEmpty());
}

TEST_F(LeadershipTest, AVoterThatLagsIsNoSuccessor) {
  raft_.peers[1].match = 8;
  leadership_.HandOver([] {});
  EXPECT_THAT(core_.transfers, ElementsAre(3));
}

TEST_F(LeadershipTest, AStopWaitsForNobodyWhoIsOutOfReach) {
  leadership_.OnHeartbeatAnswer(2);
  transport_.active_since = std::nullopt;
  bool done = false;
  leadership_.HandOver([&done] { done = true; });
  EXPECT_TRUE(done);
  EXPECT_THAT(core_.transfers, IsEmpty());
}

TEST_F(LeadershipTest, ALeaderThatCannotDialTransfersToAVoterThatAnswersHeartbeats) {
  transport_.active_since = std::nullopt;
  leadership_.OnHeartbeatAnswer(2);
  Advance(kElection);
  leadership_.OnHeartbeatAnswer(3);
  leadership_.HandOver([] {});
  leadership_.Move(2, Record());
  EXPECT_THAT(core_.transfers, ElementsAre(3));
  leadership_.OnHeartbeatAnswer(2);
  leadership_.OnTick();
  EXPECT_THAT(core_.transfers, ElementsAre(3, 2));
}

// Its service has ended, and raft goes on for the next leader's sake.
TEST_F(LeadershipTest, WhoGivesUpStaysForTheVote) {
  core_.is_stopped = true;
  bool done = false;
  leadership_.GiveUp([&done] { done = true; });
  EXPECT_THAT(core_.transfers, ElementsAre(2));
  EXPECT_TRUE(leadership_.giving_up());
  leadership_.OnSuccessor();
  clock_.AdvanceBy(absl::Milliseconds(200));
  EXPECT_FALSE(done);
  clock_.AdvanceBy(absl::Milliseconds(200));
  EXPECT_TRUE(done);
  EXPECT_FALSE(leadership_.giving_up());
}

TEST_F(LeadershipTest, WhoGivesUpWaitsNoLongerThanAnElection) {
  int done = 0;
  leadership_.GiveUp([&done] { ++done; });
  clock_.AdvanceBy(kElection);
  EXPECT_EQ(done, 1);
  leadership_.OnSuccessor();
  clock_.AdvanceBy(kElection);
  EXPECT_EQ(done, 1);
}

TEST_F(LeadershipTest, ATimeoutTellsWhatWasWrong) {
  clock_.AdvanceBy(absl::Seconds(10));
  const absl::Duration before = clock_.Monotonic();
  EXPECT_TRUE(base::IsApiError(leadership_.TimeoutStatus(before), ErrorId::kTimeout));
  transport_.active_since = std::nullopt;
  EXPECT_TRUE(
      base::IsApiError(leadership_.TimeoutStatus(before), ErrorId::kTimeoutDueToConnectionLost));
  clock_.AdvanceBy(absl::Seconds(1));
  leadership_.OnLeader(2);
  EXPECT_TRUE(
      base::IsApiError(leadership_.TimeoutStatus(before), ErrorId::kTimeoutDueToLeaderFail));
  leadership_.OnLeader(raft::kNoNode);
  EXPECT_TRUE(base::IsApiError(leadership_.TimeoutStatus(clock_.Monotonic()), ErrorId::kTimeout));
}

}  // namespace
}  // namespace etcdd::server
