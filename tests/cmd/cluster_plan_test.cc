// Runs of `cluster apply` against machines that fail, hang and return at any step. Two runs
// overlap, are killed, and use older copies of the directory.

#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <cstdint>
#include <iterator>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "cmd/etcddutl/cluster/plan.h"
#include "server/base/random.h"
#include "tests/cmd/cluster_model.h"

namespace etcdd::utl::cluster {
namespace {

constexpr int kMachines = 7;
constexpr int kForeign = kMachines - 1;
constexpr int kEvents = 300;

struct ApplyRun {
  ModelDirectory directory;
  bool allows_downtime = false;
  bool is_killed = false;  // its step goes on, and keeps the lock of that machine
  std::set<int> unreached;
  std::set<int> locks;
  std::optional<Step> step;  // decided, and not yet complete
};

class Simulation {
 public:
  Simulation(uint64_t seed, std::map<Action, int>* counts)
      : random_(base::NewSeededRandom(seed)), counts_(counts) {
    cluster_.machines.resize(kMachines);
    At(kForeign).is_foreign = true;
    ModelDirectory& first = copies_.emplace_back();
    for (int i = Below(5); i >= 0; --i) first.members[i] = i > 0 && Below(8) == 0;
    Converge();
    for (ModelMachine& m : cluster_.machines) m.has_copy = m.is_installed && Below(9) == 0;
  }

  void Live() {
    for (int i = 0; i < kEvents && !testing::Test::HasFailure(); ++i) {
      const int kind = Below(100);
      if (kind < 4) Edit();
      if (kind >= 4 && kind < 12) Accident();
      if (kind >= 12 && kind < 65) Proceed(runs_[static_cast<size_t>(Below(2))]);
      if (kind >= 50) cluster_.Advance(Below(kMachines));
    }
    for (std::optional<ApplyRun>& run : runs_) {
      if (run.has_value() && run->step.has_value()) Complete(*run);
      run.reset();
    }
    for (ModelMachine& m : cluster_.machines) m.is_off = m.is_cut_off = false;
    if (copies_.back().members.contains(kForeign)) ChangeMembership(kForeign);
    Converge();
  }

 private:
  int Below(int bound) { return static_cast<int>(random_->Uniform(static_cast<uint64_t>(bound))); }
  ModelMachine& At(int number) { return cluster_.machines[static_cast<size_t>(number)]; }

  void ChangeMembership(int number) {
    ModelDirectory next = copies_.back();
    const bool is_addition = next.members.erase(number) == 0;
    if (is_addition) next.members[number] = number == kForeign - 1;
    (is_addition ? next.added : next.removed).insert(number);
    (is_addition ? next.removed : next.added).erase(number);
    next.changes += (is_addition ? "add " : "remove ") + std::to_string(number) + "\n";
    next.settings = ++last_version_;
    copies_.push_back(next);
  }

  // Machine 0 always stays. Nothing could tell a first install from a cluster that has moved away.
  void Edit() {
    const int kind = Below(6);
    const int number = 1 + Below(kMachines - 1);
    if (copies_.back().members.contains(kForeign)) return ChangeMembership(kForeign);
    if (kind < 3) return ChangeMembership(number);
    ModelDirectory next = copies_.back();
    if (kind == 3) next.settings = ++last_version_;
    if (kind == 4) next.certificates = ++last_version_;
    if (kind == 5) next.revoked.insert(++last_version_);
    copies_.push_back(next);
  }

  void Accident() {
    const int number = Below(kMachines);
    ModelMachine& m = At(number);
    std::optional<ApplyRun>& run = runs_[static_cast<size_t>(Below(2))];
    const int kind = Below(12);
    if (kind == 0) m.is_off = true;
    if (kind == 1) m.is_cut_off = true;
    if (kind == 2 && m.is_installed)
      m.service = Below(2) == 0 ? Service::kStopped : Service::kFailing;
    if (kind == 3 && cluster_.Serves(number)) cluster_.leader = number;
    if (kind == 4 && run.has_value()) {
      run->unreached.insert(number);
      if (!run->step.has_value() || TargetOf(*run) != number) run->locks.erase(number);
    }
    if (kind == 5 && run.has_value()) {
      run->is_killed = true;
      run->locks.clear();
      if (run->step.has_value()) run->locks.insert(TargetOf(*run));
    }
    if (kind == 6 && number != 0 && MayLose(number)) Wipe(m);
    if (kind > 6) {
      for (ModelMachine& each : cluster_.machines) {
        if (Below(2) == 0) each.is_off = each.is_cut_off = false;
      }
    }
  }

