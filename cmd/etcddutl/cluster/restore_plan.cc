#include "cmd/etcddutl/cluster/restore_plan.h"

#include <algorithm>
#include <functional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "cmd/etcddutl/cluster/plan.h"
#include "cmd/etcddutl/restore_loss.h"

namespace etcdd::utl::cluster {
namespace {

using enum RestoreAction;
using enum RestorePhase;
using M = RestoreMachine;
using MaybeRestoreStep = std::optional<RestoreStep>;

bool IsMember(const M& m) { return !m.is_removed; }
bool IsUnreachedMember(const M& m) { return IsMember(m) && !m.fault.empty(); }
bool HasMovedData(const M& m) { return m.phase > kRecorded; }

class RestorePlanner {
 public:
  RestorePlanner(const RestoreFacts& facts, const RestoreRun& run) : facts_(facts), run_(run) {}

  RestoreStep Next() const {
    if (const M* m = Find(&M::is_of_old_tool)) {
      return Refuse(absl::StrCat("etcddutl 1.4.0 has begun a restore on ", m->name,
                                 ". Finish it or abort it with the etcddutl of 1.5.0"));
    }
    if (run_.aborts) return Abort();
    const M* const holder = Find(&M::HasRecord);
    const bool has_served = Find(&M::has_served) != nullptr;
    if (holder != nullptr && has_served && CanFinish(holder->choice)) return Finish(holder->choice);
    if (const M* m = Find(IsUnreachedMember)) {
      return Unreached(*m, "A restore needs every member's machine");
    }
    if (holder != nullptr && !has_served && CanResume(holder->choice)) {
      RestoreStep step = Proceed(holder->choice);
      step.adopts_choice = true;
      return step;
    }
    // Even a member that fails just then must not turn this run into a second restore.
    if (!run_.adopted_id.empty()) return Refuse("a machine has changed during the restore");
    if (const MaybeRestoreStep step = has_served ? EndServed() : MakeWay()) return *step;
    return Prepare();
  }

 private:
  template <typename Predicate>
  const M* Find(Predicate holds) const {
    const auto found = std::ranges::find_if(facts_.machines, holds);
    return found == facts_.machines.end() ? nullptr : &*found;
  }

  // A step for the reached machines of which `holds` is true, if there are any. Their names stand
  // between the two texts.
  template <typename Predicate>
  MaybeRestoreStep On(Predicate holds, RestoreAction action, const std::string& before,
                      const std::string& after = "", RestoreChoice choice = {}) const {
    RestoreStep step{action, {}, "", std::move(choice)};
    std::vector<std::string> names;
    for (size_t i = 0; i < facts_.machines.size(); ++i) {
      const M& m = facts_.machines[i];
      if (!m.fault.empty() || !std::invoke(holds, m)) continue;
      step.machines.push_back(i);
      names.push_back(m.name);
    }
    if (names.empty()) return std::nullopt;
    step.text = absl::StrCat(before, absl::StrJoin(names, ", "), after);
    return step;
  }

  static RestoreStep Refuse(std::string text) { return {kRefuse, {}, std::move(text)}; }

  static RestoreStep Unreached(const M& m, const char* advice) {
    if (m.has_failed_step) return Refuse(absl::StrCat(m.name, " has failed: ", m.fault));
    return Refuse(absl::StrCat("cannot reach ", m.name, ": ", m.fault, ". ", advice));
  }

  // Whether the other members can have no quorum, whether the standbys vote or not.
  template <typename Predicate>
  bool BlockQuorum(Predicate holds) const {
    return std::ranges::all_of(std::initializer_list<bool>{false, true}, [&](bool with_standbys) {
      int voters = 0;
      int others = 0;
      for (const M& m : facts_.machines) {
        if (m.is_removed || (m.is_standby && !with_standbys)) continue;
        ++voters;
        others += std::invoke(holds, m) ? 0 : 1;
      }
      return others <= voters / 2;
    });
  }

  bool IsAdopted(const RestoreChoice& choice) const { return choice.id == run_.adopted_id; }

  bool IsOnlyAndRequested(const RestoreChoice& choice) const {
    return choice.request == run_.request &&
           std::ranges::count(choice.flags, run_.members_flag) != 0 &&
           Find([&](const M& m) { return m.HasRecord() && m.choice.id != choice.id; }) == nullptr;
  }

  // Whether a member that has not switched may still do so: the others serve without it.
  bool CanCatchUp(const M& m, const RestoreChoice& choice) const {
    return facts_.has_quorum && facts_.revision >= choice.first_revision && m.has_stage &&
           !m.has_served && !m.has_leader;
  }

