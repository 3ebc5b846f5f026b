// `cluster restore`: reads, takes the planner's next step, and reads again.

#include <algorithm>
#include <cstdint>
#include <filesystem>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "cmd/etcddutl/cluster/command_start.h"
#include "cmd/etcddutl/cluster/commands.h"
#include "cmd/etcddutl/cluster/fleet.h"
#include "cmd/etcddutl/cluster/last_seen.h"
#include "cmd/etcddutl/cluster/package.h"
#include "cmd/etcddutl/cluster/plan.h"
#include "cmd/etcddutl/cluster/preconditions.h"
#include "cmd/etcddutl/cluster/restore_plan.h"
#include "cmd/etcddutl/cluster/restore_record.h"
#include "cmd/etcddutl/environment_file.h"
#include "cmd/etcddutl/init/certificates.h"
#include "cmd/etcddutl/init/layout.h"
#include "cmd/etcddutl/restore_warning.h"
#include "cmd/etcddutl/terminal.h"
#include "server/backup/replay/next_revision.h"
#include "server/backup/replay/recovery_target.h"
#include "server/base/clock.h"
#include "server/base/json.h"
#include "server/base/status_macros.h"

namespace etcdd::utl::cluster {
namespace {

constexpr char kSnapshotName[] = "snapshot.db";
// A build takes as long as the database is large, so it gets so many times --timeout.
constexpr int kBuildTimeouts = 30;
constexpr int kInstallTimeouts = 3;
// The second build has the bump of another machine.
constexpr int kBuildsMax = 2;

using Words = std::vector<std::string>;

// The request for a function of restore.sh that needs the member's directories.
Words WithData(const Host& host, Words words) {
  words.insert(words.begin(), {"with_data", host.probe.Setting("ETCD_DATA_DIR"),
                               host.probe.Setting("ETCD_WAL_DIR")});
  return words;
}

// Whether the directory has a change that `apply` would give to the machine. It would not undo an
// edit by hand, or what a newer copy of the directory has installed.
bool LacksChange(const Machine& m, const Probe& probe) {
  if (!m.newer_files.empty() || m.has_more_revocations || probe.HasUntriedSettings()) return false;
  return !m.restart_cause.empty() || !m.stale_files.empty();
}

RestoreMachine RestoreMachineOf(const Machine& m, const Probe& probe, bool has_quorum) {
  RestoreMachine described;
  described.name = m.name;
  described.fault = m.fault;
  described.is_removed = m.is_removed;
  described.is_standby = m.is_standby;
  // Until it has data or a record, a machine gets each correction of the directory. `apply` would
  // start it empty.
  const bool has_folder = probe.Has(".started.env") &&
                          (probe.Has(".restore") || !LacksChange(m, probe) || m.has_leader);
  described.is_installed = m.is_installed && probe.Has("version") &&
                           !probe.Has("unfinished-package") && (m.has_data || has_folder);
  described.has_settings = m.is_installed;
  described.has_edited_settings = probe.HasUntriedSettings();
  described.lacks_program = m.lacks_program;
  described.has_other_revocations = m.has_more_revocations || m.has_outdated_list;
  described.newer_files = m.newer_files;
  described.is_left_behind = m.is_left_behind || (has_quorum && m.role == Role::kNone);
  described.has_data = m.has_data;
  described.runs = m.service >= Service::kStarting;
  described.has_leader = m.has_leader;
  described.is_settled = m.IsSettled();
  return described;
}

class Restorer {
 public:
  Restorer(const Options& options, RestoreTarget target, RestoreRun run, std::string package,
           const std::string& package_hash, absl::Duration begun_monotonic)
      : options_(options),
        target_(std::move(target)),
        package_(std::move(package)),
        package_hash_(package_hash),
        start_(clock_.get(), begun_monotonic),
        run_(std::move(run)),
        fleet_(options, /*locks=*/true, package_hash) {}

