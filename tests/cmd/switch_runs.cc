#include "tests/cmd/switch_runs.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <functional>
#include <set>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "cmd/etcddutl/cluster/preconditions.h"

namespace etcdd::utl::cluster {
namespace {

constexpr int kLooksMax = 8;  // at a server that is awaited
constexpr int kReadingsMax = 400;

bool BelongsToEtcd(const AdoptedMachine& m) {
  return m.data == Data::kOfEtcd || m.etcd.is_enabled || !m.IsAtRest();
}

}  // namespace

SwitchRuns::SwitchRuns(AdoptedCluster* cluster, std::function<Event(Moment)> pass_time)
    : cluster_(*cluster), pass_time_(std::move(pass_time)) {}

Step SwitchRuns::Apply(SwitchCommand command) {
  command_ = std::move(command);
  has_snapshot_ = has_finished_ = is_gone_ = returns_to_etcd_ = false;
  is_undisturbed_ = true;
  history_ += "\nRun with goal " + std::to_string(static_cast<int>(command_.allows.goal));
  Step last = TakeSteps();
  if (!returns_to_etcd_ || is_gone_) return last;
  command_.allows.goal = Goal::kEtcd;
  TakeSteps();
  for (const AdoptedMachine& m : cluster_.machines) {
    const auto has_converted = [](const auto& each) { return each.data == Data::kOfEtcdd; };
    if (!is_undisturbed_ || std::ranges::any_of(cluster_.machines, has_converted)) break;
    EXPECT_TRUE(!m.IsMember() || !m.had_etcd || m.etcd.is_enabled) << "etcd must run again";
  }
  return last;
}

Step SwitchRuns::TakeSteps() {
  std::set<std::tuple<Action, std::string, bool>> taken;
  std::string refusal_in_plan;
  int waits = 0;
  for (int reading = 0; reading < kReadingsMax; ++reading) {
    Pass(Moment::kBetweenSteps);
    if (is_gone_ || ::testing::Test::HasFailure()) return {Action::kRefuse, "", "it has vanished"};
    Facts facts = cluster_.Read(command_.unreached, command_.has_package);
    facts.has_snapshot = has_snapshot_;
    facts.has_finished = has_finished_;
    step_ = NextStep(facts, command_.allows);
    history_ += "\n  " + step_.text;
    if (step_.action == Action::kDone) {
      EXPECT_TRUE(!is_undisturbed_ || refusal_in_plan.empty())
          << "a dry run would have failed: " << refusal_in_plan;
      CheckGoal();
    }
    if (step_.action <= Action::kRefuse) return step_;
    if (reading % 4 == 0) {  // whole plans take most of the test's time
      const std::vector<Step> plan = Plan(facts, command_.allows);
      EXPECT_EQ(plan.front().text, step_.text);
      const bool is_steady = std::ranges::all_of(
          facts.machines, [](const Machine& m) { return m.IsSettled() || m.role == Role::kNone; });
      if (facts.has_quorum && is_steady && plan.back().action == Action::kRefuse) {
        refusal_in_plan = plan.back().text;
      }
    }
    const bool is_repeated =
        !taken.emplace(step_.action, step_.peer_url, step_.loses_quorum).second;
    const bool asks_cluster = step_.action == Action::kAdmit || step_.action == Action::kRemove ||
                              step_.action == Action::kPromote;
    const bool waits_now = !step_.IsChange() || (is_repeated && asks_cluster);
    waits = waits_now ? waits + 1 : 0;
    if (waits > kLooksMax || (is_repeated && !waits_now)) return step_;
    if (!step_.IsChange()) {
      Pass(Moment::kWaiting);
      continue;
    }
    AssertPreconditions(facts, step_, command_.allows);
    AdoptedMachine& m = cluster_.machines[std::stoul(step_.peer_url)];
    if (step_.action == Action::kLeave && step_.needs_checks && cluster_.has_own_version) {
      return {Action::kRefuse, step_.peer_url, "etcd cannot join. Roll back with a snapshot"};
    }
    CheckStep(facts, m);
    ++counts_[step_.action];
    must_keep_quorum_ = facts.has_quorum && !(command_.allows.downtime && step_.loses_quorum);
    const bool has_succeeded = Take(facts, m);
    if (waits_now) Pass(Moment::kWaiting);
    if (has_succeeded) continue;
    returns_to_etcd_ = step_.action == Action::kSwitch && !facts.full_stop_cause.empty() &&
                       !m.etcdd.Runs() && std::ranges::none_of(facts.machines, &Machine::HasEtcdd);
    return step_;
  }
  ADD_FAILURE() << "the run does not end";
  return step_;
}

void SwitchRuns::CheckStep(const Facts& facts, const AdoptedMachine& m) const {
  using enum Action;
  const Action action = step_.action;
  if (action != kRemove) {
    EXPECT_FALSE(m.is_off || command_.unreached.contains(std::stoul(step_.peer_url)));
  }
  if (action == kStart || action == kRestart || action == kEnable) {
    EXPECT_FALSE(BelongsToEtcd(m)) << "an ordinary step starts etcdd";
  }
  if (action == kPrepare) {
    EXPECT_TRUE(command_.has_package || m.settings != 0);
    EXPECT_FALSE(m.etcdd.Runs());
  }
  if (action == kSnapshot) {
    EXPECT_TRUE(cluster_.Serves(m));
  }
  if (action >= kStopServers && action <= kSwitch && !m.phase.has_value()) CheckFirstStop(facts, m);
  if (action == kLeave && m.phase == Stage::kSwitched) {
    EXPECT_TRUE(step_.needs_checks && command_.allows.goal == Goal::kEtcd);
    EXPECT_GE(cluster_.Count(Role::kVoter), 3) << "the others could not remove it";
    EXPECT_EQ(cluster_.Count(Role::kLearner), 0) << "etcd could not join";
  }
  if (action == kFinish) {
    EXPECT_TRUE(step_.needs_checks && command_.allows.goal == Goal::kFinished);
    for (const AdoptedMachine& each : cluster_.machines) {
      EXPECT_FALSE(each.role != Role::kNone && BelongsToEtcd(each));
    }
  }
  if (action == kPromote) {
    EXPECT_FALSE(m.is_standby);
  }
}

void SwitchRuns::CheckFirstStop(const Facts& facts, const AdoptedMachine& m) const {
  EXPECT_NE(command_.allows.goal, Goal::kEtcd);
  EXPECT_TRUE(directory_has_snapshot_);
  EXPECT_TRUE(m.etcd.Runs()) << "only a survey of the running etcd tells how to start it again";
  bool has_begun = false;
  for (const AdoptedMachine& each : cluster_.machines) {
    if (!each.IsMember()) continue;
    has_begun |= !each.IsAtRest() && &each != &m;
    if (each.phase.has_value() || each.data != Data::kOfEtcd) continue;
    EXPECT_EQ(each.settings, cluster_.settings) << "a machine is not prepared";
    EXPECT_FALSE(each.has_obstacle);
    EXPECT_TRUE(!each.has_old_etcd || !facts.full_stop_cause.empty());
  }
  EXPECT_TRUE(has_begun ? !facts.full_stop_cause.empty() : step_.needs_checks);
  EXPECT_TRUE(facts.full_stop_cause.empty() || command_.allows.downtime);
}

// What the exit code 0 promises.
void SwitchRuns::CheckGoal() {
  const bool goes_back = command_.allows.goal == Goal::kEtcd;
  EXPECT_TRUE(cluster_.has_own_version || command_.allows.goal != Goal::kFinished);
  for (AdoptedMachine& m : cluster_.machines) {
    if (!m.IsMember() || (goes_back && m.was_added)) {
      EXPECT_EQ(m.role, Role::kNone);
      if (!goes_back && !m.is_off) m.in_directory = InDirectory::kAbsent;
      continue;
    }
    const ModelUnit& unit = goes_back ? m.etcd : m.etcdd;
    EXPECT_TRUE(unit.is_enabled && unit.state == Service::kReady && m.IsAtRest());
    EXPECT_EQ(m.role, m.is_standby ? Role::kLearner : Role::kVoter);
    EXPECT_TRUE(goes_back || m.settings == cluster_.settings);
  }
  if (goes_back) directory_has_snapshot_ = false;
}

// A member that the directory has removed is the operator's to stop.
void SwitchRuns::CheckMachines() const {
  bool has_converted_in_full_stop = false;
  bool runs_etcd = false;
  for (const AdoptedMachine& m : cluster_.machines) {
    ASSERT_FALSE(m.etcd.is_enabled && (m.etcdd.is_enabled || m.data != Data::kOfEtcd));
    if (!m.IsMember()) continue;
    runs_etcd |= m.etcd.is_enabled;
    has_converted_in_full_stop |= m.is_full_stop && m.data == Data::kOfEtcdd;
  }
  ASSERT_FALSE(runs_etcd && has_converted_in_full_stop);
}

void SwitchRuns::Pass(Moment moment) {
  const Event event = pass_time_(moment);
  is_gone_ |= event == Event::kRunVanishes;
  if (event != Event::kNothing) is_undisturbed_ = must_keep_quorum_ = false;
  CheckMachines();
}

void SwitchRuns::Change(const std::function<void()>& change) {
  is_gone_ |=
      step_.action != Action::kRemove && cluster_.machines[std::stoul(step_.peer_url)].is_off;
  if (is_gone_) return;
  change();
  EXPECT_TRUE(!must_keep_quorum_ || cluster_.HasQuorum()) << "the step costs the quorum";
  Pass(Moment::kInStep);
}

void SwitchRuns::Enter(AdoptedMachine& m, Stage phase) {
  Change([&] { m.phase = phase; });
}

void SwitchRuns::Block(ModelUnit& unit) {
  Change([&] { unit.is_enabled = false; });
  Change([&] { unit.state = Service::kStopped; });
}

void SwitchRuns::Start(ModelUnit& unit) {
  Change([&] { unit.is_enabled = true; });
  Change([&] { unit.state = std::max(unit.state, Service::kStarting); });
}

void SwitchRuns::Install(AdoptedMachine& m) {
  Change([&] {
    m.settings = cluster_.settings;
    m.changes = cluster_.changes;
  });
}

bool SwitchRuns::StopUnlessConverted(AdoptedMachine& m) {
  if (m.data != Data::kOfEtcdd) {
    Enter(m, Stage::kStopping);
    Block(m.etcdd);
  }
  if (m.data != Data::kOfEtcdd) return false;
  Block(m.etcd);
  Start(m.etcdd);
  Enter(m, Stage::kSwitched);
  return true;
}

void SwitchRuns::Stop(AdoptedMachine& m) {
  if (StopUnlessConverted(m)) return;
  Block(m.etcd);
  Enter(m, Stage::kStopped);
}

void SwitchRuns::StartConversion(AdoptedMachine& m) {
  if (m.phase.value_or(Stage::kStopping) == Stage::kStopping) Stop(m);
  if (m.phase == Stage::kSwitched) return;
  Enter(m, Stage::kConverting);
  Start(m.etcdd);
}

bool SwitchRuns::Switch(AdoptedMachine& m) {
  StartConversion(m);
  for (int look = 0; look < kLooksMax && !is_gone_; ++look) {
    if (m.data == Data::kOfEtcdd) {
      Enter(m, Stage::kSwitched);
      return true;
    }
    if (!m.etcdd.Runs()) {
      if (!m.is_full_stop) Resume(m);
      return m.phase == Stage::kSwitched;
    }
    Pass(Moment::kWaiting);
  }
  return false;
}

void SwitchRuns::StartEtcd(AdoptedMachine& m) {
  Enter(m, Stage::kResuming);
  Start(m.etcd);
  Change([&] { m.phase.reset(); });
}

void SwitchRuns::Resume(AdoptedMachine& m) {
  if (m.phase == Stage::kResuming || !StopUnlessConverted(m)) StartEtcd(m);
}

bool SwitchRuns::Join(AdoptedMachine& m) {
  EXPECT_FALSE(cluster_.has_own_version);
  EXPECT_TRUE(m.role == Role::kLearner && m.id != m.left_id);
  if (m.phase == Stage::kLeft) Change([&] { m.data = Data::kNone; });
  Enter(m, Stage::kRemoved);
  Change([&] { m.joining_etcd.state = std::max(m.joining_etcd.state, Service::kStarting); });
  for (int look = 0; m.joining_etcd.state != Service::kReady; ++look) {
    if (look == kLooksMax || is_gone_ || !m.joining_etcd.Runs()) return false;
    Pass(Moment::kWaiting);
  }
  Change([&] { m.joining_etcd.state = Service::kStopped; });
  StartEtcd(m);
  return true;
}

bool SwitchRuns::Take(const Facts& facts, AdoptedMachine& m) {
  using enum Action;
  const Action action = step_.action;
  const auto expect_phase = [&m](Stage first, Stage last) {
    EXPECT_TRUE(m.phase >= first && m.phase <= last) << "the machine refuses that step";
  };
  if (action >= kStopServers && action <= kSwitch) {
    if (m.phase.has_value()) expect_phase(Stage::kStopping, Stage::kConverting);
    if (!m.phase.has_value()) m.is_full_stop = !facts.full_stop_cause.empty();
  }
  const bool converts = action == kStartConversion || action == kSwitch;
  if (converts && !m.etcd.Runs() && !m.etcdd.Runs() && m.settings != cluster_.settings) Install(m);
  if (action == kResumeEtcd) expect_phase(Stage::kStopping, Stage::kResuming);
  if (action == kJoinEtcd) expect_phase(Stage::kLeft, Stage::kRemoved);
  switch (action) {
    case kCopyFiles:
      Change([&] { m.changes = cluster_.changes; });
      break;
    case kRestart:
      Change([&] { m.etcdd.state = Service::kStopped; });
      [[fallthrough]];
    case kStart:
      Install(m);
      [[fallthrough]];
    case kEnable:
      Start(m.etcdd);
      break;
    case kAdmit:
      Change([&] { cluster_.Admit(m); });
      break;
    case kRemove:
      Change([&] { cluster_.Remove(m); });
      break;
    case kRetire:
      Block(m.etcdd);
      Change([&] { m.settings = 0; });
      break;
    case kPrepare:
      Install(m);
      break;
    case kSnapshot:
      Change([&] { has_snapshot_ = directory_has_snapshot_ = true; });
      break;
    case kStopServers:
      Stop(m);
      break;
    case kStartConversion:
      StartConversion(m);
      break;
    case kSwitch:
      return Switch(m);
    case kFinish:
      Change([&] { has_finished_ = cluster_.has_own_version = true; });
      break;
    case kResumeEtcd:
      Resume(m);
      break;
    case kLeave:
      if (m.phase == Stage::kSwitched) m.left_id = m.id;
      Enter(m, Stage::kLeaving);
      Block(m.etcdd);
      Enter(m, Stage::kLeft);
      break;
    case kJoinEtcd:
      return Join(m);
    case kPromote:
      Change([&] {
        if (m.IsReady() && !m.is_cut_off && cluster_.HasQuorum()) m.role = Role::kVoter;
      });
      break;
    default:
      ADD_FAILURE() << "nothing asks for that step";
  }
  return true;
}

}  // namespace etcdd::utl::cluster
