#include "cmd/etcddutl/cluster/switch_plan.h"

#include <algorithm>
#include <initializer_list>
#include <optional>
#include <string>
#include <tuple>

#include "absl/strings/str_cat.h"
#include "cmd/etcddutl/cluster/plan_rules.h"

namespace etcdd::utl::cluster {
namespace {

constexpr char kWithSnapshot[] = "Roll back with a snapshot instead: see docs/migration.md";
constexpr char kNoWayBack[] = ". Only a snapshot leads back to etcd";
constexpr char kStopClients[] = ". Stop the clients first";
constexpr char kBackToEtcd[] = ". To start etcd again on the others, add --back";
constexpr int kVotersToGoBackMin = 3;

bool HasDataOfEtcdd(const Machine& m) { return m.HasEtcdd() && m.has_data; }

Step Checked(Step step) {
  step.needs_checks = true;
  return step;
}

class SwitchPlanner {
 public:
  SwitchPlanner(const Facts& facts, Allowances allows) : facts_(facts), allows_(allows) {
    for (const Machine& m : facts.machines) {
      if (!m.is_removed) members_.push_back(&m);
      voters_ += IsVoter(m) ? 1 : 0;
    }
    // A member that keeps exiting comes first, and the leader last.
    std::ranges::stable_sort(members_, {}, [](const Machine* m) {
      return std::tuple(m->leads, m->serves, m->service != Service::kFailing);
    });
  }

  MaybeStep Next() const {
    const bool goes_back = allows_.goal == Goal::kEtcd;
    if (!goes_back && std::ranges::all_of(members_, &Machine::HasEtcdd)) return std::nullopt;
    if (const Machine* m = At({Stage::kResuming})) return Resume(*m);
    // A member that is on its way back comes first, whatever the goal: the cluster lacks its vote.
    if (MaybeStep step = CompleteReturn()) return step;
    if (goes_back) return Back();
    return facts_.full_stop_cause.empty() ? OneAtATime() : AllAtOnce();
  }

 private:
  const Machine* At(std::initializer_list<Stage> stages) const {
    return Find(members_,
                [&](const Machine& m) { return std::ranges::count(stages, m.stage) > 0; });
  }

  static Step Resume(const Machine& m) {
    return Do(Action::kResumeEtcd, m, "Start etcd again on ", m.name);
  }

  static Step Switch(const Machine& m) {
    return Do(Action::kSwitch, m, "Replace etcd with etcdd on ", m.name);
  }

  // A run that holds all locks excludes all other runs, and knows each machine's stage.
  MaybeStep UnlessAllAreReached() const {
    const Machine* const m = Find(members_, [](const Machine& each) { return !each.IsReached(); });
    return m == nullptr ? MaybeStep() : Unreached(*m);
  }

  // Members that the directory adds are left for later.
  MaybeStep UnlessAllServe(const Machine* except = nullptr) const {
    if (!facts_.has_quorum) return Step{Action::kWait, "", "Wait for a quorum"};
    for (const Machine& m : facts_.machines) {
      if (!m.is_removed || m.role == Role::kNone) continue;
      return Do(Action::kRefuse, m, "the cluster still lists the removed ", m.name,
                ". While members run etcd, remove it with `etcdctl member remove`");
    }
    for (const Machine* m : members_) {
      if (m == except || m->IsSettled() || (m->role == Role::kNone && m->HasEtcdd())) continue;
      return WaitFor(*m);
    }
    return std::nullopt;
  }

  MaybeStep UnlessEtcdRuns() const {
    const Machine* const m =
        Find(members_, [](const Machine& each) { return RunsEtcd(each) && !IsRunning(each); });
    if (m == nullptr) return std::nullopt;
    return Do(Action::kRefuse, *m, "etcd does not run on ", m->name, " (", m->address,
              "). Start it. If that machine replaces a lost one, uninstall etcd instead");
  }

