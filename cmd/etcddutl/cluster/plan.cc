#include "cmd/etcddutl/cluster/plan.h"

#include <algorithm>
#include <functional>
#include <tuple>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "cmd/etcddutl/cluster/plan_rules.h"
#include "cmd/etcddutl/cluster/switch_plan.h"
#include "server/base/check.h"

namespace etcdd::utl::cluster {
namespace {

constexpr char kUseNewest[] =
    ". Use the newest copy of the directory, or see docs/reference/cluster-command.md. If this is "
    "the newest, its folders may have lost lines of the file membership.log";

// A plan with more steps goes round in a circle.
constexpr size_t kStepsPerMachineMax = 64;

bool HasOwnData(const Machine& m) { return m.is_installed && m.has_data; }

class Planner {
 public:
  Planner(const Facts& facts, Allowances allows) : facts_(facts), allows_(allows) {
    for (const Machine& m : facts.machines) {
      (m.is_removed ? removed_ : members_).push_back(&m);
      voters_ += IsVoter(m) ? 1 : 0;
      serving_ += IsVoter(m) && m.serves ? 1 : 0;
    }
    // Voters that serve come after those that do not, and the leader comes last. A member that
    // keeps exiting ends each run, so new machines and stopped members come before it.
    for (Machines* each : {&members_, &removed_}) {
      std::ranges::stable_sort(*each, {}, [](const Machine* m) {
        return std::tuple(m->leads, m->serves, m->is_installed, m->service == Service::kFailing);
      });
    }
  }

  Step Next() const {
    if (const MaybeStep step = Revoke()) return *step;
    const MaybeStep refusal = Refusal();
    if (const MaybeStep step = refusal ? MaybeStep() : NextSwitchStep(facts_, allows_))
      return *step;
    if (const MaybeStep step = refusal ? MaybeStep() : UpdateFiles()) return *step;
    std::vector<std::string> failures;
    for (const Machine& m : facts_.machines) {
      if (!m.failure.empty()) failures.push_back(m.failure);
    }
    if (refusal) failures.push_back(refusal->text);
    if (!failures.empty()) return {Action::kRefuse, "", absl::StrJoin(failures, "\n")};
    if (!facts_.has_quorum) return WithoutQuorum();
    for (const auto stage :
         {&Planner::Add, &Planner::Enable, &Planner::Settle, &Planner::Remove, &Planner::Restart}) {
      if (const MaybeStep step = (this->*stage)()) return *step;
    }
    if (const Machine* m = FindUnreached()) return Unreached(*m);
    // A standby that is cut off holds up no other step.
    const Machine* const cut_off = Find(members_, &Machine::IsCutOffStandby);
    if (cut_off != nullptr) return WaitFor(*cut_off);
    if (allows_.goal != Goal::kFinished || facts_.has_finished) return {};
    return FinishStep(*members_.back());
  }

 private:
  const Machine* FindUnreached() const {
    return Find(members_, [](const Machine& m) { return !m.IsReached(); });
  }

  // Nothing may delay a revocation. Lists only grow, so even an older directory may give its own.
  MaybeStep Revoke() const {
    for (const Machine& m : facts_.machines) {
      if (!facts_.directory_failure.empty()) break;
      if (m.has_outdated_list) {
        return Do(Action::kTakeRevocations, m, "Add the directory's revocations to the folder of ",
                  m.name);
      }
      if (!m.has_more_revocations && !m.has_more_certificates) continue;
      return Do(Action::kTakeRevocations, m, "Add the ",
                m.has_more_revocations ? "revocations" : "client certificates", " of ", m.name,
                " to the directory, which lacks some");
    }
    for (const Machine& m : facts_.machines) {
      if (!m.failure.empty() || !m.lacks_revocations || m.has_more_revocations) continue;
      return Do(Action::kRevoke, m, "Update clients.crl on ", m.name);
    }
    return std::nullopt;
  }

