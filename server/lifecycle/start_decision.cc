#include "server/lifecycle/start_decision.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "server/base/log.h"
#include "server/health/advice.h"
#include "server/start/stop_reason.h"

namespace etcdd::server {
namespace {

constexpr char kListOnlyItself[] = "list only this member in --initial-cluster";

// Clients of the side that is given up have seen revisions that the other side uses too.
std::string WhatItHolds(const Config& config, const YieldMark& facts) {
  std::string text = absl::StrCat(config.data_dir, " holds ", facts.evidence);
  if (!facts.has_writes) return text;
  return absl::StrCat(text, "; its files keep the writes that it has acknowledged, and after ",
                      "either remedy you must ", kRestartClients);
}

StartStep WaitAsLeftOver(const Config& config, const std::string& holds, const char* to_keep) {
  return {StartAction::kWait,
          absl::FailedPreconditionError(absl::StrCat(holds, ". To join the others, ",
                                                     Advice(Remedy::kJoinAgain, SetupOf(config)),
                                                     ". To serve this data instead, ", to_keep))};
}

StartStep WaitForOtherUrls(const Config& config, const char* more) {
  return WaitAsLeftOver(
      config,
      absl::StrCat(config.data_dir, " holds a cluster of one, but that has other peer URLs", more),
      kListOnlyItself);
}

StartStep DecideYielded(const Config& config, const YieldMark& mark, uint64_t bootstrap_id) {
  if (config.served_bootstrap_id == bootstrap_id) return {StartAction::kDropYieldMark};
  Setup setup = SetupOf(config);
  if (mark.listed_id != 0) setup.listed_id = mark.listed_id;
  setup.bootstrap_id = bootstrap_id;
  return {StartAction::kWait,
          absl::FailedPreconditionError(absl::StrCat(
              WhatItHolds(config, mark), ". If its disk is not mounted, stop it and mount the disk",
              ". To join the others, ", Advice(Remedy::kJoinAgain, setup),
              "; if they have no quorum, first see ", kPageOnQuorumLoss,
              ". To serve this data instead, ", Advice(Remedy::kServeOwnData, setup),
              "; two clusters then run until you stop the other (", kPageOnTwoClusters, ")"))};
}

// nullopt: it is a locked directory of etcdd.
std::optional<StartStep> DecideLayout(const DirectoryState& dir) {
  using enum StartAction;
  using Layout = DirectoryState::Layout;
  if (dir.layout == Layout::kUnusable) return StartStep{kRefuse, dir.problem};
  if (dir.layout == Layout::kWalOnly) return StartStep{kResumeRepair, dir.problem};
  if (dir.layout == Layout::kVersionLost) return StartStep{kRepairVersion};
  if (dir.layout == Layout::kEtcd) return StartStep{kTakeOver};
  if (dir.layout == Layout::kEmpty || !dir.is_locked) return StartStep{kLock};
  if (dir.layout == Layout::kHalfFounded) return StartStep{kDropHalfFounded};
  return std::nullopt;
}

bool RanAlone(const Config& config, const StartFacts& facts) {
  return config.IsAuto() && facts.directory.members.HasAlwaysBeenAlone() && !facts.obeys_force_flag;
}

// For the only voter, whose settings list others. nullopt: it may serve.
std::optional<StartStep> DecideOnlyVoter(const Config& config, const StartFacts& facts) {
  using enum StartAction;
  const DirectoryState& dir = facts.directory;
  if (!facts.peers.has_value()) return StartStep{kAskPeers};
  const bool has_other_urls = config.IsAuto() && HasOtherUrls(config, dir.members);
  if (has_other_urls && config.backup.restores_if_empty && !facts.obeys_force_flag) {
    return WaitForOtherUrls(config, ", and a restore is requested");
  }
  if (const auto met = MeetListedPeers(config, OnlyVoterOf(facts), *facts.peers)) {
    if (met->verdict == membership::Verdict::kYield) return StartStep{kYield, {}, met->facts};
    return WaitAsLeftOver(config, WhatItHolds(config, met->facts),
                          "stop that cluster, and restart this member");
  }
  if (!RanAlone(config, facts)) return std::nullopt;
  if (has_other_urls) return WaitForOtherUrls(config, "");
  const auto undecided = std::ranges::find_if(*facts.peers, &SurveyedPeer::is_undecided);
  if (undecided == facts.peers->end()) return std::nullopt;
  return StartStep{kWait, absl::FailedPreconditionError(absl::StrCat(
                              config.data_dir, " holds a cluster of one, and a process at ",
                              undecided->urls.front(),
                              " does not say whether it holds another. Resume or stop that "
                              "process, or ",
                              kListOnlyItself))};
}

// nullopt: --force-new-cluster is not given, or the member obeys it.
std::optional<StartStep> DecideForceFlag(const Config& config, const StartFacts& facts) {
  using enum StartAction;
  const DirectoryState& dir = facts.directory;
  if (!facts.obeys_force_flag) return std::nullopt;
  if (dir.log != DirectoryState::Log::kPresent) {
    if (!config.IsAuto()) return std::nullopt;
    return StartStep{kIgnoreForce, absl::FailedPreconditionError("this member has no data")};
  }
  if (config.IsAuto() && dir.has_no_force_mark) {
    return StartStep{kIgnoreForce,
                     absl::FailedPreconditionError(absl::StrCat(
                         "the flag is left over from an earlier start. See ", kPageOnQuorumLoss))};
  }
  if (!facts.failover_refusal.has_value()) return StartStep{kPlanFailover};
  if (!facts.failover_refusal->ok()) return StartStep{kIgnoreForce, *facts.failover_refusal};
  return std::nullopt;
}

StartStep ContinueFailover(const Config& config, const StartFacts& facts) {
  using enum StartAction;
  using enum FailoverRecord::Stage;
  const FailoverRecord::Stage stage = facts.directory.failover->stage;
  if (stage == kGivenUp) {
    const Setup setup = SetupOf(config, facts.directory.failover->member_id);
    return {kWait, absl::FailedPreconditionError(absl::StrCat(
                       "it has given up its failover, because another member was first or a quorum "
                       "runs, or the archive has newer writes. Newer writes on another member are "
                       "a cause too, so check that another cluster serves. To join that cluster, ",
                       Advice(Remedy::kJoinAgain, setup), ". If no other cluster is to go on, see ",
                       kPageOnRefusedFailover))};
  }
  if (!facts.has_applied.has_value()) return {kOpenDatabase};
  if (stage == kPrepared) return {kWriteFailover};
  return {stage == kWritten ? kClaimFailover : kReady};
}

absl::Status NothingToForce(uint64_t new_id) {
  return absl::FailedPreconditionError(absl::StrCat(
      "a repair has made this member ", base::LogId(new_id), ", which has no data yet. Start it ",
      "without --force-new-cluster. If the quorum is lost, see ", kPageOnQuorumLoss));
}

// etcd's defaults. Some installers pass the initial flags only while the directory is empty.
bool LacksInitialFlags(const Config& config) {
  return config.initial_cluster_state == "new" && config.initial_cluster.size() == 1 &&
         !config.discovery.UsesRegistry() && !config.discovery.UsesDns();
}

absl::Status UnfinishedJoin(const Config& config) {
  return absl::FailedPreconditionError(absl::StrCat(
      "an earlier start in ", config.data_dir,
      " has not reached its cluster, and this one would "
      "create an empty cluster of one. Give the same --initial-cluster and --initial-cluster-state "
      "again. To run alone, give an empty --data-dir"));
}

// nullopt: no repair and no failover is unfinished.
std::optional<StartStep> DecideUnfinished(const Config& config, const StartFacts& facts) {
  using enum StartAction;
  using Note = DirectoryState::Note;
  const DirectoryState& dir = facts.directory;
  const auto repair = [](const absl::Status& cause) { return StartStep{kResumeRepair, cause}; };
  if (dir.note == Note::kOfOtherMember) return StartStep{kDropNote};
  if (dir.note == Note::kSettingAside) return repair(RemovalError(dir.noted.found));
  if (dir.note == Note::kDeleting) return repair(absl::DataLossError(dir.noted.found));
  if (dir.has_stale_failover) return StartStep{kDropFailoverRecord};
  if (dir.failover.has_value()) return ContinueFailover(config, facts);
  if (facts.obeys_force_flag) return std::nullopt;  // it uses what is left of a corrupt WAL
  if (dir.note == Note::kLogFails) return repair(dir.problem);
  if (dir.note == Note::kRemoved) return repair(RemovalError(dir.noted.found));
  return std::nullopt;
}

// nullopt: the data is not left over from another installation.
std::optional<StartStep> DecideLeftover(const Config& config, const StartFacts& facts) {
  const DirectoryState& dir = facts.directory;
  const bool lacks_listed_members = dir.log == DirectoryState::Log::kPresent && dir.HasOneVoter() &&
                                    config.initial_cluster.size() > 1;
  // An archive with its timeline would keep the empty members from founding a cluster.
  if (lacks_listed_members && RanAlone(config, facts) && !dir.members.has_writes &&
      !dir.has_archive) {
    return StartStep{StartAction::kSetAsideUnused};
  }
  if (dir.yielded) return DecideYielded(config, *dir.yielded, dir.history.value);
  if (!lacks_listed_members) return std::nullopt;
  // etcd's --force-new-cluster asks nobody.
  return !config.IsAuto() && facts.obeys_force_flag ? std::nullopt : DecideOnlyVoter(config, facts);
}

StartStep DecideByLog(const Config& config, const StartFacts& facts, bool has_applied) {
  using enum StartAction;
  using Log = DirectoryState::Log;
  using Note = DirectoryState::Note;
  const DirectoryState& dir = facts.directory;
  const bool rejoins = dir.note == Note::kRejoins;
  const bool had_entries = has_applied || (dir.note != Note::kNone && !rejoins);
  if (dir.log == Log::kPresent) return {facts.obeys_force_flag ? kWriteFailover : kReady};
  if (dir.log == Log::kEmpty) return {had_entries ? kReady : kJoinOrFound};
  if (dir.log == Log::kLost || had_entries) return {kReportLostLog};
  if (rejoins && facts.obeys_force_flag && dir.noted.new_id != 0) {
    return {kRefuse, NothingToForce(dir.noted.new_id)};
  }
  if (SeeksCluster(config, dir)) return {kJoinOrFound};
  if (dir.has_sought_cluster && LacksInitialFlags(config)) return {kRefuse, UnfinishedJoin(config)};
  return {kReady};
}

}  // namespace

StartCase ChooseCase(const Config& config, const DirectoryState& dir) {
  if (dir.log != DirectoryState::Log::kNone) return StartCase::kRestart;
  const bool joins = config.initial_cluster_state == "existing";
  return joins ? StartCase::kJoinCluster : StartCase::kNewCluster;
}

bool SeeksCluster(const Config& config, const DirectoryState& dir) {
  if (dir.log != DirectoryState::Log::kNone) return dir.log == DirectoryState::Log::kEmpty;
  return config.IsAuto() || dir.note == DirectoryState::Note::kRejoins;
}

OnlyVoter OnlyVoterOf(const StartFacts& facts) {
  const DirectoryState& dir = facts.directory;
  const uint64_t last_index = dir.members.last_index;
  membership::MeetingSide side{
      .history = dir.history,
      .revision = facts.stored_revision,
      .unapplied_entries = last_index - std::min(last_index, facts.stored_index),
      .has_served = !dir.is_unserved_restore,
      .has_writes = dir.members.has_writes};
  // Restored files get their bootstrap id when the server starts.
  if (dir.is_unserved_restore && !dir.history.known()) {
    side.history.origin = membership::Origin::kRestored;
  }
  return {dir.members, side};
}

StartStep DecideStart(const Config& config, const StartFacts& facts) {
  if (auto step = DecideLayout(facts.directory)) return *step;
  if (auto step = DecideUnfinished(config, facts)) return *step;
  if (auto step = DecideLeftover(config, facts)) return *step;
  if (auto step = DecideForceFlag(config, facts)) return *step;
  if (!facts.has_applied.has_value()) return {StartAction::kOpenDatabase};
  return DecideByLog(config, facts, *facts.has_applied);
}

}  // namespace etcdd::server