  // Before anything stops, each machine has all that it needs.
  MaybeStep Prepare() const {
    if (MaybeStep step = UnlessEtcdRuns()) return step;
    for (const Machine* m : members_) {
      if (m->switch_obstacle.empty()) continue;
      return Do(Action::kRefuse, *m, m->name, " (", m->address, "): ", m->switch_obstacle);
    }
    const Machine* const m = At({Stage::kEtcd});
    if (m == nullptr) return std::nullopt;
    if (m->lacks_program) return WithoutProgram(*m);
    return Do(Action::kPrepare, *m, "Install etcdd beside etcd on ", m->name,
              ", and let the user etcdd read its certificates");
  }

  // A member that was migrated by hand does not show that an earlier run has saved one.
  MaybeStep Snapshot() const {
    if (facts_.has_snapshot || At({Stage::kSwitched}) != nullptr) return std::nullopt;
    return Step{Action::kSnapshot, Find(members_, &Machine::serves)->peer_url,
                "Save a snapshot as before-switch.db in the directory"};
  }

  Step WithDowntime(Step step, const std::string& cause) const {
    step.loses_quorum = true;
    step.text += ". The cluster is unavailable meanwhile";
    if (allows_.downtime) return step;
    return {Action::kRefuse, step.peer_url,
            absl::StrCat(cause, ". To stop the cluster for that time, add --allow-downtime")};
  }

  MaybeStep OneAtATime() const {
    // Its etcd is stopped already, so this step takes nothing away.
    const Machine* const begun = Find(members_, [](const Machine& m) {
      return m.stage == Stage::kStopped || m.stage == Stage::kConverting ||
             (m.stage == Stage::kStopping && !IsRunning(m));
    });
    if (begun != nullptr) return Switch(*begun);
    if (MaybeStep step = UnlessAllAreReached()) return step;
    if (MaybeStep step = Prepare()) return step;
    if (HasBrokenEtcdd()) return std::nullopt;
    if (MaybeStep step = UnlessAllServe()) return step;
    if (MaybeStep step = Snapshot()) return step;
    const Machine* next = At({Stage::kStopping});
    if (next == nullptr) next = At({Stage::kPrepared});
    Step step = Checked(Switch(*next));
    if (KeepsQuorumWithout(facts_, *next, voters_)) return step;
    step.text += voters_ < kVotersToGoBackMin ? kNoWayBack : "";
    return WithDowntime(step, absl::StrCat("the quorum needs ", next->name, " while it switches"));
  }

  // Whether an ordinary start or restart is the next step. It never concerns a machine with etcd,
  // since those all run, and have no cause for a restart.
  bool HasBrokenEtcdd() const {
    return Find(members_, [this](const Machine& m) {
             if (!m.HasEtcdd() || !m.is_installed) return false;
             if (facts_.has_quorum && m.role == Role::kNone) return false;
             return NeedsStart(m) ||
                    (facts_.has_quorum && !m.IsSettled() && !m.leads && !m.restart_cause.empty());
           }) != nullptr;
  }

  // No member of a full stop starts etcdd before that, so it holds for those out of reach too.
  bool HaveAllStopped() const {
    return Find(members_, RunsEtcd) == nullptr &&
           (At({Stage::kConverting}) != nullptr || Find(members_, HasDataOfEtcdd) != nullptr);
  }

  // No member may convert while another still runs etcd.
  MaybeStep AllAtOnce() const {
    if (MaybeStep step = UnlessAllAreReached(); step.has_value() && !HaveAllStopped()) {
      if (Find(members_, IsSwitching) != nullptr) step->text += kBackToEtcd;
      return step;
    }
    const Machine* const running = At({Stage::kEtcd, Stage::kPrepared, Stage::kStopping});
    if (running == nullptr) {
      const Machine* const stopped = At({Stage::kStopped});
      if (stopped == nullptr) return Switch(*At({Stage::kConverting}));
      return Do(Action::kStartConversion, *stopped, "Start etcdd on ", stopped->name);
    }
    const Machine* const ours = Find(members_, HasDataOfEtcdd);
    if (ours != nullptr && RunsEtcd(*running)) {
      return Do(Action::kRefuse, *ours, ours->name, " has etcdd already, but ",
                facts_.full_stop_cause);
    }
    Step step = Do(Action::kStopServers, *running, "Stop etcd on ", running->name);
    const std::string cause = "all members must switch at once, because " + facts_.full_stop_cause;
    // Some members are stopped, so the others cannot be expected to serve.
    if (Find(members_, IsSwitching) != nullptr) {
      if (MaybeStep first = Prepare()) {
        if (first->action == Action::kRefuse) first->text += kBackToEtcd;
        return first;
      }
      // If they still do, they may have taken writes for days since an interrupted run.
      const bool serves = facts_.has_quorum && Find(members_, &Machine::serves) != nullptr;
      MaybeStep first = serves && allows_.downtime ? Snapshot() : std::nullopt;
      if (!first.has_value()) return WithDowntime(step, serves ? cause + kStopClients : cause);
      absl::StrAppend(&first->text, kStopClients, kNoWayBack);
      return first;
    }
    if (!allows_.downtime) return WithDowntime(step, cause + kStopClients);
    if (MaybeStep first = Prepare()) return first;
    if (MaybeStep first = UnlessAllServe()) return first;
    if (MaybeStep first = Snapshot()) return first;
    absl::StrAppend(&step.text, kStopClients, kNoWayBack);
    return Checked(WithDowntime(step, cause));
  }

