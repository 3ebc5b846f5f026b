// The switch from etcd to etcdd and back. Runs vanish inside a step, and change their goal.
// Machines reboot, servers exit, and the operator edits the directory. switch_runs.cc has the
// rules that each step must keep.

#include <gtest/gtest.h>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>

#include "absl/base/config.h"
#include "absl/strings/match.h"
#include "cmd/etcddutl/cluster/plan.h"
#include "server/base/random.h"
#include "tests/cmd/switch_model.h"
#include "tests/cmd/switch_runs.h"

namespace etcdd::utl::cluster {
namespace {

using Event = SwitchRuns::Event;
using Moment = SwitchRuns::Moment;

class SwitchSimulation {
 public:
  // All members are voters, and run etcd.
  SwitchSimulation(uint64_t seed, size_t members)
      : random_(base::NewSeededRandom(seed)),
        runs_(&cluster_, [this](Moment moment) { return PassTime(moment); }) {
    cluster_.machines.resize(members + kSpareMachines);
    for (size_t i = 0; i < members; ++i) {
      AdoptedMachine& m = At(i);
      m.in_directory = InDirectory::kMember;
      m.had_etcd = true;
      m.is_in_place = OneIn(2);
      m.etcd = {Service::kReady, true};
      m.data = Data::kOfEtcd;
      m.role = Role::kVoter;
      m.id = m.id_in_data = ++cluster_.last_id;
    }
    cluster_.leader = &At(0);
  }

  AdoptedMachine& At(size_t number) { return cluster_.machines[number]; }
  const AdoptedCluster& cluster() const { return cluster_; }
  const SwitchRuns& runs() const { return runs_; }
  Step Apply(Allowances allows, const std::set<size_t>& unreached = {}) {
    return runs_.Apply({allows, true, unreached});
  }

  void Live() {
    Vary();
    for (int round = 0; round < 2; ++round) {
      is_calm_ = false;
      for (int run = 0; run < 5; ++run) runs_.Apply(AnyCommand());
      is_calm_ = true;
      for (AdoptedMachine& m : cluster_.machines) Reconnect(m);
      Converge(OneIn(2) ? Goal::kEtcd : Goal::kEtcdd);
    }
    Converge(Goal::kFinished);
  }

 private:
  static constexpr size_t kSpareMachines = 1;

  bool OneIn(uint64_t count) { return random_->Uniform(count) == 0; }
  AdoptedMachine& Any() { return At(random_->Uniform(cluster_.machines.size())); }

  // Machine 0 stays a voter, and in the directory.
  void Vary() {
    const bool has_old_etcd = OneIn(3);
    for (AdoptedMachine& m : cluster_.machines) {
      if (!m.IsMember()) continue;
      m.has_old_etcd = has_old_etcd && !OneIn(5);
      m.is_standby = &m != &At(0) && OneIn(12);
      if (m.is_standby) m.role = Role::kLearner;
      if (!OneIn(15)) continue;
      // It was migrated by hand.
      m.had_etcd = m.has_old_etcd = false;
      std::swap(m.etcd, m.etcdd);
      m.data = Data::kOfEtcdd;
      m.settings = -1;
    }
  }

  SwitchCommand AnyCommand() {
    SwitchCommand command;
    command.allows.downtime = !OneIn(3);
    command.allows.goal = OneIn(12) ? Goal::kFinished : (OneIn(2) ? Goal::kEtcd : Goal::kEtcdd);
    command.has_package = !OneIn(8);
    for (size_t i = 0; i < cluster_.machines.size(); ++i) {
      if (OneIn(25)) command.unreached.insert(i);
      if (OneIn(2)) Reconnect(At(i));
      if (OneIn(2)) At(i).defect = Defect::kNone;
    }
    return command;
  }

  static void Reconnect(AdoptedMachine& m) {
    if (m.is_off) m.Boot();
    m.is_cut_off = false;
  }

  Event PassTime(Moment moment) {
    for (AdoptedMachine& m : cluster_.machines) {
      if (moment == Moment::kWaiting || OneIn(4)) cluster_.Advance(m);
    }
    if (is_calm_) return Event::kNothing;
    if (moment == Moment::kInStep && OneIn(25)) return Event::kRunVanishes;
    if (moment == Moment::kBetweenSteps && OneIn(40)) {
      Edit();
      return Event::kAccident;
    }
    return OneIn(40) ? Accident(Any()) : Event::kNothing;
  }