  absl::Status Run() {
    absl::Status done = TakeSteps();
    if (done.ok() || has_ended_) return done;
    std::string text(done.message());
    const bool has_record = std::ranges::any_of(facts_.machines, &RestoreMachine::HasRecord) ||
                            !run_.adopted_id.empty();
    if (has_record && !run_.taken.empty()) {
      absl::StrAppend(
          &text, "\nThe restore has not ended. Fix the cause, and repeat the same command",
          HasWayBack() ? ". `etcddutl cluster restore --abort` returns to the old data" : "");
    } else if (target_.age && (run_.taken.contains(kInstall) || run_.taken.contains(kBuild))) {
      absl::StrAppend(&text,
                      "\nA repeated command would mean a later time. For the same one, give ",
                      "--time ", replay::TimeText(*start_.time() - *target_.age));
    }
    return absl::Status(done.code(), text);
  }

 private:
  using enum RestoreAction;
  using Failures = std::map<size_t, absl::Status>;  // by the position in hosts_
  using Work = absl::FunctionRef<absl::Status(size_t)>;

  bool HasWayBack() const {
    RestoreRun abort;
    abort.aborts = abort.ignores_unreachable = true;
    return !run_.aborts && NextRestoreStep(facts_, abort).action != kRefuse;
  }

  absl::Status TakeSteps() {
    while (true) {
      ETCDD_RETURN_IF_ERROR(Read());
      const RestoreStep step = NextRestoreStep(facts_, run_);
      if (step.action == kRefuse) return absl::FailedPreconditionError(step.text);
      if (step.action == kDone) {
        Say(step.text);
        return absl::OkStatus();
      }
      // A build that has no lasting effect comes first, so that the plan can name the state.
      const bool needs_approval = step.action != kWait && step.action != kBuild;
      if ((needs_approval || (options_.is_dry_run && step.adopts_choice)) &&
          !approved_.contains(step.action)) {
        ETCDD_RETURN_IF_ERROR(Approve(step));
        if (options_.is_dry_run) return absl::OkStatus();
        if (!options_.yes) continue;  // the answer has taken time
      }
      if (step.EndsRun()) return Finish(step);
      ETCDD_RETURN_IF_ERROR(Take(step));
    }
  }

  absl::Status Read() {
    ETCDD_ASSIGN_OR_RETURN(reading_, fleet_.Read());
    if (const auto objection = FindObjection(reading_.facts)) {
      return absl::FailedPreconditionError(*objection);
    }
    for (size_t i = 0; i < reading_.hosts.size() && reading_.desired.is_adopted; ++i) {
      const Machine& m = reading_.facts.machines[i];
      const bool is_taken_over =
          !m.has_data || m.is_removed || reading_.hosts[i].probe.Has("hash:adopted.env");
      if (m.HasEtcdd() && is_taken_over) continue;
      return absl::FailedPreconditionError(
          absl::StrCat(m.name,
                       " has not switched to this directory. Run `etcddutl cluster apply` first, "
                       "or restore by hand (docs/reference/by-hand.md)"));
    }
    const std::string members_flag = "--initial-cluster=" + reading_.desired.initial_cluster;
    if (run_.members_flag.empty()) run_.members_flag = members_flag;
    if (run_.members_flag != members_flag) {
      return absl::AbortedError("the directory's members have changed during the restore");
    }
    RestoreFacts facts{
        {}, reading_.facts.has_quorum, reading_.facts.cluster_fault, reading_.revision};
    facts.used_revision = std::max(reading_.revision, revision_on_disks_);
    facts.bump_min = replay::ChooseRevision({.running = facts.used_revision}).value_or(0);
    hosts_.clear();
    for (size_t i = 0; i < reading_.hosts.size(); ++i) {
      Machine& m = reading_.facts.machines[i];
      if (options_.overwrites) m.newer_files.clear();
      if (m.is_removed && m.role != Role::kNone && !run_.aborts) {
        return absl::FailedPreconditionError(absl::StrCat(
            m.name,
            " is not removed yet. Run `etcddutl cluster apply` first, or stop the members"));
      }
      if (m.is_removed && !m.is_installed) continue;
      hosts_.push_back(&reading_.hosts[i]);
      facts.machines.push_back(RestoreMachineOf(m, reading_.hosts[i].probe, facts.has_quorum));
    }
    InParallel(hosts_.size(), [&](size_t i) { ReadRecord(*hosts_[i], facts.machines[i]); });
    if (!start_.time().has_value() && !run_.aborts && facts.machines.front().fault.empty()) {
      ETCDD_RETURN_IF_ERROR(FixTime(facts.machines));
    }
    facts.may_have_used_auth = std::ranges::any_of(facts.machines, &RestoreMachine::has_served) &&
                               facts.has_quorum && fleet_.MayHaveUsedAuth(reading_);
    facts_ = std::move(facts);
    return absl::OkStatus();
  }