  // Why nothing else may be changed.
  MaybeStep Refusal() const {
    for (const std::string& obstacle : {facts_.directory_failure, facts_.obstacle}) {
      if (!obstacle.empty()) return Step{Action::kRefuse, "", obstacle};
    }
    if (const auto objection = FindObjection(facts_)) return Step{Action::kRefuse, "", *objection};
    if (const Machine* m = Find(members_, &Machine::awaits_restore)) {
      return Do(Action::kRefuse, *m, "a restore has not ended on ", m->name,
                ". Repeat that `etcddutl cluster restore`, or give it up with `etcddutl cluster "
                "restore --abort`");
    }
    for (const Machine* m : members_) {
      if (m->newer_files.empty() || allows_.overwriting) continue;
      return Do(Action::kRefuse, *m, "this directory has not installed the present ",
                m->newer_files, " of ", m->name, ", so it may be an older copy. The cause may ",
                "also be an install by hand, or a read-only or fresh checkout. Use the newest ",
                "copy, or to undo that change, add --overwrite");
    }
    return std::nullopt;
  }

  // These steps stop nobody. They come early, so that the machines have recorded a membership
  // change before it is made.
  MaybeStep UpdateFiles() const {
    for (const Machine* m : removed_) {
      if (!m->failure.empty()) continue;
      if (!IsVoter(*m) || !m->is_installed || m->changes == facts_.changes) continue;
      return Do(Action::kCopyFiles, *m, "Update membership.log on ", m->name);
    }
    for (const Machine* m : members_) {
      if (!m->failure.empty()) continue;
      if (!m->stale_files.empty()) {
        return Do(Action::kCopyFiles, *m, "Update ", m->stale_files, " on ", m->name);
      }
      if (m->is_installed && m->has_copied_secrets) {
        return Do(Action::kDeleteCopy, *m, "Delete the copied secrets in the home directory on ",
                  m->name);
      }
    }
    return std::nullopt;
  }

  // Any two quorums share a machine. So a run that holds one excludes all other runs, and has seen
  // every membership change.
  Step IfQuorumIsHeld(Step step) const {
    const auto held = std::ranges::count_if(facts_.machines, [this](const Machine& m) {
      return IsVoter(m) && m.IsReached() && m.is_installed && m.changes == facts_.changes;
    });
    if (held >= Quorum(voters_)) return step;
    for (const Machine& m : facts_.machines) {
      if (IsVoter(m) && !m.IsReached()) return Unreached(m);
    }
    constexpr char kLackOfFiles[] =
        "most voters lack the files of install.sh. Install them with it";
    const Machine* const bare =
        Find(removed_, [](const Machine& m) { return IsVoter(m) && !m.is_installed; });
    if (bare == nullptr) return {Action::kRefuse, "", kLackOfFiles};
    return Do(Action::kRefuse, *bare, kLackOfFiles, ". If the removed ", bare->name,
              " runs etcd, remove it with `etcdctl member remove` instead");
  }

  static Step Start(const Machine& m) {
    if (m.lacks_program) return WithoutProgram(m);
    return Do(
        Action::kStart, m, m.is_installed ? "Start " : "Install and start ", m.name,
        m.has_data && !m.is_installed && !IsRunning(m) ? ", whose machine has data already" : "");
  }

  static Step Retire(const Machine& m) {
    return Do(Action::kRetire, m, "Stop the removed ", m.name,
              ", and delete its secrets. Its data stays");
  }

  // A removed machine is in the facts until a run has seen the cluster without it. Before the first
  // install, it may be a mistyped address.
  const Machine* FindUnseenMember() const {
    const Machine* const member = FindUnreached();
    if (member != nullptr || Find(members_, HasOwnData) == nullptr) return member;
    return Find(removed_, [](const Machine& m) { return !m.IsReached(); });
  }

