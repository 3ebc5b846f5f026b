// Runs of `cluster apply` against machines that fail, hang, fill up and return at any step. Two
// runs overlap, vanish, and use older copies of the directory, which are edited too. Some follow a
// failover.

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

#include "absl/base/config.h"
#include "cmd/etcddutl/cluster/last_seen.h"
#include "cmd/etcddutl/cluster/plan.h"
#include "cmd/etcddutl/cluster/preconditions.h"
#include "server/base/random.h"
#include "tests/cmd/cluster_model.h"

namespace etcdd::utl::cluster {
namespace {

constexpr int kMachines = 7;
constexpr int kForeign = kMachines - 1;
constexpr int kEvents = 300;

struct ApplyRun {
  size_t copy = 0;
  ModelDirectory directory;  // as of the last reading
  Allowances allows;
  std::set<int> failed;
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
    for (ModelMachine& m : cluster_.machines) m.is_off = m.is_cut_off = m.is_full = false;
    if (copies_.back().members.contains(kForeign)) ChangeMembership(kForeign);
    Converge();
    if (Below(3) == 0 && !testing::Test::HasFailure()) FailOver();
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
    next.settings = NewVersion(next);
    Succeed(next);
  }

  int NewVersion(ModelDirectory& directory) {
    directory.known.insert(++last_version_);
    return last_version_;
  }

  // The newest directory changes, and a copy of its earlier state remains.
  void Succeed(const ModelDirectory& next) {
    for (std::optional<ApplyRun>& run : runs_) {
      if (run.has_value() && run->copy == copies_.size() - 1) ++run->copy;
    }
    copies_.push_back(next);
  }

  // Machine 0 always stays. Nothing could tell a first install from a cluster that has moved away.
  void Edit() {
    const int kind = Below(7);
    const int number = 1 + Below(kMachines - 1);
    if (copies_.back().members.contains(kForeign)) return ChangeMembership(kForeign);
    if (kind < 3) return ChangeMembership(number);
    if (Below(3) != 0) Succeed(ModelDirectory(copies_.back()));
    ModelDirectory& next = copies_[copies_.size() - (copies_.size() > 1 && Below(3) == 0 ? 2 : 1)];
    if (kind == 3) next.settings = NewVersion(next);
    if (kind == 4) next.certificates = NewVersion(next);
    if (kind == 5) next.revoked.insert(++last_version_);
    if (kind == 6) next.issued.insert(++last_version_);
  }