  // A time such as -10m counts from the start of the command.
  absl::Status FixTime(const std::vector<RestoreMachine>& machines) {
    std::vector<const Host*> reached;
    for (size_t i = 0; i < hosts_.size(); ++i) {
      if (machines[i].fault.empty()) reached.push_back(hosts_[i]);
    }
    ETCDD_RETURN_IF_ERROR(start_.AskMachines(fleet_, reached, target_.age.has_value()));
    for (std::string& flag : run_.state_flags) {
      if (!target_.age.has_value() || !flag.starts_with("--time=")) continue;
      flag = "--time=" + replay::TimeText(*start_.time() - *target_.age);
    }
    return absl::OkStatus();
  }

  void ReadRecord(const Host& host, RestoreMachine& m) const {
    if (!m.fault.empty()) return;
    const auto output = host.shell->Look(WithData(host, {"restore_facts"}), fleet_.short_timeout());
    if (!output.ok()) {
      m.fault = "its shell has failed: " + LastLines(std::string(output.status().message()));
      return;
    }
    DescribeRestore(host.probe, Probe(*output), m);
    if (const auto copy = copies_.find(host.shell); copy != copies_.end()) m.copy = copy->second;
    if (const auto fault = faults_.find(host.shell); fault != faults_.end()) {
      m.has_failed_step = true;
      m.fault = fault->second;
    }
  }

  absl::Status Approve(const RestoreStep& next) {
    Words texts;
    const bool is_new = next.choice.id == run_.new_id;
    if (!next.choice.id.empty() && !is_new) {
      texts.push_back("Finish the interrupted restore of " + next.choice.state);
    }
    const std::vector<RestoreStep> plan = PlanRestore(facts_, run_);
    for (const RestoreStep& step : plan) {
      approved_.insert(step.action);
      if (step.action == kFinish) approved_.insert(kFinishStale);
      if (step.action == kDone || step.action == kWait) continue;
      texts.push_back((step.action == kRefuse ? "Stop there: " : "") + step.text);
    }
    if (plan.back().action == kBuild) texts.emplace_back("Show the rest of the plan");
    ETCDD_RETURN_IF_ERROR(ShowAndConfirm(texts, options_));
    progress_at_ = clock_->Monotonic();
    if (!options_.is_dry_run) return absl::OkStatus();
    if (plan.back().action == kRefuse) return absl::FailedPreconditionError(plan.back().text);
    Say("Dry run: nothing was changed");
    if (plan.back().action == kBuild && !run_.taken.contains(kBuild)) {
      Say("The backup was not tried, because the steps above must come first");
    }
    return absl::OkStatus();
  }

  absl::Status Take(const RestoreStep& step) {
    if (step.action == kWait) return Wait(step);
    for (const size_t i : step.machines) {
      // So a run always ends.
      if (++taken_[{step.action, hosts_[i]->shell}] <= (step.action == kBuild ? kBuildsMax : 1)) {
        continue;
      }
      return fleet_.Failure(*hosts_[i], "this step has had no lasting effect: " + step.text);
    }
    ETCDD_RETURN_IF_ERROR(fleet_.CheckLocks(reading_));
    AssertPreconditions(facts_, step);
    run_.Note(step);
    ETCDD_RETURN_IF_ERROR(Change(step));
    progress_at_ = clock_->Monotonic();
    return absl::OkStatus();
  }

