// `cluster restore`: runs `etcddutl restore` on all machines, with one state.
//
// Before the first member stops, every machine gets a record of the choice. A repeated command
// finds it, and goes on with that state. A machine adds a line when it has the restored data. The
// members start when all have, and the records go when all members serve.

#include <algorithm>
#include <cstdint>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "cmd/etcddutl/cluster/commands.h"
#include "cmd/etcddutl/cluster/fleet.h"
#include "cmd/etcddutl/cluster/plan.h"
#include "cmd/etcddutl/init/certificates.h"
#include "cmd/etcddutl/init/layout.h"
#include "cmd/etcddutl/terminal.h"
#include "server/backup/replay/next_revision.h"
#include "server/base/clock.h"
#include "server/base/json.h"
#include "server/base/status_macros.h"

namespace etcdd::utl::cluster {
namespace {

constexpr char kSnapshotName[] = "snapshot.db";
// A restore takes as long as the database is large, so it gets so many times --timeout.
constexpr int kRestoreTimeouts = 30;

using Words = std::vector<std::string>;

struct Choice {
  std::string id;       // tells two restores of the same request apart
  std::string request;  // what the operator has typed
  std::string state;    // for people
  Words flags;          // with these, every restore has the same result

  std::string Text() const {
    return absl::StrCat(id, "\n", request, "\n", state, "\n", absl::StrJoin(flags, " "), "\n");
  }
};

// What a restore prints as JSON.
struct Trial {
  int64_t revision = 0;
  int64_t raised_to = 0;
  std::string time;   // empty for a snapshot file
  Words state_flags;  // likewise
  Words warnings;
};

absl::StatusOr<Trial> ParseTrial(const std::string& output) {
  for (const absl::string_view line : absl::StrSplit(output, '\n')) {
    nlohmann::json json = base::ParseJson({line.data(), line.size()});
    if (!json.is_object() || !json["revision"].is_number() || !json["warnings"].is_array())
      continue;
    Trial trial;
    trial.revision = json["revision"].get<int64_t>();
    if (json["raisedTo"].is_number()) trial.raised_to = json["raisedTo"].get<int64_t>();
    if (json["timeline"].is_string() && json["logIndex"].is_number() && json["time"].is_string()) {
      trial.time = json["time"].get<std::string>();
      trial.state_flags = {"--timeline=" + json["timeline"].get<std::string>(),
                           absl::StrCat("--log-index=", json["logIndex"].get<uint64_t>())};
    }
    for (const nlohmann::json& each : json["warnings"]) {
      if (each.is_string()) trial.warnings.push_back(each.get<std::string>());
    }
    return trial;
  }
  return absl::InternalError("`etcddutl restore` has printed no result\n" + output);
}

class Restorer {
 public:
  Restorer(const Options& options, RestoreTarget target)
      : options_(options),
        target_(std::move(target)),
        is_file_(!target_.backup.empty() && !absl::StrContains(target_.backup, "://")),
        fleet_(options, /*locks=*/true) {}

  absl::Status Run() {
    std::string source = target_.backup;
    if (is_file_) {
      ETCDD_ASSIGN_OR_RETURN(source, HashOfFile(target_.backup));
    }
    const std::string request = ForTerminal(absl::StrCat(
        source, " ", absl::StrJoin(target_.state_flags, " "), " ", target_.revision_flag));
    ETCDD_ASSIGN_OR_RETURN(reading_, fleet_.Read());
    ETCDD_RETURN_IF_ERROR(CheckMachines());
    const bool resumes = FindChoice(request);
    if (is_file_) {
      Say("Copy " + ForTerminal(target_.backup) + " to the machines");
      ETCDD_RETURN_IF_ERROR(OnEach(pending_, [this](const Host& host) {
        return host.shell->Upload(kSnapshotName, target_.backup);
      }));
    }
    if (!resumes) ETCDD_RETURN_IF_ERROR(Choose(request));
    ETCDD_RETURN_IF_ERROR(ShowAndConfirm(Steps(resumes), options_));
    if (options_.is_dry_run) {
      Say("Dry run: nothing was changed");
      return absl::OkStatus();
    }
    const absl::Status done = Replace();
    if (done.ok()) return absl::OkStatus();
    return absl::Status(done.code(), absl::StrCat(done.message(), "\nThe restore has not ended. ",
                                                  "Fix the cause, and repeat the same command"));
  }

 private:
  using Hosts = std::vector<const Host*>;