  // A restored member has served. Whether the restore can bring all members to its data.
  bool CanFinish(const RestoreChoice& choice) const {
    const auto has_failed = [](const M& m) {
      if (m.is_removed || !m.fault.empty()) return false;
      return m.HasRecord() ? !m.has_data || (m.has_served && !m.runs) : !m.is_settled;
    };
    const auto lacks_it = [&](const M& m) {
      return IsMember(m) && m.HasRecord() && m.phase != kSwitched && !CanCatchUp(m, choice);
    };
    if (Find(lacks_it) != nullptr) return false;
    if (IsAdopted(choice)) return true;
    const bool serves_other_data = facts_.has_quorum && facts_.revision < choice.first_revision;
    // A run that has started the members reports this in Finish.
    if (serves_other_data && !run_.taken.contains(kStart)) return false;
    return IsOnlyAndRequested(choice) && Find(has_failed) == nullptr;
  }

  // Only if no member has run on its old data since the choice. A machine without a record must be
  // a replacement.
  bool CanResume(const RestoreChoice& choice) const {
    if (IsAdopted(choice)) return true;
    const auto may_have_run = [](const M& m) {
      if (!m.HasRecord()) return m.runs || (m.has_data && IsMember(m));
      if (!m.has_stage || (m.phase == kSwitched && !m.has_data)) return true;
      return m.since_stop != SinceStop::kNothing;
    };
    return IsOnlyAndRequested(choice) && Find(may_have_run) == nullptr &&
           BlockQuorum(&M::HasRecord);
  }

  // Why a running member would not come back with the restored data.
  MaybeRestoreStep RefuseToStop() const {
    for (const M& m : facts_.machines) {
      if (!IsMember(m) || !m.runs) continue;
      if (m.has_settings && m.has_data && !m.is_installed) {
        return Refuse(absl::StrCat(m.name, " runs, but its package is not fully installed. Run ",
                                   "`etcddutl cluster apply --package FILE` first"));
      }
      if (HasMovedData(m)) continue;
      if ((m.has_leader || m.is_settled) && !m.has_data) {
        return Refuse(absl::StrCat(
            m.name, " serves, but has no data where /etc/default/etcdd says. If a drop-in sets ",
            "its directories, move that setting to its etcdd.env, and run `etcddutl cluster ",
            "apply`. If its data is lost, stop it first"));
      }
      if (m.has_edited_settings) {
        return Refuse(absl::StrCat(
            m.name, " may not start again, because its /etc/default/etcdd differs from ",
            "/etc/etcdd/.started.env. Undo that edit, or run `etcddutl cluster apply` first"));
      }
    }
    return std::nullopt;
  }

  MaybeRestoreStep Install() const {
    const auto is_blank = [](const M& m) { return IsMember(m) && !m.is_installed; };
    if (const M* m = Find([&](const M& each) { return is_blank(each) && each.lacks_program; })) {
      return Refuse(absl::StrCat(m->name, " does not have etcdd. Give --package"));
    }
    if (const M* m = Find(&M::has_other_revocations); m != nullptr && Find(is_blank) != nullptr) {
      return Refuse(absl::StrCat(
          "the folder of ", m->name, " lacks revocations, so a new machine could let revoked ",
          "clients in. Use the newest copy of the directory. Or copy a member's ",
          "/etc/etcdd/clients.crl into each member's folder, and repeat any `etcddutl init "
          "revoke` ",
          "that is not applied yet"));
    }
    const M* const newer = Find([](const M& m) { return IsMember(m) && !m.newer_files.empty(); });
    if (newer != nullptr && Find(is_blank) != nullptr) {
      return Refuse(absl::StrCat(
          "this directory has not installed the present ", newer->newer_files, " of ", newer->name,
          ", so it may be an older copy. Use the ", "newest copy. To install ",
          Find(is_blank)->name, " from this one, add --overwrite"));
    }
    return On(is_blank, kInstall, "Install ", " without a start");
  }

  template <typename Predicate>
  MaybeRestoreStep Build(Predicate holds, std::vector<std::string> flags) const {
    RestoreChoice choice;
    choice.flags = std::move(flags);
    return On([&](const M& m) { return IsMember(m) && holds(m); }, kBuild,
              "Build the restored data on ", ", beside the old data", choice);
  }

  // Its text names the state, because the operator approves this step first.
  RestoreStep Record(const RestoreChoice& choice) const {
    const auto lacks_it = [&](const M& m) { return !m.HasRecord() || m.choice.id != choice.id; };
    RestoreStep step = *On(lacks_it, kRecord, "Record the choice on ", "", choice);
    step.adopts_choice = true;
    return step;
  }