  absl::Status Change(const RestoreStep& step) {
    const auto call = [&](const std::string& progress, const char* function) {
      if (!progress.empty()) Say(ForTerminal(progress));
      const Failures failures = Try(step.machines, [&](size_t i) { return Call(i, {function}); });
      if (!run_.aborts) return Named(failures);
      // The other machines can still return to their old data.
      for (const auto& [i, failed] : failures) {
        const std::string cause = LastLines(std::string(failed.message()));
        faults_[hosts_[i]->shell] = cause.empty() ? "it has printed no cause" : cause;
        Say(absl::StrCat("Warning: ", Named({{i, failed}}).message()));
      }
      return absl::OkStatus();
    };
    switch (step.action) {
      case kInstall:
        Say(step.text);
        for (const size_t i : step.machines) fleet_.Remember(*hosts_[i], &LastSeen::NoteInstall);
        return OnEach(step, [this](size_t i) { return Install(i); });
      case kBuild:
        return Build(step);
      case kRecord:
        return OnEach(step, [&](size_t i) {
          const bool ran = RanBeforeRestore(facts_.machines[i]);
          return Call(i, {"record_restore", step.choice.id, RestoreRecordText(step.choice, ran)});
        });
      case kStop:
        return call("Stop the members", "stop_for_restore");
      case kSwitch:
        return call("Restore " + step.choice.state, "switch_data");
      case kStart:
        return call("Start the members", "start_restored");
      case kStopRestored:
        return call(step.text, "stop_restored");
      case kSwitchBack:
        return call(step.text, "switch_back");
      case kDiscard:
        return call(step.text, "discard_copy");
      case kStartOld:
        return call(step.text, "start_member");
      case kGiveUp:
        return call(step.text, "give_up_restore");
      case kForget:
        return call(step.text, "forget_restore");
      case kFinish:
      case kFinishStale:
      case kFinishAsIs:
        return call("", "forget_restore");
      case kDone:
      case kRefuse:
      case kWait:
        break;
    }
    return absl::OkStatus();
  }

  absl::Status Wait(const RestoreStep& step) {
    if (step.adopts_choice) run_.Note(step);
    if (clock_->Monotonic() < progress_at_ + options_.timeout) {
      Fleet::Pause();
      return absl::OkStatus();
    }
    if (!step.machines.empty()) {
      return fleet_.Failure(*hosts_[step.machines[0]], "it does not serve");
    }
    return absl::UnavailableError(
        run_.aborts
            ? "the members run on their old data, but have no quorum. See `etcddutl cluster "
              "status`"
            : absl::StrCat("the cluster has a leader, but does not answer this workstation (",
                           facts_.cluster_fault, "). Check its client port and the folder ",
                           init::kAdminFolder, ", or stop the members first"));
  }

  absl::Status Install(size_t i) const {
    const Host& host = *hosts_[i];
    // This is the cluster of one that a package has started, or a member that has no data yet.
    if (facts_.machines[i].runs) ETCDD_RETURN_IF_ERROR(Call(i, {"stop_member"}));
    for (const auto& [file, content] : host.desired.folder) {
      ETCDD_RETURN_IF_ERROR(host.shell->PutIntoFolder(file, content));
    }
    std::string upload;
    if (host.probe.NeedsPackage(package_hash_)) {
      upload = package_.ends_with(".deb") ? "etcdd.deb" : "etcdd.tar.gz";
      ETCDD_RETURN_IF_ERROR(host.shell->Upload(upload, package_));
    }
    const std::string& settings = host.desired.folder.at(init::kMemberSettings);
    const Words words = {"install_member", upload, package_hash_,
                         host.probe.ValuesForScript(settings), "ETCDD_START=no"};
    ETCDD_RETURN_IF_ERROR(host.shell->Call(words, kInstallTimeouts * options_.timeout).status());
    return Call(i, {"stop_member"});
  }

