// `cluster apply`: reads, takes the planner's next step, and reads again.

#include <algorithm>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "cmd/etcddutl/cluster/commands.h"
#include "cmd/etcddutl/cluster/fleet.h"
#include "cmd/etcddutl/cluster/plan.h"
#include "cmd/etcddutl/init/certificates.h"
#include "cmd/etcddutl/init/directory.h"
#include "cmd/etcddutl/init/layout.h"
#include "cmd/etcddutl/init/record.h"
#include "cmd/etcddutl/terminal.h"
#include "server/base/clock.h"
#include "server/base/status_macros.h"

namespace etcdd::utl::cluster {
namespace {

constexpr char kWithoutQuorum[] =
    "Start the members that are down. If most have lost their data, see \"When the majority is "
    "lost\" in docs/membership.md; if all have, run `etcddutl cluster restore`";

class Applier {
 public:
  Applier(const Options& options, std::string package, const std::string& hash,
          bool allows_downtime)
      : options_(options),
        package_(std::move(package)),
        hash_(hash),
        allows_downtime_(allows_downtime),
        fleet_(options, /*locks=*/!options.is_dry_run, hash) {}

  absl::Status Run() {
    while (true) {
      ETCDD_ASSIGN_OR_RETURN(const Reading reading, fleet_.Read());
      for (const Machine& m : reading.facts.machines) {
        if (m.is_removed && !m.IsReached()) unreached_removed_.insert(m.name);
      }
      const Step step = NextStep(reading.facts, allows_downtime_);
      if (step.action == Action::kDone) return Finish(reading);
      if (step.action == Action::kRefuse) return absl::FailedPreconditionError(step.text);
      if (options_.is_dry_run) return Approve(reading.facts);
      // An admission only helps a member whose start was approved.
      const bool follows_start =
          step.action == Action::kAdmit &&
          approved_.contains(KeyOf({Action::kStart, step.peer_url, step.text}));
      if (step.IsChange() && !follows_start && !approved_.contains(KeyOf(step))) {
        ETCDD_RETURN_IF_ERROR(Approve(reading.facts));
        if (!options_.yes) continue;  // the answer has taken time
      }
      ETCDD_RETURN_IF_ERROR(Take(step, reading));
    }
  }

 private:
  using Key = std::tuple<Action, std::string, bool>;

  static Key KeyOf(const Step& step) { return {step.action, step.peer_url, step.loses_quorum}; }

  absl::Status Approve(const Facts& facts) {
    const std::vector<Step> plan = Plan(facts, allows_downtime_);
    std::vector<std::string> texts;
    for (const Step& step : plan) {
      approved_.insert(KeyOf(step));
      texts.push_back((step.action == Action::kRefuse ? "Stop there: " : "") + step.text);
    }
    ETCDD_RETURN_IF_ERROR(ShowAndConfirm(texts, options_));
    progress_at_.reset();
    if (!options_.is_dry_run) return absl::OkStatus();
    if (plan.back().action == Action::kRefuse)
      return absl::FailedPreconditionError(plan.back().text);
    Say("Dry run: nothing was changed");
    return absl::OkStatus();
  }

  absl::Status Take(const Step& step, const Reading& reading) {
    if (said_.insert(step.text).second) Say(step.text);
    if (step.action == Action::kWait) return Wait(step, reading, "it does not serve");
    const Host& host = reading.HostAt(step.peer_url);
    if (step.action == Action::kAdmit || step.action == Action::kRemove) {
      const absl::Status changed = step.action == Action::kAdmit
                                       ? fleet_.AddLearner(reading, host)
                                       : fleet_.RemoveMember(reading, host);
      // The cluster refuses a change for some seconds after the last one.
      if (!changed.ok())
        return Wait(step, reading,
                    absl::StrCat("the cluster still says \"", changed.message(), "\""));
    } else if (!taken_.insert(KeyOf(step)).second) {
      return fleet_.Failure(host, "this step has had no lasting effect: " + step.text);
    } else if (const absl::Status done = Change(step, host, reading.facts); !done.ok()) {
      return fleet_.Failure(host, LastLines(std::string(done.message())));
    }
    has_changed_ = true;
    has_started_ |= step.action == Action::kStart || step.action == Action::kRestart;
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
          absl::StrCat(cause, waited, ". If it needs more time, run the command again"));
    }
    const std::vector<Machine>& machines = reading.facts.machines;
    if (std::ranges::any_of(machines, &Machine::has_leader)) {
      return absl::UnavailableError(
          absl::StrCat("the cluster has a leader, but does not answer this workstation (",
                       reading.facts.cluster_fault, "). Check its client port, and the folder ",
                       init::kAdminFolder));
    }
    std::string text = absl::StrCat("the cluster has no quorum", waited, ". ", kWithoutQuorum);
    for (size_t i = 0; i < machines.size(); ++i) {
      const std::string state = machines[i].IsReached() ? "it does not serve" : machines[i].fault;
      absl::StrAppend(&text, "\n", fleet_.Failure(reading.hosts[i], state).message());
    }
    return absl::UnavailableError(text);
  }