  Event Accident(AdoptedMachine& m) {
    const uint64_t kind = random_->Uniform(10);
    if (kind <= 2) m.PowerOff();
    if (kind <= 1) m.Boot();
    if (kind == 3) m.is_cut_off = true;
    if (kind == 4) m.etcd.state = m.etcdd.state = Service::kStopped;
    if (kind == 5) m.has_obstacle = true;
    if (kind == 6 && cluster_.Serves(m)) cluster_.leader = &m;
    if (kind >= 7) m.defect = static_cast<Defect>(kind - 6);
    return kind <= 2 && OneIn(2) ? Event::kRunVanishes : Event::kAccident;
  }

  void ChangeMembership(AdoptedMachine& m, InDirectory now) {
    m.in_directory = now;
    cluster_.changes += "change\n";
    ++cluster_.settings;
  }

  // The operator removes one member at a time, and no stopped one that the quorum needs.
  void Edit() {
    AdoptedMachine& m = Any();
    const bool is_removing = std::ranges::any_of(cluster_.machines, [](const auto& each) {
      return !each.IsMember() && each.role != Role::kNone;
    });
    if (OneIn(2)) {
      ++cluster_.settings;
    } else if (m.in_directory == InDirectory::kAbsent && m.data == Data::kNone && !m.had_etcd) {
      m.was_added = true;
      ChangeMembership(m, InDirectory::kMember);
    } else if (m.IsMember() && &m != &At(0) && !is_removing &&
               (m.IsAtRest() || cluster_.Count(Role::kVoter) >= 3)) {
      ChangeMembership(m, InDirectory::kRemoved);
    }
  }

  // Without further accidents, repeating the command and following its advice reaches the goal.
  void Converge(Goal goal) {
    SwitchCommand command;
    command.allows.goal = goal;
    command.has_package = false;
    Step last;
    for (int run = 0; run < 25 && !::testing::Test::HasFailure(); ++run) {
      last = runs_.Apply(command);
      if (last.action == Action::kDone) return;
      if (absl::StrContains(last.text, "Roll back with a snapshot") ||
          absl::StrContains(last.text, "without --back")) {
        EXPECT_TRUE(goal == Goal::kEtcd && !CanGoBack()) << last.text;
        return;
      }
      if (last.action == Action::kRefuse) {
        FollowAdvice(last, command);
      } else {
        MendAfterFailure(last);
      }
    }
    EXPECT_TRUE(::testing::Test::HasFailure()) << "repeating does not help: " << last.text;
  }

  bool CanGoBack() const {
    const auto lacks_etcd = [](const AdoptedMachine& m) {
      return m.IsMember() && !m.had_etcd && (m.role != Role::kNone || m.data != Data::kNone);
    };
    return !cluster_.has_own_version && cluster_.Count(Role::kVoter) >= 3 &&
           std::ranges::none_of(cluster_.machines, lacks_etcd);
  }

  void StartThoseThatAreDown() {
    for (AdoptedMachine& m : cluster_.machines) {
      m.defect = Defect::kNone;
      m.Boot();
    }
    for (int i = 0; i < 3; ++i) PassTime(Moment::kWaiting);
  }

  // The error names the member and its last log line, or says to start those that are down.
  void MendAfterFailure(const Step& step) {
    const bool is_about_cluster = step.action == Action::kWait || step.action == Action::kAdmit ||
                                  step.action == Action::kPromote;
    if (is_about_cluster) return StartThoseThatAreDown();
    At(std::stoul(step.peer_url)).defect = Defect::kNone;
  }

