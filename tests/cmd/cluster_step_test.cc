// The next step of `cluster apply` in single situations. cluster_plan_test.cc plays whole runs.

#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "cmd/etcddutl/cluster/last_seen.h"
#include "cmd/etcddutl/cluster/plan.h"
#include "cmd/etcddutl/cluster/preconditions.h"

namespace etcdd::utl::cluster {
namespace {

Facts StoppedMemberAndLostMachine() {
  Facts facts;
  facts.machines.resize(2);
  Machine& stopped = facts.machines[0];
  stopped.name = stopped.peer_url = "m1";
  stopped.address = "10.0.0.1";
  stopped.versions = "from 1.3.0 to 1.4.0";
  stopped.is_installed = stopped.has_data = true;
  facts.machines[1].name = facts.machines[1].peer_url = "m4";
  facts.machines[1].fault = "no route";
  return facts;
}

TEST(ClusterPlanTest, OnlyAFlagStartsMembersWhileAMachineIsOutOfReach) {
  Facts facts = StoppedMemberAndLostMachine();
  for (const bool is_removed : {false, true}) {
    facts.machines[1].is_removed = is_removed;
    EXPECT_TRUE(NextStep(facts, {}).text.ends_with("add --ignore-unreachable"));
    EXPECT_EQ(NextStep(facts, {.unreachable = true}).text,
              "Start m1 (10.0.0.1, from 1.3.0 to 1.4.0)");
  }
}

TEST(ClusterPlanTest, ARefusalNamesEachMachineThatIsOutOfReach) {
  Facts facts = StoppedMemberAndLostMachine();
  Machine& other = facts.machines.emplace_back(facts.machines[1]);
  other.name = other.peer_url = "m5";
  EXPECT_TRUE(NextStep(facts, {}).text.starts_with("cannot reach m4: no route"));
  EXPECT_TRUE(NextStep(facts, {}).text.ends_with("\ncannot reach m5: no route"));
}

TEST(ClusterPlanTest, NoFlagStartsAMemberThatAFailoverHasRemoved) {
  Facts facts = StoppedMemberAndLostMachine();
  Machine survivor = facts.machines[0];
  survivor.name = survivor.peer_url = "m5";
  survivor.has_failed_over = true;
  survivor.service = Service::kFailing;
  facts.machines[0].is_left_behind = true;
  facts.machines.push_back(survivor);
  for (const Step& step : Plan(facts, {.unreachable = true})) EXPECT_NE(step.peer_url, "m1");
}

Facts ServingVoterAndStandby() {
  Facts facts = StoppedMemberAndLostMachine();
  facts.has_quorum = true;
  for (Machine& m : facts.machines) {
    m.fault.clear();
    m.is_installed = m.has_data = true;
    m.service = Service::kReady;
  }
  facts.machines[0].role = Role::kVoter;
  facts.machines[0].serves = facts.machines[1].is_standby = true;
  facts.machines[1].role = Role::kLearner;
  return facts;
}

TEST(ClusterPlanTest, AStandbyWithoutALeaderDoesNotMatch) {
  Facts facts = ServingVoterAndStandby();
  EXPECT_EQ(NextStep(facts, {}).action, Action::kDone);
  facts.machines[1].lacks_leader = true;
  EXPECT_EQ(NextStep(facts, {}).text, "Wait until m4 serves");
}

TEST(ClusterPlanTest, AMemberThatHasFailedOverDoesNotStartWhileItsOldClusterServes) {
  Facts facts = ServingVoterAndStandby();
  facts.machines[1].service = Service::kStopped;
  facts.machines[1].has_failed_over = true;
  EXPECT_EQ(NextStep(facts, {}).action, Action::kStart);
  facts.machines[0].is_left_behind = true;
  EXPECT_TRUE(NextStep(facts, {}).text.starts_with("m4 has failed over"));
  facts.machines[0].is_left_behind = false;
  facts.machines[0].fault = "no route";
  EXPECT_EQ(NextStep(facts, {}).action, Action::kRefuse);
}

TEST(ClusterPlanTest, OnlyAFlagStartsADisabledMemberWhileTheDataOfAnotherIsMissing) {
  Facts facts = StoppedMemberAndLostMachine();
  facts.machines[1].fault.clear();
  facts.machines[1].is_installed = true;
  EXPECT_EQ(NextStep(facts, {}).action, Action::kStart);
  facts.machines[0].is_disabled = true;
  EXPECT_TRUE(NextStep(facts, {}).text.ends_with("add --ignore-unreachable"));
  EXPECT_EQ(NextStep(facts, {.unreachable = true}).action, Action::kStart);
}

TEST(ClusterPlanTest, AStepThatWouldLoseTheQuorumAbortsTheCommand) {
  Facts facts;
  facts.has_quorum = true;
  for (const char* name : {"m1", "m2", "m3"}) {
    Machine& m = facts.machines.emplace_back();
    m.name = m.peer_url = name;
    m.role = Role::kVoter;
    m.serves = true;
  }
  const Step restart = {Action::kRestart, "m1", ""};
  const Step removal = {Action::kRemove, "m1", ""};
  AssertPreconditions(facts, restart, {});
  EXPECT_DEATH(AssertPreconditions(facts, removal, {}), "is_removed");
  facts.machines[2].serves = false;
  EXPECT_DEATH(AssertPreconditions(facts, restart, {}), "OthersHaveQuorum");
  AssertPreconditions(facts, restart, {.downtime = true});
  facts.machines[0].is_removed = true;
  EXPECT_DEATH(AssertPreconditions(facts, removal, {.downtime = true}), "OthersHaveQuorum");
  EXPECT_DEATH(AssertPreconditions(facts, {Action::kRetire, "m1", ""}, {}), "kNone");
}

TEST(ClusterPlanTest, AnObstacleAllowsOnlyRevocations) {
  Facts facts = StoppedMemberAndLostMachine();
  facts.obstacle = "m1/etcdd.env has a bad line";
  facts.machines[0].lacks_revocations = true;
  facts.machines[0].stale_files = "server.crt";
  const std::vector<Step> steps = Plan(facts, {.unreachable = true});
  ASSERT_EQ(steps.size(), 2U);
  EXPECT_EQ(steps[0].action, Action::kRevoke);
  EXPECT_EQ(steps[1].action, Action::kRefuse);
  EXPECT_EQ(steps[1].text, facts.obstacle + "\ncannot reach m4: no route");
}

TEST(ClusterPlanTest, AnEditThatIsTakenBackIsNoOlderCopy) {
  const FileHashes first = {{"a", "1"}};
  const FileHashes second = {{"a", "2"}};
  LastSeen seen;
  seen.NoteMatches(first, first);
  const LastSeen older(seen.Text());
  seen.NoteInstall(first, second);
  EXPECT_TRUE(seen.InstalledByOthers(second, first).empty());
  EXPECT_EQ(older.InstalledByOthers(second, first), std::vector<std::string>{"a"});
}

TEST(ClusterPlanTest, AFreshCheckoutWithAnEditIsNoOlderCopy) {
  const FileHashes first = {{"etcdd.env", "1"}, {"backup.key", "1"}};
  LastSeen seen;
  seen.NoteMatches(first, first);
  const FileHashes machine = {{"etcdd.env", "2"}, {"backup.key", "2"}};
  const FileHashes checkout = {{"etcdd.env", "3"}, {"backup.key", "3"}};
  EXPECT_EQ(seen.InstalledByOthers(machine, checkout), std::vector<std::string>{"backup.key"});
  EXPECT_EQ(seen.Unseen(machine, checkout).size(), 2U);
}

}  // namespace
}  // namespace etcdd::utl::cluster
