// Electing at once when the leader is known to be gone, and proposals that carry their term.

#include <algorithm>
#include <numeric>
#include <vector>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/raft/cluster.h"
#include "tests/raft/test_node.h"

namespace etcdd::raft {
namespace {

using testing::ElementsAre;
using testing::IsEmpty;

void AsServer(Config* config) {
  config->pre_vote = true;
  config->check_quorum = true;
  config->proposals_carry_term = true;
}

void WithoutPreVote(Config* config) { config->check_quorum = true; }

// Node 1 led and is cut off. The others learn it in this order; `together`: before any message.
void LoseLeader(Cluster& cluster, const std::vector<NodeId>& order, bool together) {
  cluster.Isolate(1);
  for (const NodeId id : order) {
    cluster[id].raft().ReportLeaderGone(1);
    if (!together) cluster.Settle();
  }
  cluster.Settle();
}

// Only node `ahead`, if any, has the leader's last entry.
void ExpectOneElection(void (*configure)(Config*), const std::vector<NodeId>& order, NodeId ahead,
                       bool together) {
  SCOPED_TRACE(testing::PrintToString(order) + " ahead " + testing::PrintToString(ahead));
  Cluster cluster(order.size() + 1, configure);
  cluster.Elect(1);
  const uint64_t term = cluster[1].raft().term();
  cluster.drop = [ahead](const Message& message) { return message.to != ahead; };
  ASSERT_TRUE(cluster.Propose(1, "last").ok());
  cluster.drop = nullptr;
  LoseLeader(cluster, order, together);
  const NodeId leader = cluster.Leader();
  ASSERT_NE(leader, 1u);
  EXPECT_EQ(cluster[leader].raft().term(), term + 1);
}

TEST(Failover, NeedsNoTickAndOneTermInEveryOrder) {
  for (const NodeId size : {3u, 4u, 5u}) {
    std::vector<NodeId> order(size - 1);
    std::iota(order.begin(), order.end(), 2);
    do {
      for (NodeId ahead = 1; ahead <= size; ++ahead) {
        for (const bool together : {false, true}) {
          ExpectOneElection(AsServer, order, ahead, together);
          ExpectOneElection(WithoutPreVote, order, ahead, together);
        }
      }
    } while (std::ranges::next_permutation(order).found);
  }
}

TEST(Failover, AMajoritySufficesWhenAnotherVoterIsDown) {
  Cluster cluster(5, AsServer);
  cluster.Elect(1);
  cluster.Isolate(5);
  LoseLeader(cluster, {4, 3, 2}, /*together=*/false);
  EXPECT_EQ(cluster.Leader(), 1u);
  cluster.Tick(2);
  EXPECT_EQ(cluster.Leader(), 2u);
}

TEST(Failover, OneFalseReportDeposesNobody) {
  for (auto* configure : {AsServer, WithoutPreVote}) {
    Cluster cluster(3, configure);
    cluster.Elect(1);
    const uint64_t term = cluster[1].raft().term();
    for (int tick = 0; tick < 30; ++tick) {
      cluster[2].raft().ReportLeaderGone(1);
      cluster.Settle();
      cluster.Tick();
    }
    EXPECT_EQ(cluster.Leader(), 1u);
    EXPECT_EQ(cluster[2].raft().term(), term);
  }
}

TEST(Failover, AReportOfAnotherMemberChangesNothing) {
  Cluster cluster(3, AsServer);
  cluster.Elect(1);
  cluster[2].raft().ReportLeaderGone(3);
  cluster[1].raft().ReportLeaderGone(1);
  EXPECT_THAT(cluster[2].Run(), IsEmpty());
  EXPECT_EQ(cluster[2].raft().leader(), 1u);
  EXPECT_EQ(cluster[1].raft().state(), StateType::kLeader);
}

TEST(Failover, LostPreVotesAreRepeatedAtTheNextTick) {
  Cluster cluster(3, AsServer);
  cluster.Elect(1);
  cluster.drop = [](const Message&) { return true; };
  LoseLeader(cluster, {2, 3}, /*together=*/true);
  cluster.drop = nullptr;
  cluster.TickOne(2);
  EXPECT_EQ(cluster.Leader(), 2u);
}

// So it is beside members of etcd, which know no such report.
TEST(Failover, AVoterWithoutTheReportElectsAfterTheUsualTimeout) {
  Cluster cluster(3, AsServer);
  cluster.Elect(1);
  LoseLeader(cluster, {2}, /*together=*/true);
  cluster.Tick(9);
  EXPECT_EQ(cluster.Leader(), 1u);
  cluster.Tick(30);
  EXPECT_THAT(cluster.Leader(), testing::AnyOf(2u, 3u));
}

TEST(Failover, ARivalThatDiesTooHoldsUpNobodyForLong) {
  Cluster cluster(5, AsServer);
  cluster.Elect(1);
  cluster.drop = [](const Message& message) { return message.to == 2; };
  LoseLeader(cluster, {2, 3, 4, 5}, /*together=*/true);
  cluster.Isolate(2);
  cluster.Tick(40);
  EXPECT_THAT(cluster.Leader(), testing::AnyOf(3u, 4u, 5u));
}

TEST(ProposalWithTerm, EntersTheLogInThatTermOrNever) {
  Cluster cluster(3, AsServer);
  cluster.Elect(1);
  ASSERT_TRUE(cluster.Propose(2, "in time").ok());
  ASSERT_TRUE(cluster[2].Propose("late").ok());
  const Message late = Select(cluster[2].Run(), MessageType::kProp).at(0);
  // It reaches the old leader as a follower, and again once that leads anew.
  for (const NodeId next : {3u, 1u}) {
    cluster[cluster.Leader()].raft().TransferLeader(next);
    cluster.Settle();
    ASSERT_EQ(cluster.Leader(), next);
    EXPECT_TRUE(cluster[1].Step(late).ok());
    cluster.Settle();
  }
  EXPECT_THAT(cluster[2].applied(), ElementsAre("in time"));
}

TEST(Transfer, OutlivesALostTimeoutNow) {
  Cluster cluster(3, AsServer);
  cluster.Elect(1);
  cluster.drop = [](const Message& message) { return message.type == MessageType::kTimeoutNow; };
  cluster[1].raft().TransferLeader(2);
  cluster.Settle();
  cluster.drop = nullptr;
  cluster.TickOne(1);
  EXPECT_EQ(cluster.Leader(), 2u);
}

TEST(Failover, ALearnerForgetsASilentLeader) {
  TestNodeOptions options;
  options.configure = AsServer;
  options.id = 4;
  options.learners = {4};
  TestNode learner(options);
  for (int round = 0; round < 2; ++round) {
    ASSERT_TRUE(learner.Step(MakeMessage(MessageType::kHeartbeat, 1, 4, 1)).ok());
    learner.Run();
    learner.Tick(9);
    EXPECT_EQ(learner.raft().leader(), 1u);
    learner.Tick(10);
    EXPECT_EQ(learner.raft().leader(), kNoNode);
    EXPECT_THAT(learner.Run(), IsEmpty());
  }
}

}  // namespace
}  // namespace etcdd::raft