  void FollowAdvice(const Step& step, SwitchCommand& command) {
    const auto says = [&step](const char* text) { return absl::StrContains(step.text, text); };
    for (size_t i = 0; i < cluster_.machines.size(); ++i) {
      if (says(("undo the removal of " + std::to_string(i)).c_str())) {
        ChangeMembership(At(i), InDirectory::kMember);
      }
    }
    if (says("Start those that are down") || says("Start the other voters")) {
      return StartThoseThatAreDown();
    }
    ASSERT_FALSE(step.peer_url.empty()) << step.text;
    AdoptedMachine& m = At(std::stoul(step.peer_url));
    if (says("add --allow-downtime")) {
      command.allows.downtime = true;
    } else if (says("Give --package")) {
      command.has_package = true;
    } else if (says("etcd does not run")) {
      m.defect = Defect::kNone;
      m.Boot();
    } else if (says("Make room")) {
      m.has_obstacle = false;
    } else if (says("has etcdd already")) {
      for (AdoptedMachine& each : cluster_.machines) each.has_old_etcd = false;
    } else if (says("etcdctl member remove")) {
      StartThoseThatAreDown();
      cluster_.Remove(m);
    } else if (says("First remove the learner")) {
      ChangeMembership(m, InDirectory::kRemoved);
    } else {
      ADD_FAILURE() << "no remedy: " << step.text;
    }
  }

