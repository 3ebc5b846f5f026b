// `cluster apply`: reads, takes the planner's next step, and reads again.

#include <algorithm>
#include <cstdio>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "cmd/etcddutl/cluster/backup_check.h"
#include "cmd/etcddutl/cluster/commands.h"
#include "cmd/etcddutl/cluster/fleet.h"
#include "cmd/etcddutl/cluster/machine/services.h"
#include "cmd/etcddutl/cluster/package.h"
#include "cmd/etcddutl/cluster/plan.h"
#include "cmd/etcddutl/cluster/preconditions.h"
#include "cmd/etcddutl/cluster/switch_steps.h"
#include "cmd/etcddutl/init/directory.h"
#include "cmd/etcddutl/init/layout.h"
#include "cmd/etcddutl/init/record.h"
#include "cmd/etcddutl/init/settings.h"
#include "cmd/etcddutl/migrate/migration_plan.h"
#include "cmd/etcddutl/terminal.h"
#include "server/base/clock.h"
#include "server/base/status_macros.h"

namespace etcdd::utl::cluster {
namespace {

constexpr char kWithoutQuorum[] =
    "Start the members that are down. If most have lost their data, see \"When the majority is "
    "lost\" in docs/membership.md; if all have, run `etcddutl cluster restore`";
constexpr char kNoEffect[] = "this step has had no lasting effect: ";

class Applier {
 public:
  Applier(const Options& options, std::string package, const std::string& hash,
          bool allows_downtime, Goal goal)
      : options_(options),
        package_(std::move(package)),
        hash_(hash),
        package_version_(package_.empty() ? "" : VersionOfPackage(package_)),
        allows_{allows_downtime, options.ignores_unreachable, options.overwrites, goal},
        fleet_(options, /*locks=*/!options.is_dry_run, hash) {}

  absl::Status Run() {
    absl::Status result = TakeSteps();
    if (!has_failed_switch_ || !CanAllResumeEtcd()) return result;
    // No member can go on alone, so the cluster returns to etcd.
    allows_.goal = Goal::kEtcd;
    taken_.clear();
    is_approved_ = true;
    const absl::Status resumed = TakeSteps();
    return absl::FailedPreconditionError(absl::StrCat(
        result.message(), "\n", resumed.ok() ? "All members run etcd again" : resumed.message()));
  }

 private:
  using Key = std::tuple<Action, std::string, bool>;

  absl::Status TakeSteps() {
    while (true) {
      ETCDD_ASSIGN_OR_RETURN(const Reading reading, Read());
      const Step step = NextStep(reading.facts, allows_);
      if (step.action == Action::kDone && allows_.goal == Goal::kEtcd) {
        if (!is_approved_)
          Say(has_changed_ ? "All members run etcd" : "All members run etcd. Nothing was changed");
        return absl::OkStatus();
      }
      if (step.action == Action::kDone &&
          std::ranges::any_of(reading.hosts, &Host::is_uncompared) && !options_.is_dry_run) {
        ETCDD_RETURN_IF_ERROR(CompareHashes(reading));
        continue;
      }
      if (step.action == Action::kDone) {
        const std::vector<BackupCheck> backups = fleet_.CheckBackups(reading);
        if (AwaitsBackup(backups)) continue;
        return Finish(reading, backups);
      }
      if (step.action == Action::kRefuse)
        return Fail(reading, absl::FailedPreconditionError(step.text));
      if (options_.is_dry_run) return Approve(reading);
      // An admission only helps a member whose start was approved.
      const bool follows_start =
          step.action == Action::kAdmit &&
          approved_.contains(KeyOf({Action::kStart, step.peer_url, step.text}));
      if (step.IsChange() && !follows_start && !is_approved_ && !approved_.contains(KeyOf(step))) {
        ETCDD_RETURN_IF_ERROR(Approve(reading));
        if (!options_.yes) continue;  // the answer has taken time
      }
      if (const absl::Status done = Take(step, reading); !done.ok()) return Fail(reading, done);
    }
  }

  static Key KeyOf(const Step& step) { return {step.action, step.peer_url, step.loses_quorum}; }

