// Upstream's tests of members that are paused, restarted, cut off and replaced while the cluster's
// membership is on record somewhere: in a log, an image or a backend. README.md has the table.

#include <string>

#include "gtest/gtest.h"
#include "tests/sim/scenario.h"

namespace etcdd::sim {
namespace {

// Issue 2746, with five members and with three: who joins after a removal that only images and
// backends remember must not meet the removed member again.
TEST_F(Scenario, Issue2746JoiningAfterARemovalAndASnapshot) {
  for (const int members : {5, 3}) {
    Start(members, SmallLogs);
    RemoveAndWait(Follower());
    if (HasFatalFailure()) return;
    PutMany(Leader(), 60);
    SimMember* const joined = Grow();
    ASSERT_NE(joined, nullptr);
    EXPECT_GT(probe("image received"), 0);
    EXPECT_EQ(joined->server().cluster().removed_ids().size(), 1u);
    EXPECT_EQ(joined->server().cluster().members().size(), static_cast<size_t>(members));
    Finish();
  }
}

// TestConcurrentRemoveMember: the same member and another one, at once.
TEST_F(Scenario, ConcurrentRemovals) {
  Start(5);
  SimMember* const first = Follower(0);
  SimMember* const second = Follower(1);
  int answers = 0;
  for (SimMember* const gone : {first, second, first}) {
    const uint64_t id = IdOf(gone);
    for (SimMember* const through : {Leader(), Follower(2)}) {
      through->strand().Post([through, id, &answers] {
        through->server().members().Remove(id,
                                           [&answers](absl::Status, std::string) { ++answers; });
      });
    }
  }
  ASSERT_TRUE(RunUntil(absl::Seconds(20), [&] { return answers == 6; }));
  // Raft leaves out a change that comes while another one is under way.
  for (SimMember* const gone : {first, second}) {
    if (!RunUntil(absl::Seconds(6), [&] { return gone->retired(); })) RemoveAndWait(gone);
    if (HasFatalFailure()) return;
  }
  PutMany(Leader(), 3);
  Finish();
}

// TestRemoveMemberAndWALReplay: members that apply the removal again at their start.
TEST_F(Scenario, RemovalIsReplayedFromTheLog) {
  Start(3);
  RemoveAndWait(Follower());
  if (HasFatalFailure()) return;
  for (int round = 0; round < 3; ++round) {
    for (SimMember* const member : sim_->cluster().Active()) {
      Crash(member, CrashKind::kPowerOff);
      Restart(member);
    }
    PutMany(Leader(), 3);
  }
  Finish();
}

// The leader's heartbeats arrive before the member can answer, as when its list still has an old
// URL of the leader. Its first proposal is lost, and would time out only after 7 s.
TEST_F(Scenario, MemberThatHearsItsLeaderBeforeItReachesItDoesNotWaitToPublish) {
  Start(3);
  SimMember* const leader = Leader();
  SimMember* const follower = Follower();
  Crash(follower);
  sim_->network().Cut(follower->index(), leader->index(), true);
  Restart(follower);
  ASSERT_TRUE(RunUntil(absl::Seconds(2), [&] { return follower->server().has_leader(); }));
  RunFor(absl::Milliseconds(300));
  ASSERT_FALSE(follower->ready());
  // The real transport reports each POST that fails, and the simulated one only some.
  follower->strand().Post(
      [follower, id = IdOf(leader)] { follower->server().events().OnUnreachable(id); });
  sim_->network().Cut(follower->index(), leader->index(), false);
  EXPECT_TRUE(RunUntil(absl::Seconds(1), [&] { return follower->ready(); }));
  Finish();
}

// TestRemoveNonExistingMember.
TEST_F(Scenario, RemovalOfNobodyHarmsNobody) {
  Start(3);
  EXPECT_EQ(Remove(Leader(), 12345).message(), "etcdserver: member not found");
  for (const auto& member : sim_->cluster().members()) Crash(member.get());
  for (const auto& member : sim_->cluster().members()) Restart(member.get());
  PutMany(Leader(), 3);
  Finish();
}

// TestReproduce20340: a cluster whose members all began as learners restarts after a removal.
TEST_F(Scenario, Issue20340PromotedLearnersRestartAfterARemoval) {
  Start(1, SmallLogs);
  for (int i = 0; i < 2; ++i) {
    SimMember* const learner = Grow(/*is_learner=*/true);
    ASSERT_NE(learner, nullptr);
    const absl::Status promoted = Promote(Leader(), IdOf(learner));
    ASSERT_TRUE(promoted.ok()) << promoted.ToString();
    RunFor(absl::Seconds(6));
  }
  RemoveAndWait(&member(0));
  if (HasFatalFailure()) return;
  PutMany(Leader(), 30);
  for (SimMember* const member : sim_->cluster().Active()) Crash(member);
  for (SimMember* const member : sim_->cluster().Active()) Restart(member);
  EXPECT_EQ(Leader()->server().cluster().Voters().size(), 2u);
  PutMany(Leader(), 3);
  Finish();
}

// TestIssue20271: one image after the other, the link cut while each is being taken in.
TEST_F(Scenario, Issue20271TwoImagesInARow) {
  Start(3, SmallLogs);
  SimMember* const slow = Follower();
  DiskSpeed crawling;
  crawling.sync_min = absl::Milliseconds(50);
  crawling.sync_max = absl::Milliseconds(200);
  for (int round = 0; round < 6; ++round) {
    Cut(slow, true);
    PutMany(Leader(slow), 60);
    slow->disk().set_speed(crawling);
    Cut(slow, false);
    RunFor(absl::Milliseconds(300 + 150 * round));
    Cut(slow, true);
    PutMany(Leader(slow), 60);
    Cut(slow, false);
    RunFor(absl::Seconds(1));
    slow->disk().set_speed({});
    RunFor(absl::Seconds(3));
  }
  Finish();
  EXPECT_GE(probe("image received"), 6);
}

// A large image on a slow disk is taken in for minutes, and the cluster writes on: the entries
// behind it are still there when the member asks for them. Else it would get image after image, for
// ever.
TEST_F(Scenario, OneImageIsEnoughHoweverLongItTakes) {
  Start(3, SmallLogs);
  SimMember* const slow = Follower();
  Cut(slow, true);
  PutMany(Leader(slow), 60);
  DiskSpeed crawling;
  crawling.sync_min = absl::Seconds(10);
  crawling.sync_max = absl::Seconds(12);
  slow->disk().set_speed(crawling);
  Cut(slow, false);
  for (int second = 0; second < 90; ++second) {
    PutMany(Leader(), 2);
    RunFor(absl::Seconds(1));
  }
  slow->disk().set_speed({});
  RunFor(absl::Minutes(2));  // what was begun on the slow disk ends there
  Finish();
  EXPECT_EQ(probe("image received"), 1);
}

// TestPauseMember, TestRestartMember: each member in turn.
TEST_F(Scenario, EachMemberPausedAndRestarted) {
  Start(5);
  StartClients();
  for (int i = 0; i < 5; ++i) {
    member(i).SetPaused(true);
    RunFor(absl::Seconds(2));
    member(i).SetPaused(false);
    RunFor(absl::Seconds(1));
    Crash(&member(i));
    RunFor(absl::Seconds(2));
    Restart(&member(i));
    RunFor(absl::Seconds(1));
  }
  Finish();
}

// TestNetworkPartition5MembersLeaderInMajority: the leader stays.
TEST_F(Scenario, FiveMembersWithTheLeaderInTheMajority) {
  Start(5);
  SimMember* const leader = Leader();
  const uint64_t term = leader->server().raft_term();
  SimMember* const cut[] = {Follower(0), Follower(1)};
  for (SimMember* const member : cut) Cut(member, true);
  PutMany(leader, 5);
  RunFor(absl::Seconds(5));
  for (SimMember* const member : cut) Cut(member, false);
  PutMany(leader, 5);
  EXPECT_EQ(Leader(), leader);
  EXPECT_EQ(leader->server().raft_term(), term);
  Finish();
}

// TestTransferLeadershipWithLearner: nobody but a learner could take over; the stop does not wait.
TEST_F(Scenario, StopWithNobodyButALearnerDoesNotWait) {
  Start(1);
  ASSERT_NE(Grow(/*is_learner=*/true), nullptr);
  SimMember* const leader = Leader();
  bool done = false;
  leader->strand().Post(
      [leader, &done] { leader->server().leadership().HandOver([&done] { done = true; }); });
  EXPECT_TRUE(RunUntil(absl::Milliseconds(100), [&] { return done; }));
  Finish();
}

}  // namespace
}  // namespace etcdd::sim