  absl::Status Build(const RestoreStep& step) {
    const bool is_first = copies_.empty();
    if (is_first && !options_.is_dry_run) {
      for (size_t i = 0; i < hosts_.size(); ++i) {
        const absl::Status begun = Call(i, {"begin_restore"});
        if (!begun.ok()) return Named({{i, begun}});
      }
    }
    if (is_first) WarnOfOtherSettings();
    if (is_first && !run_.file.empty()) Say("Copy " + run_.file + " to the machines");
    if (is_first) Say("Try the restore on each machine, and keep the result beside the old data");
    std::vector<RestoredCopy> copies(hosts_.size());
    std::vector<RestoreWarnings> warnings(hosts_.size());
    std::vector<int64_t> revisions(hosts_.size());
    const auto build = [&](size_t i) -> absl::Status {
      if (!facts_.machines[i].copy) revisions[i] = RevisionOnDisk(i);
      ETCDD_ASSIGN_OR_RETURN(const std::string output, BuildOn(i, step.choice.flags));
      ETCDD_ASSIGN_OR_RETURN(copies[i], ParseRestoredCopy(output, warnings[i]));
      copies[i].age = start_.AgeOf(copies[i].time);
      return absl::OkStatus();
    };
    Failures failures = Try(step.machines, build);
    // The first machine builds alone. Its data must not be deleted in vain, so the others try too.
    if (is_first && !step.adopts_choice && failures.contains(0) && LacksSpace(failures.at(0))) {
      std::vector<size_t> others;
      for (size_t i = 1; i < hosts_.size(); ++i) {
        if (!facts_.machines[i].is_removed) others.push_back(i);
      }
      failures.merge(Try(others, build));
    }
    if (!failures.empty()) return WithWayOn(failures);
    for (const size_t i : step.machines) copies_[hosts_[i]->shell] = copies[i];
    revision_on_disks_ = std::max(revision_on_disks_, std::ranges::max(revisions));
    if (is_first && !step.adopts_choice) PassOn(warnings[0]);
    if (!KnowsRevision()) return absl::OkStatus();
    // The build has also left its doubt in the data, for `doctor`.
    return OnEach(step, [&](size_t i) {
      const bool doubts = std::ranges::count(warnings[i], RestoreWarning::Kind::kOldRevisionUnknown,
                                             &RestoreWarning::kind) != 0;
      return doubts ? Call(i, {"drop_revision_doubt"}) : absl::OkStatus();
    });
  }

  void WarnOfOtherSettings() const {
    for (const Host* host : hosts_) {
      if (host->desired.IsRemoved()) continue;
      auto wanted = InstalledVariables(host->desired.folder.at(init::kMemberSettings));
      if (wanted["ETCD_BACKUP_URL"] == host->probe.Setting("ETCD_BACKUP_URL")) continue;
      Say(absl::StrCat("Warning: ", host->desired.name, " has another ETCD_BACKUP_URL than the ",
                       "directory, and keeps its own. To restore from another archive, give its ",
                       "URL as an argument"));
    }
  }

  absl::StatusOr<std::string> BuildOn(size_t i, const Words& flags) const {
    const Host& host = *hosts_[i];
    const RestoreMachine& m = facts_.machines[i];
    const std::string state = m.runs ? "runs" : "stopped";
    if (m.runs && !m.copy) {
      Words check = host.probe.FilesToStart();
      check.insert(check.begin(), "check_start");
      ETCDD_RETURN_IF_ERROR(Call(i, check));
    }
    if (!run_.file.empty() && !m.copy) {
      std::error_code error;  // the upload reports it
      const uint64_t bytes = std::filesystem::file_size(target_.backup, error);
      ETCDD_RETURN_IF_ERROR(
          Call(i, {"check_upload", state, absl::StrCat(error ? 0 : (bytes >> 20) + 1)}));
      ETCDD_RETURN_IF_ERROR(host.shell->Upload(kSnapshotName, target_.backup));
    }
    Words words = {"build_copy", state};
    words.insert(words.end(), flags.begin(), flags.end());
    if (!target_.backup.empty())
      words.push_back(run_.file.empty() ? target_.backup : kSnapshotName);
    if (target_.skips_hash_check) words.emplace_back("--skip-hash-check");
    return host.shell->Call(WithData(host, words), kBuildTimeouts * options_.timeout);
  }