  Step WithoutQuorum() const {
    // The members that are stopped may be those that a failover has left behind.
    if (Find(members_, &Machine::has_leader) != nullptr) {
      return {Action::kWait, "",
              absl::StrCat("Wait until the cluster answers this workstation (",
                           facts_.cluster_fault, ")")};
    }
    const Machine* const unreached = FindUnreached();
    for (const Machine* m : removed_) {
      if (m->is_installed && !m->has_data && unreached == nullptr) return Retire(*m);
    }
    const Machine* const next = Find(members_, [&](const Machine& m) {
      // The two sites may not reach each other, so nothing would stop a second cluster.
      if (m.is_left_behind) return false;
      // The machine that is missing may know of a newer directory.
      return m.IsReached() && NeedsStart(m) && (m.is_installed || unreached == nullptr);
    });
    // Only the survivor's data shows a failover. A member that is enabled starts at any boot
    // anyway.
    const Machine* const emptied =
        Find(members_, [](const Machine& m) { return m.is_installed && !m.has_data; });
    if (next != nullptr && next->is_disabled && next->has_data && emptied != nullptr &&
        !allows_.unreachable) {
      return Do(Action::kRefuse, *emptied, next->name, " is disabled, and ", emptied->name,
                " has no data, as when its disk is not mounted. ", kMayHaveFailedOver);
    }
    const Machine* const unseen = allows_.unreachable ? nullptr : FindUnseenMember();
    if (next != nullptr && unseen == nullptr) return Start(*next);
    if (next != nullptr && Find(members_, IsRunning) == nullptr) {
      return Do(Action::kRefuse, *unseen, Unreached(*unseen).text, ". ", kMayHaveFailedOver);
    }
    if (unreached != nullptr && Find(members_, IsRunning) == nullptr) return Unreached(*unreached);
    return {Action::kWait, "", "Wait for a quorum"};
  }

  MaybeStep Add() const {
    for (const Machine* m : members_) {
      if (!m->IsReached() || !NeedsStart(*m)) continue;
      if (m->role == Role::kNone && HasOwnData(*m)) continue;
      if (WouldStopServingMembers(*m, facts_)) {
        return Do(Action::kRefuse, *m, m->name, " ", kWouldStopOthers);
      }
      // Only the files of a serving member tell whether that failover has removed it.
      const auto is_witness = [](const Machine& one) { return one.serves && one.IsReached(); };
      const Machine* const serving = Find(members_, [](const Machine& one) { return one.serves; });
      if (m->has_failed_over && serving != nullptr && Find(members_, is_witness) == nullptr) {
        return Unreached(*serving);
      }
      if (m->is_installed) return Start(*m);
      if (m->role != Role::kNone || m->was_added || m->is_in_settings) {
        return IfQuorumIsHeld(Start(*m));
      }
      return Do(Action::kRefuse, *m, "the cluster does not know ", m->name,
                ", and the directory has no record of adding it", kUseNewest);
    }
    const Machine* const joining =
        Find(members_, [](const Machine& m) { return m.role == Role::kNone && IsRunning(m); });
    if (joining == nullptr) return std::nullopt;
    // The cluster takes one learner at a time, and only if its voters would be a quorum of one
    // more.
    const bool has_enough_voters = voters_ == 1 || serving_ >= Quorum(voters_ + 1);
    const auto is_learning = [](const Machine& m) {
      return m.role == Role::kLearner && m.service != Service::kReady;
    };
    for (const Machine* m : removed_) {
      if (is_learning(*m) || (IsVoter(*m) && !m->serves && !has_enough_voters)) return Removal(*m);
    }
    const auto is_unsettled = [](const Machine& m) {
      return m.role == Role::kLearner && !m.IsSettled();
    };
    if (!joining->was_added || !has_enough_voters || Find(members_, is_unsettled) != nullptr) {
      return std::nullopt;
    }
    // It would join by itself, unless its address is that of a removed member.
    return IfQuorumIsHeld(Do(Action::kAdmit, *joining, "Add ", joining->name, " to the cluster"));
  }

