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
      v1::MemberOverview& member = *overview_.add_members();
      member.set_id(id);
      member.set_is_reachable(true);
    }
    VitalsOf(1).set_leader_priority(5);
    Elect(2);
    priority_.OnTick();
  }
  v1::Vitals& VitalsOf(int id) { return *overview_.mutable_members(id - 1)->mutable_vitals(); }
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

  v1::OverviewResponse overview_;
  bool can_lead_ = true;
  LeaderPriority priority_{{&clock_, &core_, &overview_, [this] { return can_lead_; }},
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
  VitalsOf(2).set_priority_transfers(4);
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
  VitalsOf(2).set_leader_priority(5);
  EXPECT_EQ(SecondsUntilItAsks(), kNever);
  VitalsOf(2).set_leader_priority(4);
  VitalsOf(3).set_leader_priority(6);
  VitalsOf(3).set_is_fit_to_lead(true);
  EXPECT_EQ(SecondsUntilItAsks(), kNever);
  VitalsOf(3).set_is_fit_to_lead(false);
  EXPECT_EQ(SecondsUntilItAsks(), 1);
}

TEST_F(LeaderPriorityTest, ItMustBeHealthyAndCaughtUp) {
  core_.read_status = absl::DeadlineExceededError("it lags");
  EXPECT_EQ(SecondsUntilItAsks(), kNever);
  core_.read_status = absl::OkStatus();
  can_lead_ = false;
  EXPECT_EQ(SecondsUntilItAsks(), kNever);
  can_lead_ = true;
  v1::Condition& slow = *overview_.add_conditions();
  slow.set_name("disk_slow");
  slow.set_member_id(kSelf);
  EXPECT_EQ(SecondsUntilItAsks(), kNever);
  slow.set_member_id(3);
  EXPECT_EQ(SecondsUntilItAsks(), 10);
}

TEST_F(LeaderPriorityTest, ItMustReachTheVotersThatTheLeaderReaches) {
  overview_.mutable_members(2)->set_is_reachable(false);
  v1::Link& link = *VitalsOf(2).add_links();
  link.set_member_id(3);
  EXPECT_EQ(SecondsUntilItAsks(), kNever);
  link.set_error("down");
  EXPECT_EQ(SecondsUntilItAsks(), 10);
}

}  // namespace
}  // namespace etcdd::server