  absl::Status Change(const Step& step, const Host& host, const Facts& facts) {
    const std::string& name = host.desired.name;
    if (step.action == Action::kTakeRevocations) return TakeRevocations(host);
    if (step.action == Action::kDeleteCopy) return Call(host, {"delete_copies", name});
    if (step.action == Action::kRetire) return Call(host, {"retire", name});
    if (host.desired.IsRemoved()) return Call(host, {"record_changes", facts.changes});
    for (const auto& [file, content] : host.desired.folder) {
      ETCDD_RETURN_IF_ERROR(host.shell->PutIntoFolder(file, content));
    }
    if (step.action == Action::kCopyFiles) return Call(host, {"update_files"});
    std::string upload;
    if (!package_.empty() && host.probe.Value("package") != hash_) {
      upload = package_.ends_with(".deb") ? "etcdd.deb" : "etcdd.tar.gz";
      ETCDD_RETURN_IF_ERROR(host.shell->Upload(upload, package_));
    }
    return Call(host, {"install_member", upload, hash_, "ETCDD_START=yes",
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

  absl::Status TakeRevocations(const Host& host) const {
    ETCDD_ASSIGN_OR_RETURN(const auto directory, fleet_.OpenDirectory());
    ETCDD_ASSIGN_OR_RETURN(init::Record record, init::Record::Load(directory));
    ETCDD_ASSIGN_OR_RETURN(const auto ca, directory.NewestCa());
    record.RevokeSerials(init::SerialsInList(host.probe.FileText(init::kRevocationList)));
    return record.Save(directory, ca);
  }

  absl::Status Finish(const Reading& reading) const {
    for (const std::string& name : unreached_removed_) {
      Say(absl::StrCat("Warning: the machine of the removed ", name, " did not answer, and may ",
                       "still have the secrets. Wipe it, or rotate the peer secret ",
                       "(docs/security.md)"));
    }
    for (size_t i = 0; i < reading.hosts.size(); ++i) {
      const Machine& m = reading.facts.machines[i];
      const Host& host = reading.hosts[i];
      if (options_.is_dry_run || !m.is_installed) continue;
      absl::Status done;
      // Otherwise the next restore would only finish the last one.
      if (host.probe.Has(".restore")) done = Call(host, {"forget_restore"});
      if (done.ok() && host.probe.FileText(kAppliedLog) != reading.facts.changes) {
        done = Call(host, {"record_applied", reading.facts.changes});
      }
      if (!done.ok()) return fleet_.Failure(host, LastLines(std::string(done.message())));
    }
    for (const CertificateState& each : reading.desired.certificates) {
      if (!each.ExpiresSoon(clock_->Wall())) continue;
      Say(absl::StrCat("Warning: the certificate of ", each.name, " expires within 30 days, or ",
                       "has expired. See `etcddutl cluster status`"));
    }
    if (!options_.is_dry_run) {  // for those who also run a folder's script
      ETCDD_ASSIGN_OR_RETURN(const auto directory, fleet_.OpenDirectory());
      ETCDD_RETURN_IF_ERROR(directory.UpdateScripts());
    }
    Say(has_changed_ ? "The machines match the directory"
                     : "The machines match the directory. Nothing was changed");
    return absl::OkStatus();
  }

  const Options options_;
  const std::string package_;
  const std::string hash_;
  const bool allows_downtime_;
  const std::unique_ptr<base::Clock> clock_ = base::NewSystemClock();
  Fleet fleet_;
  std::set<Key> approved_;
  std::set<Key> taken_;  // each step runs once, so a run always ends
  std::set<std::string> said_;
  std::set<std::string> unreached_removed_;
  std::optional<absl::Duration> progress_at_;
  bool has_changed_ = false;
  bool has_started_ = false;
};

}  // namespace

absl::Status Apply(const Options& options, const std::string& package, bool allows_downtime) {
  std::string hash;
  if (!package.empty()) {
    if (!package.ends_with(".deb") && !package.ends_with(".tar.gz")) {
      return absl::InvalidArgumentError("--package takes a file NAME.deb or NAME.tar.gz");
    }
    ETCDD_ASSIGN_OR_RETURN(hash, HashOfFile(package));
  }
  return Applier(options, package, hash, allows_downtime).Run();
}

}  // namespace etcdd::utl::cluster