  MaybeStep Enable() const {
    const Machine* const next = Find(members_, [](const Machine& m) {
      return m.is_disabled && m.role != Role::kNone && IsRunning(m);
    });
    if (next == nullptr) return std::nullopt;
    return Do(Action::kEnable, *next, "Enable the service of ", next->name, " for the next boot");
  }

  MaybeStep Settle() const {
    for (const Machine* m : members_) {
      // Its new settings may be the cure.
      if (m->role != Role::kNone && !m->IsSettled() && !m->leads && !m->restart_cause.empty() &&
          KeepsQuorumWithout(facts_, *m, voters_)) {
        return Restarting(*m);
      }
    }
    for (const Machine* m : members_) {
      if (m->IsSettled() || (!m->IsReached() && m->role != Role::kNone)) continue;
      if (!m->IsReached()) return Unreached(*m);
      if (IsRunning(*m)) return WaitFor(*m);
      return Do(Action::kRefuse, *m, m->name, " has data, but the cluster does not list it, as ",
                "after a failover. Replace it as docs/membership.md shows");
    }
    return std::nullopt;
  }

  Step Removal(const Machine& m) const {
    if (KeepsQuorumWithout(facts_, m, voters_ - 1)) {
      return IfQuorumIsHeld(Do(Action::kRemove, m, "Remove ", m.name, " from the cluster"));
    }
    const Machine* const unreached = FindUnreached();
    if (unreached != nullptr) return Unreached(*unreached);
    for (const Machine& late : facts_.machines) {
      if (!IsVoter(late) || !IsRunning(late) || late.serves) continue;
      return WaitFor(late);
    }
    return Do(Action::kRefuse, m, "the quorum needs ", m.name, ". Start the other voters");
  }

  MaybeStep Remove() const {
    const Machine* const learner =
        Find(members_, [](const Machine& m) { return !m.is_standby && !IsVoter(m); });
    for (const Machine* m : removed_) {
      if (m->role == Role::kNone && m->is_installed) return IfQuorumIsHeld(Retire(*m));
    }
    const Machine* const next =
        Find(removed_, [](const Machine& m) { return m.role != Role::kNone; });
    if (next == nullptr) return std::nullopt;
    return learner != nullptr ? Unreached(*learner) : Removal(*next);
  }

  Step Restarting(const Machine& m) const {
    if (m.lacks_program) return WithoutProgram(m);
    if (!m.missing_files.empty()) return Do(Action::kRefuse, m, MissingFilesText(m));
    Step step = Do(Action::kRestart, m, "Restart ", m.name, " for ", m.restart_cause);
    step.loses_quorum = !KeepsQuorumWithout(facts_, m, voters_);
    if (!step.loses_quorum) return IfQuorumIsHeld(step);
    step.text += ". The cluster is unavailable meanwhile";
    if (allows_.downtime) return IfQuorumIsHeld(step);
    const Machine* const down =
        Find(members_, [](const Machine& other) { return IsVoter(other) && !other.IsReached(); });
    return Do(Action::kRefuse, m, m.name, " must restart for ", m.restart_cause,
              ", but the quorum needs it",
              down == nullptr ? "" : " while ssh " + Unreached(*down).text,
              ". To stop the cluster for that time, add --allow-downtime");
  }

  MaybeStep Restart() const {
    const Machine* const next =
        Find(members_, [](const Machine& m) { return !m.restart_cause.empty(); });
    return next == nullptr ? MaybeStep() : Restarting(*next);
  }