  absl::Status WithWayOn(const Failures& failures) const {
    Words without_space;
    Words without_memory;
    for (const auto& [i, failed] : failures) {
      if (LacksSpace(failed)) without_space.push_back(facts_.machines[i].name);
      if (LacksMemory(failed)) without_memory.push_back(facts_.machines[i].name);
    }
    std::string text(Named(failures).message());
    if (!without_memory.empty()) {
      absl::StrAppend(&text, "\nStop ", absl::StrJoin(without_memory, ", "),
                      ", and repeat the command");
    }
    if (!without_space.empty()) {
      const std::string names = absl::StrJoin(without_space, ", ");
      absl::StrAppend(&text, "\nFree some space on ", names,
                      ", such as an old member.replaced.N, and repeat the command. Or stop ", names,
                      " first, since a stopped member needs less free space. ",
                      run_.file.empty() ? "If two copies still cannot fit"
                                        : "The snapshot file needs space too, so deleting the old "
                                          "data may not help. To restore by hand instead",
                      ", see \"Too little space\" in docs/reference/cluster-command.md");
    }
    return absl::FailedPreconditionError(text);
  }

  // Of a stopped member's data. 0: the machine cannot or need not tell.
  int64_t RevisionOnDisk(size_t i) const {
    const RestoreMachine& m = facts_.machines[i];
    if (facts_.has_quorum || m.runs || !m.has_data || m.phase > RestorePhase::kRecorded) return 0;
    nlohmann::json json = base::ParseJson(
        hosts_[i]->shell->Look({"old_revision"}, kBuildTimeouts * options_.timeout).value_or(""));
    return json.is_object() && json["revision"].is_number() ? json["revision"].get<int64_t>() : 0;
  }

  bool KnowsRevision() const { return facts_.revision != 0 || revision_on_disks_ > 1; }

  void PassOn(const RestoreWarnings& warnings) const {
    for (const RestoreWarning& warning : warnings) {
      if (ConcernsUser(warning, KnowsRevision())) Say("Warning: " + ForTerminal(warning.text));
    }
  }

  absl::Status Finish(const RestoreStep& step) {
    has_ended_ = true;
    // A lost answer may hide that the records are gone, and a repeated command then restores anew.
    if (const absl::Status ended = Take(step); !ended.ok()) {
      return absl::Status(
          ended.code(),
          absl::StrCat(ended.message(),
                       "\nThe restore has taken effect, and only its last step has failed. Run "
                       "`etcddutl cluster status`. Repeat the restore only if that reports an "
                       "unfinished one: otherwise it would discard the writes since"));
    }
    const std::string state = ForTerminal(step.choice.state);
    if (step.action == kFinishAsIs) {
      return absl::FailedPreconditionError(
          "the interrupted restore has ended, but some members do not serve its data. All keep the "
          "data that they have, since clients may have written to it. To go on with that, run "
          "`etcddutl cluster apply`, and replace each member that still has the old data "
          "(docs/membership.md). To discard those writes and restore once more, repeat the "
          "command");
    }
    if (step.action == kFinishStale) {
      return absl::FailedPreconditionError(absl::StrCat(
          "the interrupted restore of ", state,
          " had taken effect, and has ended. Clients may have changed keys or users since then, ",
          "and the cluster keeps that. To go back once more, repeat the command"));
    }
    for (const Machine& m : reading_.facts.machines) {
      if (!m.is_standby || m.role != Role::kVoter) continue;
      Say(absl::StrCat("Warning: the backup does not have the standby ", m.name, ", so it votes. ",
                       kHowToStopVoting));
    }
    Say("The cluster serves " + state);
    const std::string& settings = hosts_[0]->desired.folder.at(init::kMemberSettings);
    if (!run_.file.empty() && absl::StrContains(settings, "\nETCD_BACKUP_URL=")) {
      Say("Warning: the archive now holds two clusters, so a restore needs --timeline. Set a new "
          "ETCD_BACKUP_URL in each etcdd.env, and run `etcddutl cluster apply`");
    }
    return absl::OkStatus();
  }

