// The planner of `cluster restore` against a model, with a workstation that vanishes at any step.

#include "cmd/etcddutl/cluster/restore_plan.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <optional>
#include <random>
#include <set>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "cmd/etcddutl/cluster/preconditions.h"
#include "tests/cmd/restore_model.h"

namespace etcdd::utl::cluster {
namespace {

using enum RestoreAction;

enum class Command { kLatest, kSnapshot, kAbort };
enum class Outcome { kSucceeded, kFailed, kVanished };

constexpr int kSnapshotWrite = 1;
constexpr int kNever = -1;
constexpr char kMembersFlag[] = "--initial-cluster=all";

// An operator at a site. Each command checks what must hold of every step, and of its result.
class Operator {
 public:
  Operator(unsigned seed, size_t voters, size_t standbys = 0) : random_(seed) {
    site.hosts.resize(voters + standbys);
    for (size_t i = voters; i < site.hosts.size(); ++i) site.hosts[i].is_standby = true;
    for (int i = 0; i < 3; ++i) site.Write();
  }

  int Below(size_t end) { return static_cast<int>(random_() % end); }
  ModelHost& AnyHost() { return site.hosts[random_() % site.hosts.size()]; }

  // The workstation vanishes during the step with that number.
  Outcome Type(Command command, int last_step = kNever) {
    absl::StrAppend(&trace, "command ", static_cast<int>(command), "\n");
    NoteWhoRuns();
    const bool served = site.Serving() != nullptr;
    command_ = command;
    run_ = NewRun(command);
    commands_[run_.new_id] = {site.archived_write, site.writes, 0};
    copies_.clear();
    const bool repeats_served = std::ranges::any_of(site.Read().machines, [&](const auto& m) {
      return m.has_served && m.choice.request == run_.request;
    });
    const Outcome outcome = TakeSteps(last_step);
    EXPECT_FALSE(repeats_served && run_.taken.contains(kBuild)) << "it restores a second time";
    site.EndRun();
    site.Settle();
    commands_[run_.new_id].writes_after = site.writes;
    if (outcome == Outcome::kSucceeded) CheckSuccess();
    if (outcome == Outcome::kFailed && served) {
      EXPECT_NE(site.Serving(), nullptr) << "it has stopped the cluster for an earlier cause";
    }
    return outcome;
  }

  // A member that runs between two commands, on data other than a record's, outdates that record.
  void NoteWhoRuns() {
    for (ModelHost& host : site.hosts) {
      if (host.runs && host.record && !host.HasRestoredData()) host.record->is_outdated = true;
    }
  }

  ModelSite site;
  std::string trace;
  std::set<RestoreAction> actions;
  RestoreStep last;

 private:
  struct Times {
    int archived_before = 0;
    int writes_before = 0;
    int writes_after = 0;
  };

  RestoreRun NewRun(Command command) {
    RestoreRun run;
    run.aborts = run.ignores_unreachable = command == Command::kAbort;
    run.new_id = absl::StrCat(++runs_);
    run.asks_for_latest = command == Command::kLatest;
    run.request = run.asks_for_latest ? "latest" : "snapshot";
    run.members_flag = kMembersFlag;
    return run;
  }

  Outcome TakeSteps(int last_step) {
    for (int number = 0; number < 30; ++number) {
      RestoreFacts facts = site.Read();
      for (const auto& [host, copy] : copies_) facts.machines[host].copy = copy;
      last = NextRestoreStep(facts, run_);
      EXPECT_EQ(PlanRestore(facts, run_).front().text, last.text);
      absl::StrAppend(&trace, "  ", last.text, number == last_step ? " (vanishes)\n" : "\n");
      actions.insert(last.action);
      if (last.action == kDone) return Outcome::kSucceeded;
      if (last.action == kRefuse || last.action == kWait) return Outcome::kFailed;
      AssertPreconditions(facts, last);
      run_.Note(last);
      if (!Take(facts, number == last_step)) return Outcome::kFailed;
      if (number == last_step) return Outcome::kVanished;
      if (last.EndsRun()) return last.action == kFinish ? Outcome::kSucceeded : Outcome::kFailed;
      site.Settle();
      if (last.action == kBuild && Below(2) == 0) site.Write();
    }
    ADD_FAILURE() << "the run does not end";
    return Outcome::kFailed;
  }