  // Adds what only this run knows.
  absl::StatusOr<Reading> Read() {
    ETCDD_ASSIGN_OR_RETURN(Reading reading, fleet_.ReadForRevocations());
    reading.facts.directory_failure = directory_failure_;
    reading.facts.has_snapshot = has_snapshot_;
    reading.facts.has_finished = has_finished_;
    for (size_t i = 0; i < reading.hosts.size(); ++i) {
      Machine& m = reading.facts.machines[i];
      if (m.is_removed && !m.IsReached()) unreached_removed_.insert(m.name);
      m.failure = failures_[m.peer_url];
      const Probe& probe = reading.hosts[i].probe;
      const std::string from = probe.Version();
      const std::string to =
          probe.NeedsPackage(hash_) ? package_version_ : ForTerminal(probe.Value("version"));
      if (from.empty()) {
        m.versions = to.empty() ? "" : "with " + to;
      } else if (from != to || probe.NeedsPackage(hash_)) {
        m.versions = absl::StrCat("from ", from, " to ", to);
      }
    }
    return reading;
  }

  void SayOnce(const std::string& text) {
    if (said_.insert(text).second) Say(text);
  }

  absl::Status Approve(const Reading& reading) {
    for (const Host& host : reading.hosts) {
      const std::vector<std::string> files =
          host.desired.last_seen.Unseen(host.probe.Hashes(), Probe::HashesOf(host.desired));
      if (files.empty()) continue;
      SayOnce(absl::StrCat("Warning: this directory has no record of installing the present ",
                           absl::StrJoin(files, ", "), " of ", host.desired.name,
                           ". If it is an older copy, it undoes a later change"));
    }
    const std::vector<Step> plan = Plan(reading.facts, allows_);
    if (allows_.goal != Goal::kEtcd && approved_.empty()) {
      std::set<std::string> releases;
      for (const Host& host : reading.hosts) {
        if (!host.etcd_release.empty()) releases.insert(host.etcd_release);
      }
      std::fputs(DifferencesText(releases).c_str(), stdout);
      std::fflush(stdout);
    }
    std::vector<std::string> texts;
    for (const Step& step : plan) {
      approved_.insert(KeyOf(step));
      // A refusal has one line for each cause.
      for (const absl::string_view line : absl::StrSplit(step.text, '\n')) {
        texts.push_back(absl::StrCat(step.action == Action::kRefuse ? "Stop there: " : "", line));
      }
    }
    ETCDD_RETURN_IF_ERROR(ShowAndConfirm(texts, options_));
    progress_at_.reset();
    if (!options_.is_dry_run) return absl::OkStatus();
    if (plan.back().action == Action::kRefuse)
      return absl::FailedPreconditionError(plan.back().text);
    Say("Dry run: nothing was changed");
    return absl::OkStatus();
  }

  // Returns false after a pause.
  absl::StatusOr<bool> PassesChecks(const Step& step, const Reading& reading) {
    const Host& host = reading.HostAt(step.peer_url);
    const auto doubt = CheckBefore(step.action, options_, reading, host);
    if (!doubt.ok())
      return absl::FailedPreconditionError(LastLines(std::string(doubt.status().message())));
    if (!doubt->empty()) {
      ETCDD_RETURN_IF_ERROR(
          Wait(step, reading, "the check still says \"" + LastLines(*doubt) + "\""));
      return false;
    }
    // The hashes of a large store take minutes.
    ETCDD_RETURN_IF_ERROR(fleet_.CheckLocks(reading));
    return true;
  }

  absl::Status CompareHashes(const Reading& reading) {
    const Step last = {Action::kSwitch, reading.facts.machines.front().peer_url, ""};
    ETCDD_ASSIGN_OR_RETURN(const bool passes, PassesChecks(last, reading));
    for (const Host& host : reading.hosts) {
      if (passes && host.is_uncompared) ETCDD_RETURN_IF_ERROR(Call(host, {"forget_uncompared"}));
    }
    return absl::OkStatus();
  }

  // Whether all members were to switch at once, and none has converted its data.
  bool CanAllResumeEtcd() {
    const absl::StatusOr<Reading> reading = Read();
    const auto has_converted = [](const Host& host) { return host.probe.Has("etcdd-data"); };
    return reading.ok() && !reading->facts.full_stop_cause.empty() &&
           std::ranges::none_of(reading->hosts, has_converted);
  }