  absl::Status Call(size_t i, Words words) const {
    return hosts_[i]
        ->shell->Call(WithData(*hosts_[i], std::move(words)), options_.timeout)
        .status();
  }

  // A line for each machine.
  absl::Status Named(const Failures& failures) const {
    if (failures.empty()) return absl::OkStatus();
    Words lines;
    for (const auto& [i, failed] : failures) {
      const DesiredMember& member = hosts_[i]->desired;
      lines.push_back(absl::StrCat(member.name, " (", member.host,
                                   "): ", LastLines(std::string(failed.message()))));
    }
    return absl::FailedPreconditionError(absl::StrJoin(lines, "\n"));
  }

  // On all of these machines at once.
  static Failures Try(const std::vector<size_t>& machines, Work work) {
    std::vector<absl::Status> results(machines.size());
    InParallel(results.size(), [&](size_t n) { results[n] = work(machines[n]); });
    Failures failures;
    for (size_t n = 0; n < results.size(); ++n) {
      if (!results[n].ok()) failures[machines[n]] = results[n];
    }
    return failures;
  }

  absl::Status OnEach(const RestoreStep& step, Work work) const {
    return Named(Try(step.machines, work));
  }

  const Options options_;
  const RestoreTarget target_;
  const std::string package_;
  const std::string package_hash_;
  const std::unique_ptr<base::Clock> clock_ = base::NewSystemClock();
  CommandStart start_;
  RestoreRun run_;
  Fleet fleet_;
  Reading reading_;
  RestoreFacts facts_;
  std::vector<const Host*> hosts_;  // in reading_, in the order of facts_.machines
  std::map<const RemoteShell*, RestoredCopy> copies_;
  std::set<RestoreAction> approved_;
  std::map<std::pair<RestoreAction, const RemoteShell*>, int> taken_;
  absl::Duration progress_at_ = clock_->Monotonic();
  std::map<const RemoteShell*, std::string> faults_;  // of the failed steps of --abort
  int64_t revision_on_disks_ = 0;                     // of the stopped members
  bool has_ended_ = false;
};

}  // namespace

absl::Status Restore(const Options& options, const RestoreTarget& target,
                     const std::string& package) {
  const absl::Duration begun = base::NewSystemClock()->Monotonic();
  RestoreRun run;
  run.aborts = target.aborts;
  run.ignores_unreachable = options.ignores_unreachable;
  ETCDD_ASSIGN_OR_RETURN(run.new_id, init::RandomHex(8));
  std::string source = target.backup;
  if (!target.aborts && !target.backup.empty() && !absl::StrContains(target.backup, "://")) {
    run.file = ForTerminal(target.backup);
    ETCDD_ASSIGN_OR_RETURN(source, HashOfFile(target.backup));
  }
  run.request = ForTerminal(
      absl::StrCat(source, " ", absl::StrJoin(target.state_flags, " "), " ", target.revision_flag));
  run.state_flags = target.state_flags;
  run.revision_flag = target.revision_flag;
  run.asks_for_latest = target.backup.empty() && target.state_flags.empty();
  ETCDD_RETURN_IF_ERROR(CheckPackageIsNotTooOld(package));
  ETCDD_ASSIGN_OR_RETURN(const std::string hash, HashOfPackage(package));
  return Restorer(options, target, std::move(run), package, hash, begun).Run();
}

}  // namespace etcdd::utl::cluster