  absl::Status CheckMachines() {
    if (const auto objection = FindObjection(reading_.facts)) {
      return absl::FailedPreconditionError(*objection);
    }
    for (size_t i = 0; i < reading_.hosts.size(); ++i) {
      const Machine& m = reading_.facts.machines[i];
      if (m.is_removed ? m.role != Role::kNone : m.IsReached() && !m.is_installed) {
        return absl::FailedPreconditionError(
            absl::StrCat(m.name, m.is_removed ? " is not removed yet" : " is not installed",
                         ". Run `etcddutl cluster apply` first, even if it ends without a quorum"));
      }
      if (m.is_removed && m.is_installed) removed_.push_back(&reading_.hosts[i]);
      if (m.is_removed) continue;
      if (!m.IsReached()) {
        return absl::UnavailableError(absl::StrCat("cannot reach ", m.name, ": ", m.fault,
                                                   ". A restore needs every member's machine"));
      }
      all_.push_back(&reading_.hosts[i]);
    }
    return absl::OkStatus();
  }

  // Takes the choice of an interrupted run, if all records agree and are for this request.
  bool FindChoice(const std::string& request) {
    std::string common;
    Hosts unrestored;
    bool is_any_restored = false;
    pending_ = all_;
    for (const Host* host : all_) {
      const std::string record = host->probe.FileText(".restore");
      if (record.empty()) continue;
      const std::string text(absl::StripSuffix(record, kRestoredLine));
      if (!common.empty() && text != common) return false;
      common = text;
      is_any_restored |= text != record;
      if (text == record) unrestored.push_back(host);
    }
    const Words lines = absl::StrSplit(common, '\n');
    if (lines.size() != 5 || lines[1] != request) return false;
    choice_ = {lines[0], lines[1], lines[2], absl::StrSplit(lines[3], ' ')};
    // All had a record before the first was restored. So one that has none has finished.
    if (is_any_restored) pending_ = unrestored;
    return true;
  }

  absl::StatusOr<Trial> RunRestore(const Host& host, Words flags, const char* mode) const {
    flags.insert(flags.begin(), {"restore", mode});
    if (!target_.backup.empty()) flags.push_back(is_file_ ? kSnapshotName : target_.backup);
    if (target_.skips_hash_check) flags.emplace_back("--skip-hash-check");
    ETCDD_ASSIGN_OR_RETURN(const std::string output,
                           host.shell->Call(flags, kRestoreTimeouts * options_.timeout));
    return ParseTrial(output);
  }

  absl::Status Choose(const std::string& request) {
    Words common = {"--initial-cluster=" + reading_.desired.initial_cluster};
    if (!target_.revision_flag.empty()) common.push_back(target_.revision_flag);
    std::vector<Trial> trials(all_.size());
    Words state_flags = target_.state_flags;
    const auto try_on = [&](const Host& host) -> absl::Status {
      Words flags = common;
      flags.insert(flags.end(), state_flags.begin(), state_flags.end());
      Trial& trial = trials[static_cast<size_t>(std::ranges::find(all_, &host) - all_.begin())];
      ETCDD_ASSIGN_OR_RETURN(trial, RunRestore(host, flags, "--dry-run"));
      if (trial.revision == trials[0].revision) return absl::OkStatus();
      return absl::FailedPreconditionError("its archive has another state than that of " +
                                           all_[0]->desired.name);
    };
    Say("Try the restore on each machine");
    ETCDD_RETURN_IF_ERROR(OnEach({all_[0]}, try_on));
    state_flags = trials[0].state_flags;
    ETCDD_RETURN_IF_ERROR(OnEach({all_.begin() + 1, all_.end()}, try_on));
    // The other machine's etcddutl may be of an earlier release, and its JSON has only the texts.
    for (const std::string& warning : trials[0].warnings) {
      if (reading_.revision != 0 && absl::StrContains(warning, "give a higher --raise-to"))
        continue;
      // That one is for those who start the members by hand. Replace ends with its counterpart.
      if (!absl::StrContains(warning, "new --backup-url")) Say("Warning: " + ForTerminal(warning));
    }

    int64_t raise_to = std::ranges::max(trials, {}, &Trial::raised_to).raised_to;
    if (target_.revision_flag.empty()) {
      ETCDD_ASSIGN_OR_RETURN(const int64_t above_running,
                             replay::ChooseRevision({.running = reading_.revision}));
      raise_to = std::max(raise_to, above_running);
      common.push_back(absl::StrCat("--raise-to=", raise_to));
    }
    common.insert(common.end(), state_flags.begin(), state_flags.end());
    ETCDD_ASSIGN_OR_RETURN(const std::string id, init::RandomHex(8));
    const std::string state =
        absl::StrCat("revision ", trials[0].revision, " of ",
                     ForTerminal(is_file_ ? target_.backup : trials[0].time),
                     raise_to == 0 ? ", with its history" : absl::StrCat(", bumped to ", raise_to));
    choice_ = {id, request, state, common};
    return absl::OkStatus();
  }