  RestoreStep Proceed(const RestoreChoice& choice) const {
    MaybeRestoreStep step = RefuseToStop();
    if (!step) step = Install();
    if (!step) step = Build([](const M& m) { return !m.HasRecord() && !m.copy; }, choice.flags);
    if (!step && Find([](const M& m) { return m.fault.empty() && !m.HasRecord(); }) != nullptr) {
      step = Record(choice);
    }
    if (!step) {
      step = On([](const M& m) { return !HasMovedData(m) && m.since_stop != SinceStop::kNothing; },
                kStop, "Stop ", ". The cluster is unavailable from then on");
    }
    if (!step) {
      step = On(
          [](const M& m) { return IsMember(m) && m.phase != kSwitched; }, kSwitch,
          absl::StrCat("Restore ", choice.state, " on "),
          absl::StrCat(". This discards ", choice.loss.empty() ? "all later writes" : choice.loss,
                       ". The old data moves to member.replaced.N"));
    }
    if (!step) return Finish(choice);
    step->choice = choice;
    return *step;
  }

  RestoreStep Finish(const RestoreChoice& choice) const {
    const auto has_it = [](const M& m) { return IsMember(m) && m.HasRecord(); };
    const auto is_late = [&](const M& m) { return has_it(m) && m.phase != kSwitched; };
    MaybeRestoreStep step = On(
        [&](const M& m) {
          return is_late(m) && !HasMovedData(m) && m.since_stop != SinceStop::kNothing;
        },
        kStop, "Stop ", "", choice);
    if (!step) step = On(is_late, kSwitch, "Switch ", " to the restored data", choice);
    if (!step && !run_.taken.contains(kStart)) step = On(has_it, kStart, "Start ", "", choice);
    if (step) return *step;
    if (const M* m = Find(IsUnreachedMember)) {
      return Unreached(*m, "Repeat the command when it answers");
    }
    step =
        On([](const M& m) { return IsMember(m) && !m.is_settled; }, kWait, "Wait for ", "", choice);
    if (step) return *step;
    if (facts_.revision < choice.first_revision) {
      return Refuse(absl::StrCat("the cluster has revision ", facts_.revision,
                                 ", so it does not serve ", choice.state,
                                 ". Check whether a drop-in gives the members other directories"));
    }
    const bool is_stale = !IsAdopted(choice) && !run_.asks_for_latest &&
                          (facts_.revision > choice.first_revision || facts_.may_have_used_auth);
    return *On(&M::HasRecord, is_stale ? kFinishStale : kFinish, "Delete the restore's record on ",
               "", choice);
  }

  // Requires: no restored member has served. Each one stops first, so that none begins to.
  MaybeRestoreStep TakeBack() const {
    const auto has_moved = [](const M& m) { return HasMovedData(m) && m.has_stage; };
    const MaybeRestoreStep stop =
        On([&](const M& m) { return has_moved(m) && (m.runs || m.was_started); }, kStopRestored,
           "Stop the restored ");
    return stop ? stop : On(has_moved, kSwitchBack, "Put the old data back on ");
  }

  // Nothing would tell the revision, nor whether the restored members serve.
  MaybeRestoreStep AwaitAnswer() const {
    if (facts_.has_quorum || Find(&M::has_leader) == nullptr) return std::nullopt;
    return RestoreStep{
        kWait, {}, absl::StrCat("Wait until the cluster answers (", facts_.cluster_fault, ")")};
  }

  // Ends a restore that has served, and that this run cannot finish. An operator who repeats the
  // command does not ask for a second restore, which would discard the writes since the first.
  MaybeRestoreStep EndServed() const {
    MaybeRestoreStep step = AwaitAnswer();
    const auto is_half_way = [](const M& m) {
      return m.phase == kSwitching && m.has_stage && !m.runs && !m.has_served;
    };
    if (!step) step = On(is_half_way, kSwitchBack, "Put the old data back on ");
    // The last record that remains must still show that there is no way back.
    const std::string text = "End the earlier restore on ";
    if (!step) step = On([](const M& m) { return m.HasRecord() && !m.has_served; }, kForget, text);
    if (step) return step;
    const bool is_repeated = Find([&](const M& m) {
                               return m.has_served && m.choice.request == run_.request;
                             }) != nullptr;
    return On(&M::HasRecord, is_repeated ? kFinishAsIs : kForget, text);
  }