  MaybeStep CompleteReturn() const {
    const Machine* m = At({Stage::kLeaving, Stage::kLeft, Stage::kRemoved});
    if (m == nullptr) {
      m = Find(members_, [](const Machine& each) {
        return RunsEtcd(each) && IsRunning(each) && each.role == Role::kLearner && !each.is_standby;
      });
      if (m == nullptr) return std::nullopt;
      return Do(Action::kPromote, *m, "Promote ", m->name, " to a voter");
    }
    // Once it is stopped, any quorum is one without it.
    if (!facts_.has_quorum || (IsRunning(*m) && !KeepsQuorumWithout(facts_, *m, voters_))) {
      // The etcd of a removed machine is not asked whether it serves.
      const auto removed = std::ranges::find_if(
          facts_.machines, [](const Machine& each) { return each.is_removed && IsVoter(each); });
      return Do(Action::kRefuse, *m, m->name, " is on its way back to etcd, and needs a quorum of ",
                "the other members. Start those that are down with `systemctl`, ",
                removed == facts_.machines.end()
                    ? ""
                    : "undo the removal of " + removed->name + " with `etcddutl init add`, ",
                "and repeat the command");
    }
    // The operator may have started it again, for the sake of the quorum.
    if (m->stage == Stage::kLeaving || (m->stage == Stage::kLeft && IsRunning(*m)))
      return Leave(*m);
    if (m->stage == Stage::kLeft) {
      return Do(Action::kRemove, *m, "Remove ", m->name, " from the cluster");
    }
    if (m->role == Role::kNone) return Do(Action::kAdmit, *m, "Add ", m->name, " as a learner");
    return Do(Action::kJoinEtcd, *m, "Set the data of ", m->name, " aside, and let etcd join");
  }

  static Step Leave(const Machine& m) { return Do(Action::kLeave, m, "Stop etcdd on ", m.name); }

  MaybeStep UnlessAllCanGoBack() const {
    if (const Machine* m = Find(members_, [](const Machine& each) {
          return each.stage == Stage::kEtcdd && (each.role != Role::kNone || each.has_data);
        })) {
      return Do(Action::kRefuse, *m, m->name, " has no etcd to go back to: it was added later, ",
                "migrated by hand, or switched with all others at once. ", kWithSnapshot);
    }
    return std::nullopt;
  }

  // In a full stop, no member has started etcdd as long as one has not begun to stop.
  bool MayOthersConvert(const Machine& m) const {
    return !facts_.full_stop_cause.empty() && Find(members_, RunsEtcd) == nullptr &&
           Find(members_, [&m](const Machine& other) {
             return &other != &m &&
                    (other.stage == Stage::kStopping || other.stage == Stage::kConverting);
           }) != nullptr;
  }

  MaybeStep UnlessFullStopCanEnd() const {
    constexpr char kGoOn[] = "To finish the switch, repeat the command without --back";
    if (Find(members_, RunsEtcd) != nullptr) return std::nullopt;  // so none has converted
    if (const Machine* m = Find(members_, HasDataOfEtcdd)) {
      return Do(Action::kRefuse, *m, m->name, " has converted its data, so etcd cannot run again. ",
                kGoOn);
    }
    MaybeStep refusal = UnlessAllAreReached();
    if (!refusal.has_value()) return std::nullopt;
    if (allows_.unreachable && !HaveAllStopped()) return std::nullopt;
    absl::StrAppend(&refusal->text, ". It may have converted its data. ",
                    HaveAllStopped()
                        ? kGoOn
                        : "If it will not return with that data, add --ignore-unreachable");
    return refusal;
  }