  const Facts& facts_;
  const Allowances allows_;
  Machines members_;
  Machines removed_;
  int voters_ = 0;
  int serving_ = 0;
};

void AssumeSuccess(Action action, Machine& m, Facts& facts) {
  using enum Action;
  if (IsOfSwitch(action) || !m.HasEtcdd()) return AssumeSwitchSuccess(action, m, facts);
  if (action == kCopyFiles || action == kStart || action == kRestart) {
    m.is_installed = true;
    m.stale_files.clear();
    m.changes = facts.changes;
  }
  if (action == kStart || action == kRestart) {
    m.restart_cause.clear();
    m.is_disabled &= m.service != Service::kStopped;
    m.service = Service::kStarting;
    if (facts.has_quorum && (m.role != Role::kNone || !m.was_added)) AssumeSettled(m);
  }
  if (action == kWait || action == kAdmit) AssumeSettled(m);
  if (action == kDeleteCopy) m.has_copied_secrets = false;
  if (action == kRetire) m.is_installed = false;
  if (action == kRemove) m.role = Role::kNone;
  if (action == kEnable) m.is_disabled = false;
  if (action == kRevoke) m.lacks_revocations = false;
  if (action != kTakeRevocations) return;
  const bool adds_revocations = m.has_more_revocations;
  for (Machine& each : facts.machines) {
    const bool gains = each.has_outdated_list || (adds_revocations && !each.has_more_revocations);
    each.lacks_revocations |= gains && each.is_installed;
    each.has_more_revocations = each.has_more_certificates = each.has_outdated_list = false;
  }
}

}  // namespace

bool Machine::IsSettled() const {
  if (role == Role::kVoter) return serves;
  return role == Role::kLearner && is_standby && service == Service::kReady;
}

std::optional<std::string> FindObjection(const Facts& facts) {
  bool keeps_data = false;
  bool gives_up_data = false;
  for (const Machine& m : facts.machines) {
    if (!m.objection.empty()) return absl::StrCat("the machine of ", m.name, " ", m.objection);
    if (!facts.changes.starts_with(m.changes)) {
      return absl::StrCat(m.name, " knows of a membership change that this directory lacks",
                          kUseNewest);
    }
    (m.is_removed ? gives_up_data : keeps_data) |= m.role != Role::kNone || HasOwnData(m);
  }
  if (!facts.strangers.empty()) {
    return absl::StrCat("the directory does not know the cluster's member ",
                        absl::StrJoin(facts.strangers, ", "), kUseNewest);
  }
  if (keeps_data || !gives_up_data) return std::nullopt;
  return "only removed members have the data, so the new ones would create an empty cluster. Keep "
         "one member in the directory until the new ones have joined";
}

bool WouldStopServingMembers(const Machine& m, const Facts& facts) {
  return m.has_failed_over && std::ranges::any_of(facts.machines, [](const Machine& other) {
           return other.serves && other.is_left_behind;
         });
}

std::string MissingFilesText(const Machine& m) {
  return absl::StrCat(m.name, " (", m.address, ") would not start again, because it cannot use ",
                      m.missing_files,
                      ". Put back what is missing or empty, and give the user etcdd access");
}

Step NextStep(const Facts& facts, Allowances allows) {
  Step step = Planner(facts, allows).Next();
  // An operator who knows of one lost machine must not overlook another that has missed this run.
  for (const Machine& m : facts.machines) {
    if (step.action != Action::kRefuse || m.is_removed || m.IsReached()) continue;
    const std::string text = Unreached(m).text;
    if (!absl::StrContains(step.text, text)) absl::StrAppend(&step.text, "\n", text);
  }
  return step;
}

std::vector<Step> Plan(Facts facts, Allowances allows) {
  std::vector<Step> steps;
  while (true) {
    const Step step = NextStep(facts, allows);
    if (step.action == Action::kDone) return steps;
    steps.push_back(step);
    ETCDD_CHECK(steps.size() <= kStepsPerMachineMax * (facts.machines.size() + 1));
    if (step.action == Action::kRefuse || step.peer_url.empty()) return steps;
    AssumeSuccess(step.action,
                  *std::ranges::find(facts.machines, step.peer_url, &Machine::peer_url), facts);
  }
}

}  // namespace etcdd::utl::cluster