  bool Take(const RestoreFacts& facts, bool vanishes) {
    for (const size_t i : last.machines) {
      const int fate = vanishes ? Below(3) : 2;
      if (fate == 0) continue;
      CheckStep(site.hosts[i]);
      if (last.action != kBuild) {
        site.Take(i, last, facts.machines[i], fate == 1);
        continue;
      }
      for (ModelHost& host : site.hosts) host.has_ended_restore = false;
      if (site.hosts[i].is_full) return false;
      const bool is_file = command_ == Command::kSnapshot;
      copies_[i] = site.Build(i, last, is_file ? std::optional(kSnapshotWrite) : std::nullopt);
    }
    return true;
  }

  void CheckStep(const ModelHost& host) {
    EXPECT_TRUE(host.is_reachable);
    if (last.action == kStart || last.action == kStartOld) {
      EXPECT_TRUE(host.data.has_value()) << "it starts an empty member";
    }
    const ModelData* const serving = site.Serving();
    if ((last.action == kStop || last.action == kSwitch) && serving != nullptr &&
        serving->cluster == host.stage->other.value_or(ModelData()).cluster) {
      return;  // it catches up with the restored cluster
    }
    if (last.action == kStop) {
      for (const ModelHost& each : site.hosts) EXPECT_TRUE(each.record && each.stage);
    }
    if (last.action == kSwitch) {
      if (last.choice.id != run_.new_id) {
        EXPECT_EQ(site.writes, commands_.at(last.choice.id).writes_after);
      }
      for (const ModelHost& each : site.hosts) {
        EXPECT_FALSE(each.record->is_outdated) << "a member has run after the choice";
        EXPECT_TRUE(!each.runs || each.HasRestoredData());
        if (each.data && !each.data->is_unserved) {
          EXPECT_GT(last.choice.first_revision, each.data->revision);
        }
      }
    }
    if (last.action == kSwitchBack && host.HasRestoredData()) {
      for (const ModelHost& each : site.hosts) {
        EXPECT_FALSE(each.data && each.data->cluster == host.data->cluster &&
                     !each.data->is_unserved && each.HasRestoredData())
            << "it takes back a restore that has served";
      }
    }
  }

  void CheckSuccess() {
    const ModelData* const serving = site.Serving();
    ASSERT_NE(serving, nullptr);
    for (const ModelHost& host : site.hosts) {
      EXPECT_FALSE(host.record || host.stage);
      if (command_ == Command::kAbort) continue;
      EXPECT_TRUE(host.runs && host.is_enabled && host.data->cluster == serving->cluster);
    }
    if (command_ == Command::kSnapshot) {
      EXPECT_EQ(serving->last_write, kSnapshotWrite);
    } else if (command_ == Command::kLatest) {
      // A run that finishes an earlier one has the result that the earlier one would have had.
      const Times& asked = commands_.at(run_.adopted_id.empty() ? run_.new_id : run_.adopted_id);
      EXPECT_TRUE(serving->last_write == asked.archived_before ||
                  serving->last_write > asked.writes_before);
    }
  }