  // Gives up a restore that has not served, and that this run cannot continue.
  MaybeRestoreStep MakeWay() const {
    if (MaybeRestoreStep step = TakeBack()) return step;
    const M* const m = Find(&M::has_stage);
    if (m == nullptr) return std::nullopt;
    return On(&M::has_stage, kDiscard,
              absl::StrCat("Give up the unfinished restore of ", m->choice.state, " on "),
              ", and choose the state anew");
  }

  std::vector<std::string> Flags(std::vector<std::string> state, const std::string& bump) const {
    state.insert(state.begin(), run_.members_flag);
    if (!bump.empty()) state.push_back(bump);
    return state;
  }

  // The first machine chooses the state. Each one finds a bump above the data on its own disk.
  RestoreStep Prepare() const {
    if (const MaybeRestoreStep step = AwaitAnswer()) return *step;
    if (const MaybeRestoreStep step = RefuseToStop()) return *step;
    if (const MaybeRestoreStep step = Install()) return *step;
    const M& first = facts_.machines.front();
    if (!first.copy) {
      return *Build([&](const M& m) { return &m == &first; },
                    Flags(run_.state_flags, run_.revision_flag));
    }
    const RestoredCopy& chosen = *first.copy;
    MaybeRestoreStep step =
        Build([](const M& m) { return !m.copy; }, Flags(chosen.state_flags, run_.revision_flag));
    if (step) return *step;
    int64_t bump = run_.revision_flag.empty() ? facts_.bump_min : 0;
    for (const M& m : facts_.machines) {
      if (m.is_removed) continue;
      bump = std::max(bump, m.copy->raised_to);
      if (m.copy->revision == chosen.revision) continue;
      return Refuse(
          absl::StrCat("the archive of ", m.name, " has another state than that of ", first.name));
    }
    if (bump != 0 && bump <= facts_.used_revision) {
      return Refuse(absl::StrCat("--raise-to must be above the old cluster's revision, ",
                                 facts_.used_revision));
    }
    const std::vector<std::string> flags = Flags(
        chosen.state_flags, bump == 0 ? run_.revision_flag : absl::StrCat("--raise-to=", bump));
    step = Build([bump](const M& m) { return m.copy->raised_to != bump; }, flags);
    if (step) return *step;
    const std::string state = absl::StrCat(
        "revision ", chosen.revision, " of ", run_.file.empty() ? chosen.time : run_.file,
        bump == 0 ? ", with its history" : absl::StrCat(", bumped to ", bump));
    const RestoreLoss loss{chosen.revision, facts_.used_revision, chosen.newest_revision,
                           chosen.age};
    return Record({run_.new_id, run_.request, state, flags, bump == 0 ? chosen.revision : bump,
                   LossText(loss)});
  }

  RestoreStep Abort() const {
    if (const M* served = Find(&M::has_served)) {
      // It began to serve just before this run stopped it.
      if (run_.taken.contains(kStopRestored) && !run_.taken.contains(kStart)) {
        const auto is_restored = [](const M& m) { return m.phase == kSwitched && m.has_data; };
        if (const MaybeRestoreStep step = On(is_restored, kStart, "Start ", " again")) return *step;
      }
      if (served->phase == kSwitching ||
          (facts_.has_quorum && facts_.revision < served->choice.first_revision)) {
        return Refuse(absl::StrCat(
            "the data of ", served->name, " has changed during the restore, so it may have ",
            "served. To keep that data, delete /etc/etcdd/.restore there. Or repeat the ",
            "restore, which only ends it on all machines"));
      }
      return Refuse(absl::StrCat(
          served->name, " has served ", served->choice.state, ", so clients may have written to ",
          "it. Repeat the restore to finish it. The old data is in member.replaced.N"));
    }
    if (const M* m = Find([](const M& each) { return HasMovedData(each) && !each.has_stage; })) {
      if (facts_.has_quorum && facts_.revision < m->choice.first_revision) {
        return Refuse(absl::StrCat(
            "the old cluster serves, but the data of ", m->name, " is restored already. To keep ",
            "the old cluster, delete /etc/etcdd/.restore on all machines, and replace ", m->name,
            " (docs/membership.md). Another restore would discard that cluster's writes"));
      }
      return Refuse(absl::StrCat("member.restore is gone on ", m->name,
                                 ", so there is no way back. Repeat the restore to finish it"));
    }
    if (const M* m = Find(&M::has_lost_old_data);
        m != nullptr && BlockQuorum(&M::has_lost_old_data)) {
      return Refuse(absl::StrCat("the old data is gone from member.replaced.N on ", m->name,
                                 ". Put it back there, or repeat the restore to finish it"));
    }
    const M* const unreached = Find(IsUnreachedMember);
    // A machine that has lost its data cannot tell whether it has served.
    const auto can_tell = [](const M& m) {
      return m.fault.empty() && (m.has_data || (m.has_stage && m.phase != kSwitched));
    };
    if (unreached != nullptr && !BlockQuorum(can_tell)) {
      return Unreached(*unreached, "Restored members may serve there");
    }
    MaybeRestoreStep step = TakeBack();
    // If it has run since and is stopped, someone wants it so, as after a failover.
    const auto must_run = [](const M& m) {
      return m.HasRecord() && m.ran_before && m.has_data && !m.is_left_behind &&
             (m.runs || m.since_stop != SinceStop::kHasRun);
    };
    if (!step && !run_.taken.contains(kStartOld)) {
      const M* const unseen =
          Find([](const M& m) { return IsUnreachedMember(m) && !m.has_failed_step; });
      if (unseen != nullptr && !facts_.has_quorum && !run_.ignores_unreachable &&
          Find([&](const M& m) { return must_run(m) && !m.runs; }) != nullptr) {
        return Unreached(*unseen, kMayHaveFailedOver);
      }
      step = On(must_run, kStartOld, "Start ", " with the old data");
    }
    if (!step) step = On(&M::HasRecord, kGiveUp, "Delete the restored data and its record on ");
    return step ? *step : AfterAbort(unreached);
  }

