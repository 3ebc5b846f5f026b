#include "server/member/cluster/leader_priority.h"

#include "gtest/gtest.h"
#include "tests/server/member/part_fixture.h"

namespace etcdd::server {
namespace {

// This member has priority 5. Member 2 leads, and like member 3 it tells no priority.
class LeaderPriorityTest : public PartTest {
 protected:
  static constexpr int kNever = 5000;

  LeaderPriorityTest() {
    for (uint64_t id = kSelf; id <= 3; ++id) {
      MemberFacts& member = facts_.members.emplace_back();
      member.id = id;
      member.is_reachable = true;
    }
    FactsOf(1).leader_priority = 5;
    Elect(2);
    priority_.OnTick();
  }
  MemberFacts& FactsOf(uint64_t id) { return facts_.members[id - 1]; }
  void Elect(uint64_t leader) {
    ++core_.term;
    priority_.OnLeader(leader);
  }
  int SecondsUntilItAsks() {
    core_.transfers.clear();
    int seconds = 0;
    for (; seconds < kNever && core_.transfers.empty(); ++seconds) {
      clock_.AdvanceBy(absl::Seconds(1));
      priority_.OnTick();
    }
    return seconds;
  }

  ClusterFacts facts_;
  bool can_lead_ = true;
  LeaderPriority priority_{{&clock_, &core_, &facts_, [this] { return can_lead_; }},
                           {kSelf, 5, absl::Seconds(1)}};
};

TEST_F(LeaderPriorityTest, TheWaitDoublesUntilALeaderHasLasted) {
  for (const int seconds : {10, 10, 20, 40, 80}) EXPECT_EQ(SecondsUntilItAsks(), seconds);
  Elect(kSelf);
  EXPECT_EQ(SecondsUntilItAsks(), kNever);
  Elect(2);
  EXPECT_EQ(SecondsUntilItAsks(), 10);
}

TEST_F(LeaderPriorityTest, ARestartDoesNotShortenTheWait) {
  FactsOf(2).priority_transfers = 4;
  EXPECT_EQ(SecondsUntilItAsks(), 80);
}

TEST_F(LeaderPriorityTest, ATransferIsKeptEvenIfItsVoteComesLate) {
  Elect(3);
  priority_.OnTransfer(3, core_.term);
  EXPECT_EQ(SecondsUntilItAsks(), 300);
}

TEST_F(LeaderPriorityTest, ALeaderThatKeepsResigningReturnsLaterEachTime) {
  for (const int seconds : {300, 600, 1200}) {
    Elect(kSelf);
    EXPECT_EQ(SecondsUntilItAsks(), kNever);
    priority_.OnTransfer(2, core_.term + 1);
    Elect(2);
    EXPECT_EQ(SecondsUntilItAsks(), seconds);
  }
}

TEST_F(LeaderPriorityTest, AnElectionEndsAKeptTransfer) {
  priority_.OnTransfer(3, core_.term + 1);
  Elect(3);
  Elect(2);
  EXPECT_EQ(SecondsUntilItAsks(), 10);
}

TEST_F(LeaderPriorityTest, ItYieldsToAnEqualLeaderAndToAFitRival) {
  FactsOf(2).leader_priority = 5;
  EXPECT_EQ(SecondsUntilItAsks(), kNever);
  FactsOf(2).leader_priority = 4;
  FactsOf(3).leader_priority = 6;
  FactsOf(3).is_fit_to_lead = true;
  EXPECT_EQ(SecondsUntilItAsks(), kNever);
  FactsOf(3).is_fit_to_lead = false;
  EXPECT_EQ(SecondsUntilItAsks(), 1);
}

TEST_F(LeaderPriorityTest, ItMustBeHealthyAndCaughtUp) {
  core_.read_status = absl::DeadlineExceededError("it lags");
  EXPECT_EQ(SecondsUntilItAsks(), kNever);
  core_.read_status = absl::OkStatus();
  can_lead_ = false;
  EXPECT_EQ(SecondsUntilItAsks(), kNever);
  can_lead_ = true;
  for (const auto fault : {&MemberFacts::has_corruption_alarm, &MemberFacts::certificate_is_expired,
                           &MemberFacts::cannot_serve, &MemberFacts::disk_is_slow,
                           &MemberFacts::key_memory_is_full, &MemberFacts::is_behind}) {
    FactsOf(1).*fault = true;
    EXPECT_EQ(SecondsUntilItAsks(), kNever);
    FactsOf(1).*fault = false;
    FactsOf(3).*fault = true;
  }
  EXPECT_EQ(SecondsUntilItAsks(), 10);
}

TEST_F(LeaderPriorityTest, ItMustReachTheVotersThatTheLeaderReaches) {
  FactsOf(3).is_reachable = false;
  FactsOf(2).reaches = {3};
  EXPECT_EQ(SecondsUntilItAsks(), kNever);
  FactsOf(2).reaches.clear();
  EXPECT_EQ(SecondsUntilItAsks(), 10);
}

}  // namespace
}  // namespace etcdd::server