  absl::Status ChangeMembers(Action action, const Reading& reading, const Host& host) const {
    if (action == Action::kAdmit) return fleet_.AddLearner(reading, host);
    return action == Action::kPromote ? fleet_.PromoteLearner(reading, host)
                                      : fleet_.RemoveMember(reading, host);
  }

  absl::Status Take(const Step& step, const Reading& reading) {
    if (step.needs_checks) {
      ETCDD_ASSIGN_OR_RETURN(const bool passes, PassesChecks(step, reading));
      if (!passes) return absl::OkStatus();
    }
    SayOnce(step.text);
    if (step.action == Action::kWait) return Wait(step, reading, "it does not serve");
    AssertPreconditions(reading.facts, step, allows_);
    const Host& host = reading.HostAt(step.peer_url);
    const bool starts = step.action == Action::kStart || step.action == Action::kRestart;
    // The member has exited after install.sh stopped watching it.
    if (starts && taken_.contains(KeyOf(step))) return fleet_.Failure(host, kNoEffect + step.text);
    if (step.action == Action::kAdmit || step.action == Action::kRemove ||
        step.action == Action::kPromote) {
      const absl::Status changed = ChangeMembers(step.action, reading, host);
      // The cluster refuses a change for some seconds after the last one.
      if (!changed.ok())
        return Wait(step, reading,
                    absl::StrCat("the cluster still says \"", changed.message(), "\""));
    } else if (const absl::Status done = Change(step, host, reading); !done.ok()) {
      if (!step.ChangesOnlyFiles()) return ErrorOf(host, done);
      if (step.action == Action::kTakeRevocations) {
        directory_failure_ =
            absl::StrCat(host.desired.name, " may still let revoked clients in, ",
                         "because the directory cannot be updated: ", done.message());
      } else {
        failures_[step.peer_url] = std::string(ErrorOf(host, done).message());
      }
      return absl::OkStatus();
    }
    has_changed_ = true;
    has_started_ |= starts || step.action > Action::kSnapshot;
    progress_at_ = clock_->Monotonic();
    return absl::OkStatus();
  }

  absl::Status Wait(const Step& step, const Reading& reading, const std::string& cause) {
    const bool awaits_quorum = step.peer_url.empty();
    const absl::Duration limit =
        awaits_quorum && !has_started_ ? fleet_.short_timeout() : options_.timeout;
    if (!progress_at_.has_value()) progress_at_ = clock_->Monotonic();
    if (clock_->Monotonic() < *progress_at_ + limit) {
      Fleet::Pause();
      return absl::OkStatus();
    }
    const std::string waited = absl::StrCat(" after ", absl::FormatDuration(limit));
    if (!awaits_quorum) {
      return fleet_.Failure(
          reading.HostAt(step.peer_url),
          absl::StrCat(cause, waited, ". If it needs more time, run the command again. ",
                       "Otherwise see `etcddutl doctor`"));
    }
    const std::vector<Machine>& machines = reading.facts.machines;
    if (std::ranges::any_of(machines, &Machine::has_leader)) {
      return absl::UnavailableError(
          absl::StrCat("the cluster has a leader, but does not answer this workstation (",
                       reading.facts.cluster_fault, "). Check its client port, and the folder ",
                       init::kAdminFolder));
    }
    if (std::ranges::any_of(machines, [](const Machine& m) {
          return !m.HasEtcdd() && m.service == Service::kReady;
        })) {
      return absl::UnavailableError(absl::StrCat("the cluster does not answer this workstation (",
                                                 reading.facts.cluster_fault,
                                                 "). Check that most members run, their client "
                                                 "port, and the password and files in the folder ",
                                                 init::kAdminFolder));
    }
    std::string text = absl::StrCat("the cluster has no quorum", waited, ". ", kWithoutQuorum);
    const bool has_stopped = std::ranges::any_of(machines, [](const Machine& m) {
      return !m.is_removed && m.is_installed && m.service < Service::kStarting;
    });
    for (size_t i = 0; i < machines.size(); ++i) {
      std::string state = machines[i].IsReached() ? "it does not serve" : machines[i].fault;
      if (machines[i].is_left_behind) state = "a failover has removed it, so do not start it";
      if (has_stopped && !machines[i].IsReached())
        absl::StrAppend(&state, ". ", kMayHaveFailedOver);
      absl::StrAppend(&text, "\n", fleet_.Failure(reading.hosts[i], state).message());
    }
    return absl::UnavailableError(text);
  }