  RestoreStep AfterAbort(const M* unreached) const {
    const bool has_given_up = run_.taken.contains(kGiveUp);
    if (unreached == nullptr) unreached = Find(&M::has_failed_step);
    if (unreached != nullptr) return Unreached(*unreached, "Repeat the command when it answers");
    if (!has_given_up && Find(&M::has_ended_restore) != nullptr) {
      return Refuse(
          "the last restore has ended, so it cannot be aborted. The old data is in "
          "member.replaced.N");
    }
    if (facts_.has_quorum) {
      return {kDone,
              {},
              has_given_up ? "The cluster serves its old data"
                           : "No restore is under way. The cluster serves"};
    }
    if (Find(&M::runs) != nullptr) return {kWait, {}, "Wait for a quorum"};
    return Refuse(absl::StrCat(has_given_up ? "the restore is given up" : "no restore is under way",
                               ", but no member runs. See `etcddutl cluster status`"));
  }

  const RestoreFacts& facts_;
  const RestoreRun& run_;
};

void AssumeSuccess(const RestoreStep& step, M& m) {
  const RestoreAction action = step.action;
  if (action == kInstall) m.is_installed = true;
  if (action == kBuild) m.copy.emplace();
  if (action == kRecord || action == kSwitchBack) m.phase = kRecorded;
  if (action == kRecord) m.choice = step.choice;
  if (action == kRecord || action == kSwitchBack) m.since_stop = SinceStop::kUnknown;
  if (action == kStop) m.since_stop = SinceStop::kNothing;
  if (action == kStop || action == kStopRestored) m.runs = m.was_started = false;
  if (action == kSwitch) m.phase = kSwitched;
  if (action == kStart || action == kStartOld || action == kWait) m.runs = m.is_settled = true;
  if (action == kDiscard || action == kGiveUp || action == kForget) m.has_stage = false;
  if (action == kGiveUp || action == kForget) {
    m.phase = kNone;
    m.has_served = false;
  }
}

}  // namespace

void RestoreRun::Note(const RestoreStep& step) {
  taken.insert(step.action);
  if (step.adopts_choice) adopted_id = step.choice.id;
}

bool RanBeforeRestore(const RestoreMachine& m) {
  return !HasMovedData(m) && (m.runs || (m.HasRecord() && m.ran_before));
}

RestoreStep NextRestoreStep(const RestoreFacts& facts, const RestoreRun& run) {
  return RestorePlanner(facts, run).Next();
}

std::vector<RestoreStep> PlanRestore(RestoreFacts facts, RestoreRun run) {
  std::vector<RestoreStep> steps;
  while (true) {
    const RestoreStep& step = steps.emplace_back(NextRestoreStep(facts, run));
    if (step.EndsRun() || step.machines.empty() || (step.action == kBuild && !step.adopts_choice)) {
      return steps;
    }
    run.Note(step);
    for (const size_t i : step.machines) AssumeSuccess(step, facts.machines[i]);
    if (step.action == kStartOld) facts.has_quorum = true;
    if (step.action == kStart || step.action == kWait) {
      facts.revision = std::max(facts.revision, step.choice.first_revision);
    }
  }
}

}  // namespace etcdd::utl::cluster