  std::mt19937 random_;
  int runs_ = 0;
  Command command_ = Command::kLatest;
  RestoreRun run_;
  std::map<size_t, RestoredCopy> copies_;
  std::map<std::string, Times> commands_;  // by RestoreRun::new_id
};

void MakeBlank(ModelHost& host) {
  const bool is_standby = host.is_standby;
  host = ModelHost();
  host.is_standby = is_standby;
  host.is_installed = host.is_enabled = host.runs = false;
  host.data.reset();
}

// What may happen between two commands, in a minute or in days.
void LetTimePass(Operator& op) {
  ModelHost& host = op.AnyHost();
  const int event = op.Below(10);
  absl::StrAppend(&op.trace, "event ", event, " on m", &host - op.site.hosts.data() + 1, "\n");
  if (event == 0) host.is_reachable = !host.is_reachable;
  if (event == 1) host.is_full = !host.is_full;
  if (event == 2) MakeBlank(host);
  if (event == 3) host.Stop();
  if (event == 4 && host.data) host.Start();
  for (ModelHost& each : op.site.hosts) {
    if (event == 5 && each.data) each.Start();
    if (event == 6) each.Stop();
  }
  if (event == 7 && !(host.stage && host.stage->phase == RestorePhase::kSwitching)) {
    host.Stop();
    host.data.reset();
    if (host.stage && host.stage->since_stop == SinceStop::kNothing) {
      host.stage->since_stop = SinceStop::kHasRun;
    }
  }
  op.site.Settle();
  op.NoteWhoRuns();
  if (op.Below(2) == 0) op.site.Write();
}

Operator AnySite(unsigned seed) {
  const size_t voters[] = {1, 2, 3, 3, 3, 5};
  return Operator(seed, voters[seed % 6], seed % 5 == 0 ? 1 : 0);
}

TEST(RestoreModelTest, AccidentsBreakNoPromiseAndRepeatingFinishes) {
  std::set<RestoreAction> actions;
  for (unsigned seed = 0; seed < 10'000; ++seed) {
    Operator op = AnySite(seed);
    for (int round = 0; round < 6 && !HasFailure(); ++round) {
      while (op.Below(2) == 0) LetTimePass(op);
      op.Type(static_cast<Command>(op.Below(3)), op.Below(4) == 0 ? kNever : op.Below(9));
    }
    for (ModelHost& host : op.site.hosts) {
      host.is_reachable = true;
      host.is_full = false;
    }
    const auto command = static_cast<Command>(op.Below(2));
    if (op.Type(command) != Outcome::kSucceeded) {
      EXPECT_TRUE(op.last.action == kFinishStale || op.last.action == kFinishAsIs);
      EXPECT_EQ(op.Type(command), Outcome::kSucceeded);
    }
    ASSERT_FALSE(HasFailure()) << "seed " << seed << "\n" << op.trace;
    actions.merge(op.actions);
  }
  for (const RestoreAction rare : {kFinishStale, kFinishAsIs, kInstall, kStopRestored, kSwitchBack,
                                   kDiscard, kStartOld, kGiveUp, kForget}) {
    EXPECT_TRUE(actions.contains(rare)) << static_cast<int>(rare);
  }
}

TEST(RestoreModelTest, AbortReturnsToTheOldClusterUnlessARestoredMemberHasServed) {
  for (unsigned seed = 0; seed < 10'000; ++seed) {
    Operator op = AnySite(seed);
    // Both the restore and the abort may be interrupted, and be typed in any order.
    for (int round = op.Below(4); round >= 0; --round) {
      op.Type(op.Below(3) == 0 ? Command::kAbort : Command::kSnapshot, op.Below(7));
    }
    const bool has_served = std::ranges::any_of(op.site.hosts, [](const ModelHost& host) {
      return (host.data->cluster != "first" && !host.data->is_unserved) ||
             host.set_aside_revision != 0;
    });
    if (has_served) continue;
    EXPECT_EQ(op.Type(Command::kAbort), Outcome::kSucceeded);
    for (const ModelHost& host : op.site.hosts) {
      EXPECT_TRUE(host.runs && host.is_enabled);
      EXPECT_EQ(host.data->cluster, "first");
      EXPECT_EQ(host.data->last_write, op.site.writes);
    }
    ASSERT_FALSE(HasFailure()) << "seed " << seed << "\n" << op.trace;
  }
}

// Repeats the restore on new sites until the workstation has vanished in a state that `holds`.
template <typename Predicate>
Operator InterruptedWhen(Predicate holds) {
  for (unsigned seed = 0;; ++seed) {
    Operator op(seed, 3);
    op.Type(Command::kSnapshot, op.Below(8));
    if (std::ranges::all_of(op.site.hosts, holds)) return op;
  }
}

bool IsSwitchedAndStopped(const ModelHost& host) { return host.HasRestoredData() && !host.runs; }

TEST(RestorePlanTest, ARepeatedCommandBuildsNothingAgain) {
  Operator op = InterruptedWhen(IsSwitchedAndStopped);
  op.actions.clear();
  EXPECT_EQ(op.Type(Command::kSnapshot), Outcome::kSucceeded);
  EXPECT_EQ(op.actions, (std::set{kStart, kFinish}));
}

TEST(RestorePlanTest, AbortNeedsOnlyMostMachines) {
  Operator op = InterruptedWhen(IsSwitchedAndStopped);
  op.site.hosts[0].is_reachable = op.site.hosts[1].is_reachable = false;
  EXPECT_EQ(op.Type(Command::kAbort), Outcome::kFailed);
  EXPECT_TRUE(op.site.hosts[2].HasRestoredData());
  op.site.hosts[1].is_reachable = true;
  EXPECT_EQ(op.Type(Command::kAbort), Outcome::kFailed);
  ASSERT_NE(op.site.Serving(), nullptr);
  EXPECT_EQ(op.site.Serving()->cluster, "first");
  op.site.hosts[0].is_reachable = true;
  EXPECT_EQ(op.Type(Command::kAbort), Outcome::kSucceeded);
  EXPECT_TRUE(op.site.hosts[0].runs);
}

TEST(RestorePlanTest, AbortIsRefusedOnceTheRestoreHasServed) {
  Operator op = InterruptedWhen([](const ModelHost& h) { return h.HasRestoredData() && h.runs; });
  EXPECT_EQ(op.Type(Command::kAbort), Outcome::kFailed);
  EXPECT_EQ(op.Type(Command::kSnapshot), Outcome::kSucceeded);
  EXPECT_EQ(op.Type(Command::kAbort), Outcome::kFailed);
}

TEST(RestorePlanTest, AbortNeedsTheOldDataOfMostMachines) {
  RestoreFacts facts = InterruptedWhen(IsSwitchedAndStopped).site.Read();
  RestoreRun run;
  run.aborts = true;
  facts.machines[0].has_lost_old_data = true;
  EXPECT_NE(NextRestoreStep(facts, run).action, kRefuse);
  facts.machines[1].has_lost_old_data = true;
  EXPECT_EQ(NextRestoreStep(facts, run).action, kRefuse);
}

TEST(RestorePlanTest, AbortLeavesAloneWhatWasStoppedForAFailover) {
  Operator op = InterruptedWhen([](const ModelHost& h) {
    return h.stage && h.stage->since_stop == SinceStop::kNothing &&
           h.stage->phase == RestorePhase::kRecorded;
  });
  for (ModelHost& host : op.site.hosts) {
    host.Start();
    host.Stop();
  }
  EXPECT_EQ(op.Type(Command::kAbort), Outcome::kFailed);
  EXPECT_FALSE(std::ranges::any_of(op.site.hosts, &ModelHost::runs));
}

TEST(RestorePlanTest, AbortStartsTheOthersAfterAFailedStepAndThenFails) {
  Operator op = InterruptedWhen(IsSwitchedAndStopped);
  RestoreRun run;
  run.aborts = true;
  RestoreFacts facts = op.site.Read();
  facts.machines[2].has_failed_step = true;
  facts.machines[2].fault = "read-only";
  const std::vector<RestoreStep> plan = PlanRestore(facts, run);
  const auto start = std::ranges::find(plan, kStartOld, &RestoreStep::action);
  ASSERT_NE(start, plan.end());
  EXPECT_EQ(start->machines, (std::vector<size_t>{0, 1}));
  EXPECT_EQ(plan.back().action, kRefuse);
  EXPECT_EQ(plan.back().text, "m3 has failed: read-only");
}

TEST(RestorePlanTest, ARevisionBelowTheChoiceIsNoSuccess) {
  Operator op = InterruptedWhen([](const ModelHost& h) { return h.HasRestoredData() && h.runs; });
  RestoreFacts facts = op.site.Read();
  RestoreRun run;
  run.request = "snapshot";
  run.members_flag = kMembersFlag;
  run.taken = {kStart};
  EXPECT_EQ(NextRestoreStep(facts, run).action, kFinish);
  --facts.revision;
  EXPECT_EQ(NextRestoreStep(facts, run).action, kRefuse);
  run.taken.clear();
  EXPECT_EQ(NextRestoreStep(facts, run).action, kFinishAsIs);
  run.request = "another";
  EXPECT_EQ(NextRestoreStep(facts, run).action, kForget);
}

TEST(RestorePlanTest, AStepOutOfOrderAbortsTheCommand) {
  RestoreFacts facts;
  facts.machines.resize(3);
  for (RestoreMachine& m : facts.machines) {
    m.phase = RestorePhase::kRecorded;
    m.has_stage = true;
  }
  const auto take = [&facts](RestoreAction action) { AssertPreconditions(facts, {action, {0}}); };
  take(kStop);
  EXPECT_DEATH(take(kSwitch), "since_stop");
  EXPECT_DEATH(take(kStart), "kSwitched");
  facts.machines[2].phase = RestorePhase::kNone;
  EXPECT_DEATH(take(kStop), "HasRecord");
  facts.machines[0].phase = RestorePhase::kSwitched;
  EXPECT_DEATH(take(kGiveUp), "HasOldDataInPlace");
  EXPECT_DEATH(take(kStart), "IsSwitchedOrRemoved");
  EXPECT_DEATH(take(kForget), "any_has_served");
  take(kSwitchBack);
  facts.machines[1].has_served = true;
  EXPECT_DEATH(take(kSwitchBack), "any_has_served");
  facts.machines[0].has_served = true;
  EXPECT_DEATH(take(kSwitchBack), "has_served");
}

TEST(RestorePlanTest, ItStopsNoMemberThatWouldNotComeBack) {
  const auto next_with = [](auto change) {
    RestoreFacts facts = Operator(0, 3).site.Read();
    change(facts.machines[1]);
    return NextRestoreStep(facts, RestoreRun());
  };
  EXPECT_EQ(next_with([](RestoreMachine& m) { m.has_data = false; }).action, kRefuse);
  EXPECT_EQ(next_with([](RestoreMachine& m) { m.has_edited_settings = true; }).action, kRefuse);
  const RestoreStep half = next_with([](RestoreMachine& m) { m.is_installed = false; });
  EXPECT_EQ(half.action, kRefuse);
  EXPECT_NE(half.text.find("cluster apply --package"), std::string::npos);
  // A stopped member has nothing to lose, nor has the package's cluster of one.
  EXPECT_EQ(next_with([](RestoreMachine& m) { m.is_installed = m.runs = false; }).action, kInstall);
  EXPECT_EQ(next_with([](RestoreMachine& m) { m.is_installed = m.has_settings = false; }).action,
            kInstall);
}

TEST(RestorePlanTest, TheBumpExceedsWhatTheBuildHasNotSeen) {
  RestoreRun run;
  run.members_flag = kMembersFlag;
  RestoreFacts facts;
  facts.used_revision = 2500;
  facts.bump_min = 4000;
  RestoreMachine& m = facts.machines.emplace_back();
  m.is_installed = true;
  m.copy.emplace().raised_to = 2000;
  EXPECT_EQ(NextRestoreStep(facts, run).choice.flags.back(), "--raise-to=4000");
  run.revision_flag = "--raise-to=2000";
  EXPECT_EQ(NextRestoreStep(facts, run).action, kRefuse);
}

TEST(RestorePlanTest, AnAbortAdvisesNoRestoreWhileTheOldClusterServes) {
  RestoreRun run;
  run.aborts = true;
  RestoreFacts facts;
  RestoreMachine& m = facts.machines.emplace_back();
  m.phase = RestorePhase::kSwitched;
  m.choice.first_revision = 2000;
  EXPECT_TRUE(NextRestoreStep(facts, run).text.ends_with("Repeat the restore to finish it"));
  facts.has_quorum = true;
  facts.revision = 7;
  EXPECT_TRUE(NextRestoreStep(facts, run).text.starts_with("the old cluster serves"));
}

TEST(RestorePlanTest, TheRestoreOfAnOldToolIsNeitherContinuedNorAborted) {
  RestoreFacts facts;
  facts.machines.resize(2);
  facts.machines[1].name = "m2";
  facts.machines[1].phase = RestorePhase::kRecorded;
  facts.machines[1].is_of_old_tool = true;
  for (const bool aborts : {false, true}) {
    RestoreRun run;
    run.aborts = aborts;
    const RestoreStep step = NextRestoreStep(facts, run);
    EXPECT_EQ(step.action, kRefuse);
    EXPECT_TRUE(step.text.ends_with("on m2. Finish it or abort it with the etcddutl of 1.5.0"));
  }
}

}  // namespace
}  // namespace etcdd::utl::cluster