  // The log may have errors of earlier starts. install.sh quotes those that its own start causes.
  static absl::Status ErrorOf(const Host& host, const absl::Status& failure) {
    return absl::FailedPreconditionError(
        absl::StrCat(host.desired.name, " (", host.desired.host,
                     "): ", LastLines(std::string(failure.message()))));
  }

  absl::Status Change(const Step& step, const Host& host, const Reading& reading) {
    using enum Action;
    if (!taken_.insert(KeyOf(step)).second) {
      return absl::FailedPreconditionError(kNoEffect + step.text);
    }
    if (step.action > kRestart) {
      absl::Status done = Switch(step, host, reading);
      // After a lost connection the step may still be running.
      has_failed_switch_ |=
          step.action >= kStopServers && step.action <= kSwitch && absl::IsFailedPrecondition(done);
      return done;
    }
    if (step.action == kTakeRevocations) return fleet_.TakeRevocations(host);
    if (step.action == kRevoke) {
      // A disk that hangs must not delay the other machines for long.
      return host.shell->Call({"revoke", host.desired.revocation_list}, fleet_.short_timeout())
          .status();
    }
    if (step.action == kEnable) return Call(host, {"enable_member"});
    if (step.action == kDeleteCopy || step.action == kRetire) {
      std::vector<std::string> words = host.probe.CopiedFolders(reading.desired.token);
      if (step.action == kRetire && reading.desired.is_adopted) {
        Say(absl::StrCat(
            "Warning: ", host.desired.name,
            " keeps the certificates and keys from your own CA. Delete or revoke them"));
      }
      words.insert(words.begin(), step.action == kRetire ? "retire" : "delete_copies");
      return Call(host, std::move(words));
    }
    if (host.desired.IsRemoved()) return Call(host, {"record_changes", reading.facts.changes});
    return Install(step, host);
  }

  absl::Status Switch(const Step& step, const Host& host, const Reading& reading) {
    using enum Action;
    // The operator may have corrected what kept a stopped member from converting.
    const bool converts = step.action == kStartConversion || step.action == kSwitch;
    if (step.action == kPrepare || (converts && host.lacks_install)) {
      ETCDD_RETURN_IF_ERROR(Install(step, host));
    }
    if (converts && !host.is_uncompared) ETCDD_RETURN_IF_ERROR(Call(host, {"record_uncompared"}));
    absl::Status done = TakeSwitchStep(step.action, options_, reading, host);
    has_snapshot_ |= step.action == kSnapshot;
    has_finished_ |= step.action == kFinish;
    return done;
  }

  absl::Status Install(const Step& step, const Host& host) const {
    if (host.desired.adoption.unit == kEtcddUnit && host.probe.Has("etcdd-data") &&
        !host.probe.Has(init::kStartedCopy)) {
      ETCDD_RETURN_IF_ERROR(Call(host, {"keep_found_settings"}));
    }
    fleet_.Remember(host, &LastSeen::NoteInstall);
    init::Files folder = host.desired.folder;
    std::string& settings = folder[init::kMemberSettings];
    // The member goes on with its settings, so the new files must fit those.
    if (step.ChangesOnlyFiles()) {
      settings = init::PlainSettingsText(host.probe.FileText(init::kStartedCopy));
    }
    for (const auto& [file, content] : folder) {
      ETCDD_RETURN_IF_ERROR(host.shell->PutIntoFolder(file, content));
    }
    const std::string values = host.probe.ValuesForScript(settings);
    if (step.ChangesOnlyFiles()) {
      return Call(host, {"install_member", "", "", values, "ETCDD_NO_RESTART=yes"});
    }
    std::string upload;
    if (host.probe.NeedsPackage(hash_)) {
      upload = package_.ends_with(".deb") ? "etcdd.deb" : "etcdd.tar.gz";
      ETCDD_RETURN_IF_ERROR(host.shell->Upload(upload, package_));
    }
    if (step.action >= Action::kPrepare) {
      // Nothing restarts, so the script need not ask for the quorum.
      return Call(host, {"install_member", upload, hash_, values, "ETCDD_START=no",
                         "ETCDD_BESIDE_ETCD=yes", "ETCDD_ALLOW_DOWNTIME=yes"});
    }
    return Call(host, {"install_member", upload, hash_, values, "ETCDD_START=yes",
                       absl::StrCat("ETCDD_WAIT_SECONDS=", absl::ToInt64Seconds(options_.timeout)),
                       absl::StrCat("ETCDD_ALLOW_DOWNTIME=", step.loses_quorum ? "yes" : "no")});
  }