  // The loss of a quorum's data needs a failover.
  bool MayLose(int number) {
    const auto is_busy = [](const std::optional<ApplyRun>& run) { return run && run->step; };
    return cluster_.Serves(number) && cluster_.Voters() >= 3 &&
           cluster_.Serving() == cluster_.Voters() && std::ranges::none_of(runs_, is_busy);
  }

  static void Wipe(ModelMachine& m) {
    ModelMachine fresh;
    fresh.role = m.role;
    fresh.is_kept_out = m.is_kept_out;
    m = fresh;
  }

  static int TargetOf(const ApplyRun& run) { return std::stoi(run.step->peer_url); }

  ApplyRun* OtherThan(const ApplyRun& run) {
    for (std::optional<ApplyRun>& each : runs_) {
      if (each.has_value() && &*each != &run) return &*each;
    }
    return nullptr;
  }

  void Proceed(std::optional<ApplyRun>& run) {
    if (!run.has_value()) {
      run.emplace();
      run->directory = Below(4) == 0 ? copies_[random_->Uniform(copies_.size())] : copies_.back();
      run->allows_downtime = Below(4) == 0;
      for (int i = 0; i < kMachines; ++i) {
        if (Below(12) == 0) run->unreached.insert(i);
      }
    }
    if (run->step.has_value()) {
      if (Below(15) == 0) return run.reset();  // the step fails, and is rolled back
      return Complete(*run);
    }
    if (run->is_killed || !Lock(*run)) return run.reset();
    const Step step = Decide(*run);
    if (step.action == Action::kWait ? Below(6) == 0 : !step.IsChange()) run.reset();
  }

  bool Lock(ApplyRun& run) {
    const ApplyRun* const other = OtherThan(run);
    for (int i = 0; i < kMachines; ++i) {
      if (At(i).is_off) run.unreached.insert(i);
      if (run.unreached.contains(i)) continue;
      if (!run.directory.members.contains(i) && !run.directory.removed.contains(i)) continue;
      if (other != nullptr && other->locks.contains(i)) return false;
      run.locks.insert(i);
    }
    return true;
  }

  Step Decide(ApplyRun& run) {
    const Facts facts = cluster_.Read(run.directory, run.unreached);
    Step step = NextStep(facts, run.allows_downtime);
    if (!step.IsChange()) return step;
    ++(*counts_)[step.action];
    EXPECT_EQ(Plan(facts, run.allows_downtime).front().text, step.text);
    run.step = step;
    SCOPED_TRACE(step.text);
    CheckRules(run);
    return step;
  }

  // Whether the run is about to stop a voter that serves.
  bool Stops(const ApplyRun& run) {
    if (!run.step.has_value() || !cluster_.Serves(TargetOf(run))) return false;
    return run.step->action == Action::kRestart || run.step->action == Action::kRemove;
  }

  void CheckRules(const ApplyRun& run) {
    using enum Action;
    const Action action = run.step->action;
    const int number = TargetOf(run);
    const ModelMachine& m = At(number);
    EXPECT_FALSE(m.is_foreign);
    if (action != kRemove) {
      EXPECT_TRUE(run.locks.contains(number));
    }
    if (action == kRestart || action == kRemove || action == kAdmit) {
      EXPECT_TRUE(cluster_.HasQuorum());
    }
    if (action == kRemove || action == kAdmit) {
      EXPECT_GE(run.directory.changes.size(), applied_changes_) << "an older copy";
    }
    if (action == kStart || action == kRetire) {
      EXPECT_FALSE(m.role == Role::kVoter && m.has_data && m.service >= Service::kStarting);
    }
    if (action == kRetire && m.has_data) {
      EXPECT_EQ(m.role, Role::kNone);
    }
    if (action == kRestart) {
      EXPECT_NE(m.settings, run.directory.settings) << "it needs no restart";
    }
    if (Stops(run)) CheckStop(run, number);
  }

  void CheckStop(const ApplyRun& run, int number) {
    const bool removes = run.step->action == Action::kRemove;
    const ApplyRun* const other = OtherThan(run);
    int left = cluster_.Serving() - 1;
    if (other != nullptr && Stops(*other) && TargetOf(*other) != number) {
      // Only a run that has lost its machines lets another one begin.
      EXPECT_TRUE(other->is_killed || !other->unreached.empty()) << "two runs stop two voters";
      --left;
    }
    if (2 * left <= cluster_.Voters() - (removes ? 1 : 0)) {
      EXPECT_TRUE(run.allows_downtime && run.step->loses_quorum) << "the quorum needs it";
    }
    for (const auto& [each, is_standby] : run.directory.members) {
      if (removes && !is_standby) {
        EXPECT_EQ(At(each).role, Role::kVoter) << "it adds before it removes";
      }
      if (!removes && number == cluster_.leader && each != number &&
          !run.unreached.contains(each)) {
        EXPECT_EQ(At(each).settings, run.directory.settings) << "the leader comes last";
      }
    }
  }