  const std::unique_ptr<base::Random> random_;
  AdoptedCluster cluster_;
  SwitchRuns runs_;
  bool is_calm_ = true;
};

#ifdef ABSL_HAVE_ADDRESS_SANITIZER
constexpr uint64_t kSwitchSeeds = 500;  // the planner is not optimised there
#else
constexpr uint64_t kSwitchSeeds = 5000;
#endif

TEST(SwitchPlanTest, NoStepBreaksARuleAndRepeatingReachesTheGoal) {
  std::map<Action, int> counts;
  for (uint64_t seed = 1; seed <= kSwitchSeeds; ++seed) {
    SwitchSimulation simulation(seed, 1 + seed % 5);
    simulation.Live();
    ASSERT_FALSE(HasFailure()) << "seed " << seed << simulation.runs().history();
    for (const auto& [action, count] : simulation.runs().counts()) counts[action] += count;
  }
  for (Action action = Action::kPrepare; action <= Action::kPromote;
       action = static_cast<Action>(static_cast<int>(action) + 1)) {
    EXPECT_GT(counts[action], static_cast<int>(kSwitchSeeds / 20)) << static_cast<int>(action);
  }
}

TEST(SwitchPlanTest, ThreeVotersGoThereBackAndThereWithOneRunEachAndNoFlag) {
  SwitchSimulation three(1, 3);
  for (const Goal goal : {Goal::kEtcdd, Goal::kEtcd, Goal::kEtcdd, Goal::kFinished}) {
    EXPECT_EQ(three.Apply({.goal = goal}).action, Action::kDone) << three.runs().history();
  }
  EXPECT_EQ(three.runs().counts().at(Action::kSnapshot), 2);
  EXPECT_EQ(three.runs().counts().at(Action::kSwitch), 6);
}

TEST(SwitchPlanTest, TheLeaderSwitchesLast) {
  const SwitchSimulation three(1, 3);
  EXPECT_EQ(Plan(three.cluster().Read({}, true), {}).back().peer_url, "0");
}

TEST(SwitchPlanTest, AMemberThatExitsAfterConvertingEndsTheSwitchAndCanGoBack) {
  SwitchSimulation three(1, 3);
  three.At(2).defect = Defect::kExitsAfterConverting;
  EXPECT_EQ(three.Apply({}).peer_url, "2");
  EXPECT_EQ(three.At(0).data, Data::kOfEtcd);
  EXPECT_EQ(three.Apply({.goal = Goal::kEtcd}).action, Action::kDone) << three.runs().history();
}

TEST(SwitchPlanTest, AStoppedEtcddStartsBeforeTheNextMemberSwitches) {
  SwitchSimulation three(1, 3);
  three.At(1).defect = Defect::kExitsAfterConverting;
  ASSERT_EQ(three.Apply({}).peer_url, "1");
  three.At(1).defect = Defect::kNone;
  three.At(1).etcdd.state = Service::kStopped;
  EXPECT_EQ(three.Apply({}).action, Action::kDone) << three.runs().history();
}

TEST(SwitchPlanTest, AMemberThatHasLeftGetsItsVoteBackWhileSshDoesNotReachAnother) {
  SwitchSimulation three(1, 3);
  ASSERT_EQ(three.Apply({}).action, Action::kDone);
  AdoptedMachine& left = three.At(1);
  left.phase = Stage::kLeft;
  left.left_id = left.id;
  left.etcdd = {};
  EXPECT_EQ(three.Apply({.goal = Goal::kEtcd}, {2}).text, "cannot reach 2: no answer");
  EXPECT_TRUE(left.data == Data::kOfEtcd && left.Votes()) << three.runs().history();
}

TEST(SwitchPlanTest, AMemberThatHasLeftAndWasStartedByHandStopsAgain) {
  SwitchSimulation three(1, 3);
  ASSERT_EQ(three.Apply({}).action, Action::kDone);
  three.At(1).phase = Stage::kLeft;
  three.At(1).left_id = three.At(1).id;
  EXPECT_EQ(three.Apply({.goal = Goal::kEtcd}).action, Action::kDone) << three.runs().history();
}

// Machine 2 dies when the others have come as far as `first` and `second`.
void LoseMachineInFullStop(SwitchSimulation& three, Stage first, Stage second) {
  for (const auto& [number, stage] : {std::pair(0U, first), {1U, second}, {2U, Stage::kStopped}}) {
    AdoptedMachine& m = three.At(number);
    m.has_old_etcd = true;
    m.settings = three.cluster().settings;
    if (stage == Stage::kPrepared) continue;
    m.phase = stage;
    m.is_full_stop = true;
    m.etcd = {};
  }
  three.At(2).PowerOff();
}

TEST(SwitchPlanTest, AMachineThatDiesInAFullStopLeavesAWayToAServingCluster) {
  struct Case {
    Stage first;
    Stage second;
    Allowances refused;
    const char* remedy;
    Allowances works;
  };
  constexpr Allowances kThere = {.downtime = true};
  constexpr Allowances kBack = {.goal = Goal::kEtcd};
  constexpr Allowances kBackAnyway = {.unreachable = true, .goal = Goal::kEtcd};
  for (const Case& each : {
           Case{Stage::kStopped, Stage::kPrepared, kThere, "add --back", kBack},
           Case{Stage::kStopped, Stage::kStopped, kBack, "add --ignore-unreachable", kBackAnyway},
           Case{Stage::kConverting, Stage::kStopped, kBackAnyway, "without --back", kThere},
       }) {
    SwitchSimulation three(1, 3);
    LoseMachineInFullStop(three, each.first, each.second);
    EXPECT_TRUE(three.Apply(each.refused).text.ends_with(each.remedy)) << three.runs().history();
    three.Apply(each.works);
    EXPECT_TRUE(three.cluster().HasQuorum()) << three.runs().history();
  }
}

TEST(SwitchPlanTest, AFullStopThatGoesOnBesideAQuorumSavesANewSnapshotAndWarns) {
  SwitchSimulation three(1, 3);
  LoseMachineInFullStop(three, Stage::kPrepared, Stage::kPrepared);
  three.At(2).Boot();
  const Step first = NextStep(three.cluster().Read({}, true), {.downtime = true});
  EXPECT_EQ(first.action, Action::kSnapshot);
  EXPECT_TRUE(absl::StrContains(first.text, "Only a snapshot leads back")) << first.text;
}

TEST(SwitchPlanTest, ThePlanSaysWhenOnlyASnapshotLeadsBack) {
  for (const size_t members : {1U, 2U, 3U}) {
    const SwitchSimulation all(1, members);
    const Step last = Plan(all.cluster().Read({}, true), {.downtime = true}).back();
    EXPECT_EQ(absl::StrContains(last.text, "Only a snapshot leads back"), members < 3);
  }
}

TEST(SwitchPlanTest, AFullStopInWhichNoMemberConvertsEndsWithEtcd) {
  SwitchSimulation three(1, 3);
  for (size_t i = 0; i < 3; ++i) {
    three.At(i).has_old_etcd = true;
    three.At(i).defect = Defect::kDoesNotConvert;
  }
  EXPECT_EQ(three.Apply({}).action, Action::kRefuse);
  EXPECT_TRUE(three.runs().counts().empty());
  EXPECT_EQ(three.Apply({.downtime = true}).action, Action::kSwitch);
  for (size_t i = 0; i < 3; ++i) EXPECT_TRUE(three.cluster().Serves(three.At(i)));
}

}  // namespace
}  // namespace etcdd::utl::cluster