  Step Back() const {
    // Data that is still etcd's needs no new member.
    if (facts_.full_stop_cause.empty()) {
      if (const Machine* m = At({Stage::kStopped})) return Resume(*m);
    } else if (const MaybeStep barred = UnlessFullStopCanEnd()) {
      return *barred;
    }
    if (const Machine* m = At({Stage::kStopping, Stage::kConverting})) {
      // It has converted, so this only records that.
      if (m->serves && m->stage == Stage::kConverting) return Switch(*m);
      // Its etcd may still vote, and Resume leaves that running.
      if (m->serves || !MayOthersConvert(*m)) return Resume(*m);
      return Do(Action::kStopServers, *m, "Stop etcdd on ", m->name);
    }
    if (const Machine* m = At({Stage::kStopped})) return Resume(*m);
    if (MaybeStep step = UnlessAllAreReached()) {
      const auto is_not_back = [](const Machine& m) {
        return m.IsReached() && !(RunsEtcd(m) && IsRunning(m));
      };
      if (Find(members_, RunsEtcd) != nullptr && Find(members_, is_not_back) == nullptr) {
        step->text += ". The other machines run etcd. When it answers, repeat the command";
      }
      return *step;
    }
    if (const MaybeStep step = UnlessAllCanGoBack()) return *step;
    if (const MaybeStep step = UnlessEtcdRuns()) return *step;
    const Machine* const next = At({Stage::kSwitched});
    if (const MaybeStep step = UnlessAllServe(next)) return *step;
    if (next == nullptr) return {};
    if (voters_ < kVotersToGoBackMin) {
      return Do(Action::kRefuse, *next, "going back member by member takes three voters. ",
                kWithSnapshot);
    }
    if (const Machine* m = Find(members_, [](auto& each) { return each.role == Role::kLearner; })) {
      return Do(Action::kRefuse, *m,
                "each member joins as a learner, and etcd allows only one learner. ",
                "First remove the learner ", m->name);
    }
    return Checked(Leave(*next));
  }

  const Facts& facts_;
  const Allowances allows_;
  Machines members_;
  int voters_ = 0;
};

}  // namespace

std::optional<Step> NextSwitchStep(const Facts& facts, Allowances allows) {
  return SwitchPlanner(facts, allows).Next();
}

Step FinishStep(const Machine& m) {
  return Checked(
      {Action::kFinish, m.peer_url,
       "Raise the cluster version to etcdd's own. This cannot be undone: only a snapshot "
       "then leads back to an older etcd"});
}

void AssumeSwitchSuccess(Action action, Machine& m, Facts& facts) {
  using enum Action;
  if (action == kSnapshot) facts.has_snapshot = true;
  if (action == kFinish) facts.has_finished = true;
  if (action == kPrepare || action == kSwitch) m.changes = facts.changes;
  if (action == kPrepare || action == kResumeEtcd || action == kJoinEtcd)
    m.stage = Stage::kPrepared;
  if (action == kStopServers || action == kLeave) {
    m.stage = action == kLeave ? Stage::kLeft : Stage::kStopped;
    m.service = Service::kStopped;
    m.serves = false;
  }
  if (action == kStartConversion) m.stage = Stage::kConverting;
  if (action == kSwitch) m.stage = facts.full_stop_cause.empty() ? Stage::kSwitched : Stage::kEtcdd;
  if (action == kRemove) {
    m.stage = Stage::kRemoved;
    m.role = Role::kNone;
    m.leads = false;
  }
  if (action == kAdmit) m.role = Role::kLearner;
  if (action == kJoinEtcd) m.service = Service::kReady;
  if (action == kSwitch || action == kResumeEtcd || action == kPromote || action == kWait) {
    AssumeSettled(m);
  }
}

}  // namespace etcdd::utl::cluster