  Words Steps(bool resumes) const {
    const auto names = [](const Hosts& hosts) {
      return absl::StrJoin(
          hosts, ", ", [](std::string* out, const Host* host) { out->append(host->desired.name); });
    };
    Words steps;
    if (resumes) steps.push_back("Finish the interrupted restore of " + choice_.state);
    if (!removed_.empty()) steps.push_back("Stop the removed " + names(removed_));
    if (!pending_.empty()) {
      steps.push_back("Stop " + names(pending_) + ". The cluster is unavailable from then on");
      steps.push_back("Restore " + choice_.state + ". The cluster then lacks all later writes");
      steps.emplace_back("Move the old data to member.replaced.N");
    }
    steps.push_back("Start " + names(all_));
    return steps;
  }

  absl::Status Replace() {
    const auto call = [this](const Hosts& hosts, const Words& words) {
      return OnEach(hosts, [&](const Host& host) {
        return host.shell->Call(words, options_.timeout).status();
      });
    };
    ETCDD_RETURN_IF_ERROR(call(pending_, {"record_restore", choice_.Text()}));
    Say("Stop the members");
    ETCDD_RETURN_IF_ERROR(call(removed_, {"stop_member"}));
    ETCDD_RETURN_IF_ERROR(call(pending_, {"stop_member"}));
    Say("Restore " + choice_.state);
    const auto restore = [this](const Host& host) -> absl::Status {
      ETCDD_RETURN_IF_ERROR(RunRestore(host, choice_.flags, "--yes").status());
      return host.shell->Call({"record_restore", choice_.Text() + kRestoredLine}, options_.timeout)
          .status();
    };
    ETCDD_RETURN_IF_ERROR(OnEach(pending_, restore));
    Say("Start the members");
    ETCDD_RETURN_IF_ERROR(call(all_, {"start_member"}));
    ETCDD_RETURN_IF_ERROR(AwaitMembers());
    ETCDD_RETURN_IF_ERROR(call(all_, {"forget_restore"}));
    Say("The cluster serves " + choice_.state);
    const std::string& settings = all_[0]->desired.folder.at(init::kMemberSettings);
    if (is_file_ && absl::StrContains(settings, "\nETCD_BACKUP_URL=")) {
      Say("Warning: the archive now holds two clusters, so a restore needs --timeline. Set a new "
          "ETCD_BACKUP_URL in each etcdd.env, and run `etcddutl cluster apply`");
    }
    return absl::OkStatus();
  }

  absl::Status AwaitMembers() {
    const std::unique_ptr<base::Clock> clock = base::NewSystemClock();
    const absl::Duration end = clock->Monotonic() + options_.timeout;
    while (true) {
      ETCDD_ASSIGN_OR_RETURN(const Reading now, fleet_.Read());
      const auto late = std::ranges::find_if(
          now.facts.machines, [](const Machine& m) { return !m.is_removed && !m.IsSettled(); });
      if (late != now.facts.machines.end()) {
        if (clock->Monotonic() > end) {
          return fleet_.Failure(now.HostAt(late->peer_url), "it does not serve");
        }
        Fleet::Pause();
        continue;
      }
      for (const Machine& m : now.facts.machines) {
        if (!m.is_standby || m.role != Role::kVoter) continue;
        Say(absl::StrCat("Warning: the backup does not have the standby ", m.name,
                         ", so it votes. ", "Replace it as docs/membership.md shows"));
      }
      return absl::OkStatus();
    }
  }

  // On all at once. Returns the first failure.
  absl::Status OnEach(const Hosts& hosts, absl::FunctionRef<absl::Status(const Host&)> work) const {
    std::vector<absl::Status> results(hosts.size());
    InParallel(hosts.size(), [&](size_t i) { results[i] = work(*hosts[i]); });
    for (size_t i = 0; i < hosts.size(); ++i) {
      if (results[i].ok()) continue;
      return fleet_.Failure(*hosts[i], LastLines(std::string(results[i].message())));
    }
    return absl::OkStatus();
  }

  const Options options_;
  const RestoreTarget target_;
  const bool is_file_;
  Fleet fleet_;
  Reading reading_;
  Hosts all_;      // the members in reading_
  Hosts pending_;  // those that lack the restored data
  Hosts removed_;  // they may still run in the old cluster
  Choice choice_;
};

}  // namespace

absl::Status Restore(const Options& options, const RestoreTarget& target) {
  return Restorer(options, target).Run();
}

}  // namespace etcdd::utl::cluster