  // There is time for the package, the restart and its rollback.
  absl::Status Call(const Host& host, std::vector<std::string> words) const {
    ETCDD_ASSIGN_OR_RETURN(const std::string output,
                           host.shell->Call(std::move(words), 3 * options_.timeout));
    for (absl::string_view line : absl::StrSplit(output, '\n')) {
      if (!absl::ConsumePrefix(&line, "Warning: ")) continue;
      Say(absl::StrCat("Warning from ", host.desired.name, ": ",
                       ForTerminal(std::string(absl::StripSuffix(line, ".")))));
    }
    return absl::OkStatus();
  }

  // Tells the machines of new client certificates, so that every copy of the directory learns them.
  absl::Status RecordClients(const Reading& reading) const {
    absl::Status all;
    for (size_t i = 0; i < reading.hosts.size() && !options_.is_dry_run; ++i) {
      const Machine& m = reading.facts.machines[i];
      const Host& host = reading.hosts[i];
      if (!m.is_installed || reading.desired.is_adopted) continue;
      const std::string present = host.probe.FileText(kIssuedClients);
      init::Record both = reading.desired.record;
      both.AddClients(present);
      const std::string clients = both.ClientsText();
      if (clients == present) continue;
      const absl::Status done = Call(host, {"record_clients", clients});
      if (!done.ok()) all.Update(ErrorOf(host, done));
    }
    return all;
  }

  // A machine that is down must not keep the others from learning of a renewal.
  absl::Status Fail(const Reading& reading, const absl::Status& cause) const {
    RecordClients(reading).IgnoreError();
    WarnOfCertificates(reading);
    return cause;
  }

  void WarnOfCertificates(const Reading& reading) const {
    for (const CertificateState& each : reading.desired.certificates) {
      if (each.has_other_key) Say("Warning: " + OtherKeyText(each.name));
      if (!each.ExpiresSoon(clock_->Wall())) continue;
      Say(absl::StrCat("Warning: the certificate of ", each.name, " expires within 30 days, or ",
                       "has expired. See `etcddutl cluster status`"));
    }
  }

  // After a change, a member needs a moment to try its archive, and longer for a first base backup.
  // Returns true after a pause.
  bool AwaitsBackup(const std::vector<BackupCheck>& backups) {
    using enum BackupCheck::Result;
    const auto worst = std::ranges::max(backups, {}, &BackupCheck::result).result;
    if (!has_changed_ || worst == kWorks) return false;
    if (!backup_awaited_since_.has_value()) backup_awaited_since_ = clock_->Monotonic();
    const absl::Duration limit = worst == kFails ? fleet_.short_timeout() : options_.timeout;
    if (clock_->Monotonic() >= *backup_awaited_since_ + limit) return false;
    SayOnce("Wait until the backup works");
    Fleet::Pause();
    return true;
  }