  void Accident() {
    const int number = Below(kMachines);
    ModelMachine& m = At(number);
    std::optional<ApplyRun>& run = runs_[static_cast<size_t>(Below(2))];
    const int kind = Below(14);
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
    if (kind == 7) m.is_full = true;
    if (kind == 8) m.is_disabled = m.is_installed;
    if (kind > 8) {
      for (ModelMachine& each : cluster_.machines) {
        if (Below(2) == 0) each.is_off = each.is_cut_off = each.is_full = false;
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
      run->copy = copies_.size() - 1 - (Below(4) == 0 ? random_->Uniform(copies_.size()) : 0);
      run->allows = {Below(4) == 0, Below(4) == 0, Below(8) == 0};
      for (int i = 0; i < kMachines; ++i) {
        if (Below(12) == 0) run->unreached.insert(i);
      }
    }
    if (run->step.has_value()) {
      const bool writes =
          run->step->action != Action::kRemove && run->step->action != Action::kAdmit;
      if (Below(15) != 0 && !(writes && At(TargetOf(*run)).is_full)) return Complete(*run);
      // The step fails, and is rolled back.
      if (!run->step->ChangesOnlyFiles()) return run.reset();
      run->failed.insert(TargetOf(*run));
      return run->step.reset();
    }
    run->directory = copies_[run->copy];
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
    run.directory = copies_[run.copy];
    Facts facts = cluster_.Read(run.directory, run.unreached);
    for (Machine& m : facts.machines) {
      const int number = std::stoi(m.name);
      if (run.failed.contains(number)) m.failure = "no space";
      if (m.is_removed || !m.IsReached()) continue;
      copies_[run.copy].last_seen[number].NoteMatches(At(number).Hashes(), run.directory.Hashes());
    }
    Step step = NextStep(facts, run.allows);
    if (!step.IsChange()) CheckRevocations(run, facts);
    if (step.action == Action::kDone) Finish(run);
    if (!step.IsChange()) return step;
    AssertPreconditions(facts, step, run.allows);
    ++(*counts_)[step.action];
    EXPECT_EQ(Plan(facts, run.allows).front().text, step.text);
    run.step = step;
    SCOPED_TRACE(step.text);
    CheckRules(run);
    if (Installs(run)) NoteInstall(run);
    return step;
  }

  // Before a run waits or ends, whatever the cause, each member that can take the list has it.
  void CheckRevocations(const ApplyRun& run, const Facts& facts) {
    for (const Machine& m : facts.machines) {
      const ModelMachine& real = At(std::stoi(m.name));
      if (!m.IsReached() || !m.failure.empty() || !real.is_installed) continue;
      EXPECT_EQ(real.files.revoked, run.directory.revoked) << m.name;
    }
  }

  // What the exit code 0 promises.
  void Finish(const ApplyRun& run) {
    EXPECT_TRUE(run.failed.empty());
    for (const auto& [number, is_standby] : run.directory.members) {
      ModelMachine& m = At(number);
      EXPECT_FALSE(run.unreached.contains(number));
      EXPECT_EQ(m.service, Service::kReady);
      EXPECT_FALSE(m.is_disabled);
      EXPECT_EQ(m.Hashes(), run.directory.Hashes());
      EXPECT_TRUE(std::ranges::includes(run.directory.issued, m.issued));
      m.issued = run.directory.issued;
    }
  }

  static bool Installs(const ApplyRun& run) {
    const Action action = run.step->action;
    return run.directory.members.contains(TargetOf(run)) &&
           (action == Action::kCopyFiles || action == Action::kStart || action == Action::kRestart);
  }

  // No version is replaced without a flag or a warning, unless this copy has had it.
  void NoteInstall(const ApplyRun& run) {
    const ModelMachine& m = At(TargetOf(run));
    ModelDirectory& directory = copies_[run.copy];
    LastSeen& seen = directory.last_seen[TargetOf(run)];
    const std::vector<std::string> warned = seen.Unseen(m.Hashes(), directory.Hashes());
    EXPECT_TRUE(run.allows.overwriting ||
                seen.InstalledByOthers(m.Hashes(), directory.Hashes()).empty());
    for (const auto& [file, hash] : m.Hashes()) {
      if (run.allows.overwriting || std::ranges::count(warned, file) > 0) {
        directory.known.insert(std::stoi(hash));
      }
      EXPECT_TRUE(directory.known.contains(std::stoi(hash))) << "it undoes the " << file;
    }
    seen.NoteInstall(m.Hashes(), directory.Hashes());
  }

  // The operator stops all members, and makes one the only voter. Later runs may not reach it.
  void FailOver() {
    const auto members = copies_.back().members;
    const int survivor = std::next(members.begin(), Below(static_cast<int>(members.size())))->first;
    for (const auto& [number, is_standby] : members) {
      At(number).role = number == survivor ? Role::kVoter : Role::kNone;
      At(number).service = number == survivor ? static_cast<Service>(Below(4)) : Service::kStopped;
      At(number).is_left_behind = number != survivor;
    }
    At(survivor).has_failed_over = true;
    for (int i = 0; i < 10; ++i) {
      ApplyRun run;
      run.copy = copies_.size() - 1;
      run.directory = copies_.back();
      At(survivor).is_off = Below(2) == 0;  // its site may only be out of the workstation's reach
      Lock(run);
      const Step step = Decide(run);
      if (step.action == Action::kStart && TargetOf(run) != survivor) {
        ADD_FAILURE() << "the old members may serve as a second cluster";
      } else if (step.IsChange()) {
        Complete(run);
      }
    }
    At(survivor).is_off = false;
    for (const auto& [number, is_standby] : members) At(number).has_data = number == survivor;
    Converge();
    // The record of the failover stays, also through a power cut of all.
    for (const auto& [number, is_standby] : members) {
      At(number).is_left_behind = false;
      At(number).service = Service::kStopped;
    }
    Converge();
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
      EXPECT_TRUE(run.allows.downtime && run.step->loses_quorum) << "the quorum needs it";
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
      copies_[run.copy].revoked.insert(m.files.revoked.begin(), m.files.revoked.end());
      copies_[run.copy].issued.insert(m.issued.begin(), m.issued.end());
    }
    if (action == kRevoke) {
      EXPECT_TRUE(std::ranges::includes(run.directory.revoked, m.files.revoked));
      m.files.revoked = run.directory.revoked;
    }
    if (action == kEnable) m.is_disabled = false;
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
    run.copy = copies_.size() - 1;
    run.directory = copies_.back();
    run.allows.downtime = true;
    Lock(run);
    Step step;
    for (int i = 0; i < 200 && !testing::Test::HasFailure(); ++i) {
      step = Decide(run);
      if (step.action == Action::kDone) break;
      if (step.IsChange()) Complete(run);
      if (step.action == Action::kRefuse) FollowAdvice(step, run);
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
  void FollowAdvice(const Step& step, ApplyRun& run) {
    if (step.text.ends_with("add --overwrite")) {
      run.allows.overwriting = true;
      return;
    }
    if (step.text.find("as when its disk is not mounted") != std::string::npos) {
      run.allows.unreachable = true;
      return;
    }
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

#ifdef ABSL_HAVE_ADDRESS_SANITIZER
constexpr uint64_t kSeeds = 500;  // the planner is not optimised there
#else
constexpr uint64_t kSeeds = 10000;
#endif

TEST(ClusterPlanTest, NoStepBreaksARuleAndTheLastRunSucceeds) {
  std::map<Action, int> counts;
  for (uint64_t seed = 1; seed <= kSeeds && !HasFailure(); ++seed) {
    SCOPED_TRACE(testing::Message() << "seed " << seed);
    Simulation(seed, &counts).Live();
  }
  EXPECT_EQ(counts.size(), 10U);
  for (const auto& [action, count] : counts) {
    EXPECT_GT(count, static_cast<int>(kSeeds / 20)) << static_cast<int>(action);
  }
}

}  // namespace
}  // namespace etcdd::utl::cluster