  void Complete(ApplyRun& run) {
    using enum Action;
    ModelMachine& m = At(TargetOf(run));
    const Action action = run.step->action;
    const bool is_removed = run.directory.removed.contains(TargetOf(run));
    run.step.reset();
    if (action == kCopyFiles && is_removed) {
      m.files.changes = run.directory.changes;
      return;
    }
    if (action == kTakeRevocations) {
      run.directory.revoked.insert(m.files.revoked.begin(), m.files.revoked.end());
    }
    if (action == kCopyFiles || action == kStart || action == kRestart) {
      EXPECT_TRUE(std::ranges::includes(run.directory.revoked, m.files.revoked));
      EXPECT_TRUE(run.directory.changes.starts_with(m.files.changes));
      m.files = run.directory;
    }
    if (action == kStart || action == kRestart) {
      m.is_installed = true;
      m.is_standby = run.directory.members.at(static_cast<int>(&m - cluster_.machines.data()));
      m.settings = run.directory.settings;
      m.service = Service::kStarting;
    }
    if (action == kDeleteCopy) m.has_copy = false;
    if (action == kRetire) Wipe(m);
    if (action == kAdmit ? m.role == Role::kNone && cluster_.TakesLearner()
                         : action == kRemove && cluster_.HasQuorum()) {
      m.role = action == kAdmit ? Role::kLearner : Role::kNone;
      m.is_kept_out = action == kRemove;
      if (m.service == Service::kReady) m.service = Service::kStarting;
      applied_changes_ = std::max(applied_changes_, run.directory.changes.size());
    }
  }

  // Without accidents, the command succeeds, and then has nothing to do.
  void Converge() {
    ApplyRun run;
    run.directory = copies_.back();
    run.allows_downtime = true;
    Lock(run);
    Step step;
    for (int i = 0; i < 200 && !testing::Test::HasFailure(); ++i) {
      step = Decide(run);
      if (step.action == Action::kDone) break;
      if (step.IsChange()) Complete(run);
      if (step.action == Action::kRefuse) FollowAdvice(step);
      if (step.action == Action::kWait && step.peer_url.empty()) StartRemovedMembers();
      for (int each = 0; each < kMachines; ++each) cluster_.Advance(each);
    }
    ASSERT_EQ(step.action, Action::kDone) << step.text;
    for (int i = 0; i < kMachines; ++i) {
      const bool is_member = run.directory.members.contains(i);
      EXPECT_EQ(At(i).is_installed, is_member);
      EXPECT_EQ(At(i).role != Role::kNone, is_member);
      if (!is_member) continue;
      EXPECT_EQ(At(i).service, Service::kReady);
      EXPECT_EQ(At(i).settings, run.directory.settings);
      EXPECT_EQ(At(i).files.certificates, run.directory.certificates);
      EXPECT_EQ(At(i).files.revoked, run.directory.revoked);
      EXPECT_FALSE(At(i).has_copy);
    }
  }

  // A stopped member with data that the cluster does not list is left to the operator.
  void FollowAdvice(const Step& step) {
    ASSERT_TRUE(step.text.ends_with("Replace it as docs/membership.md shows")) << step.text;
    At(std::stoi(step.peer_url)).has_data = false;
  }

  // The error for a lost quorum says to start the members that are down.
  void StartRemovedMembers() {
    for (const int each : copies_.back().removed) {
      ModelMachine& m = At(each);
      if (m.is_installed) m.service = std::max(m.service, Service::kStarting);
    }
  }

  const std::unique_ptr<base::Random> random_;
  std::map<Action, int>* const counts_;
  ModelCluster cluster_;
  std::vector<ModelDirectory> copies_;  // the newest is last
  std::array<std::optional<ApplyRun>, 2> runs_;
  int last_version_ = 0;
  size_t applied_changes_ = 0;  // of the newest directory that has changed the membership
};

TEST(ClusterPlanTest, NoStepBreaksARuleAndTheLastRunSucceeds) {
  std::map<Action, int> counts;
  for (uint64_t seed = 1; seed <= 10000 && !HasFailure(); ++seed) {
    SCOPED_TRACE(testing::Message() << "seed " << seed);
    Simulation(seed, &counts).Live();
  }
  EXPECT_EQ(counts.size(), 8U);
  for (const auto& [action, count] : counts) EXPECT_GT(count, 500) << static_cast<int>(action);
}

}  // namespace
}  // namespace etcdd::utl::cluster