  absl::Status Finish(const Reading& reading, const std::vector<BackupCheck>& backups) const {
    ETCDD_RETURN_IF_ERROR(RecordClients(reading));
    for (const std::string& name : unreached_removed_) {
      Say(absl::StrCat("Warning: the machine of the removed ", name, " did not answer, and may ",
                       "still have the secrets. Wipe it, or rotate the peer secret ",
                       "(docs/security.md)"));
    }
    const auto has_restore = [](const Host& host) { return host.probe.Has(".restore"); };
    if (!options_.is_dry_run && std::ranges::any_of(reading.hosts, has_restore)) {
      Say("Warning: this ends an interrupted restore, which had taken effect. Do not repeat that "
          "`etcddutl cluster restore`: it would restore again, and lose the later writes");
    }
    for (size_t i = 0; i < reading.hosts.size(); ++i) {
      const Machine& m = reading.facts.machines[i];
      const Host& host = reading.hosts[i];
      if (options_.is_dry_run || !m.is_installed) continue;
      absl::Status done;
      // Otherwise the next restore would only finish the last one.
      if (has_restore(host)) done = Call(host, {"forget_restore"});
      if (done.ok() && host.probe.FileText(kAppliedLog) != reading.facts.changes) {
        done = Call(host, {"record_applied", reading.facts.changes});
      }
      if (!done.ok()) return ErrorOf(host, done);
    }
    WarnOfCertificates(reading);
    if (!options_.is_dry_run) {  // for those who also run a folder's script
      ETCDD_ASSIGN_OR_RETURN(const auto directory, fleet_.OpenDirectory());
      ETCDD_RETURN_IF_ERROR(directory.UpdateScripts());
    }
    for (const Machine& m : reading.facts.machines) {
      if (!m.missing_files.empty()) return absl::FailedPreconditionError(MissingFilesText(m));
    }
    const auto worst = std::ranges::max_element(backups, {}, &BackupCheck::result);
    if (worst->result != BackupCheck::Result::kWorks) {
      const DesiredMember& member =
          reading.hosts[static_cast<size_t>(worst - backups.begin())].desired;
      const bool may_be_slow = worst->result == BackupCheck::Result::kNotChecked;
      return absl::FailedPreconditionError(
          absl::StrCat(member.name, " (", member.host, ") ", worst->fault,
                       ". All other steps are done. See `etcddutl doctor`",
                       may_be_slow ? ", or repeat the command with a longer --timeout" : ""));
    }
    std::string result = "The machines match the directory";
    for (const Machine& m : reading.facts.machines) {
      if (!m.is_standby || m.role != Role::kVoter) continue;
      Say(absl::StrCat("Warning: ", m.name, " is a standby, but votes. ", kHowToStopVoting));
      result = "All other steps are done";
    }
    const auto has_switched = [this](const Machine& m) {
      return m.stage == Stage::kSwitched && taken_.contains({Action::kSwitch, m.peer_url, false});
    };
    if (std::ranges::any_of(reading.facts.machines, has_switched) && !has_finished_) {
      const bool can_go_back = NextStep(reading.facts, {.goal = Goal::kEtcd}).IsChange();
      Say(absl::StrCat(can_go_back ? "To go back to etcd, run this command with --back. " : "",
                       "To make the switch final, use --finish"));
    }
    if (std::ranges::any_of(reading.hosts, &Host::is_uncompared)) {  // only in a dry run
      result = "The members' data has yet to be compared. All other steps are done";
    }
    Say(has_changed_ ? result : result + ". Nothing was changed");
    return absl::OkStatus();
  }

  const Options options_;
  const std::string package_;
  const std::string hash_;
  const std::string package_version_;
  Allowances allows_;
  const std::unique_ptr<base::Clock> clock_ = base::NewSystemClock();
  Fleet fleet_;
  std::set<Key> approved_;
  std::set<Key> taken_;                          // each step runs once, so a run always ends
  std::map<std::string, std::string> failures_;  // by peer URL
  std::string directory_failure_;
  std::set<std::string> said_;
  std::set<std::string> unreached_removed_;
  std::optional<absl::Duration> progress_at_;
  std::optional<absl::Duration> backup_awaited_since_;
  bool has_changed_ = false;
  bool has_started_ = false;
  // For the switch from etcd.
  bool has_snapshot_ = false;
  bool has_finished_ = false;
  bool has_failed_switch_ = false;
  bool is_approved_ = false;  // the steps only undo approved ones
};

}  // namespace

absl::Status Apply(const Options& options, const std::string& package, bool allows_downtime,
                   Goal goal) {
  ETCDD_RETURN_IF_ERROR(CheckPackageIsNotTooOld(package));
  ETCDD_ASSIGN_OR_RETURN(const std::string hash, HashOfPackage(package));
  return Applier(options, package, hash, allows_downtime, goal).Run();
}

}  // namespace etcdd::utl::cluster
