#include "server/lifecycle/start_decision.h"

#include <algorithm>
#include <map>

#include "absl/strings/str_cat.h"
#include "server/base/log.h"
#include "server/health/advice.h"
#include "server/start/stop_reason.h"

namespace etcdd::server {
namespace {

absl::Status LeftOver(const Config& config, const std::string& evidence,
                      const char* to_keep = "stop that cluster, and restart this member") {
  return absl::FailedPreconditionError(absl::StrCat(
      config.data_dir, " holds a cluster of one, but ", evidence, ". To join the others, ",
      Advice(Remedy::kJoinAgain, SetupOf(config)), ". To serve this data instead, ", to_keep));
}

constexpr char kListOnlyItself[] = "list only this member in --initial-cluster";

bool HasOtherUrls(const Config& config, const LogFacts& own) {
  return !std::ranges::is_permutation(own.own_urls, UrlTexts(config.initial_advertise_peer_urls));
}

// Whether a cluster of one must give way to the peer's, which has another past.
bool MustGiveWay(const LogFacts& own, const SurveyedPeer& peer) {
  const OwnData data{{.has_writes = own.has_writes}, own.member_id, {}};
  return peer.kind == SurveyedPeer::Kind::kOtherCluster &&
         CompareWithOwn(peer, data) != membership::DataOrder::kOlder;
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

// For a cluster of one whose settings list others. nullopt: it may serve.
std::optional<StartStep> DecideBesideRival(const Config& config, const StartFacts& facts) {
  if (!facts.peers.has_value()) return StartStep{StartAction::kAskPeers};
  for (const SurveyedPeer& peer : *facts.peers) {
    if (!IsRivalHistory(facts.directory, peer)) continue;
    return StartStep{StartAction::kWait,
                     LeftOver(config, peer.Label() + " has gone on from the same past without it")};
  }
  return std::nullopt;
}

// For a cluster of one whose settings have `auto` and list others. nullopt: it may serve.
std::optional<StartStep> DecideClusterOfOne(const Config& config, const StartFacts& facts) {
  using enum StartAction;
  const DirectoryState& dir = facts.directory;
  const bool ran_alone = dir.members.HasAlwaysBeenAlone() && !facts.obeys_force_flag;
  // An archive with its timeline would keep the empty members from founding a cluster.
  if (ran_alone && !dir.members.has_writes && !dir.has_archive) return StartStep{kSetAsideUnused};
  if (!facts.peers.has_value()) return StartStep{kAskPeers};
  const absl::Status leftover =
      CheckNotLeftOver(config, dir.members, *facts.peers, facts.obeys_force_flag);
  if (!leftover.ok()) return StartStep{kWait, leftover};
  if (auto step = DecideBesideRival(config, facts)) return step;
  if (!ran_alone) return std::nullopt;
  if (HasOtherUrls(config, dir.members)) {
    return StartStep{kWait, LeftOver(config, "that has other peer URLs", kListOnlyItself)};
  }
  for (const SurveyedPeer& peer : *facts.peers) {
    if (peer.is_undecided) {
      return StartStep{kWait, absl::FailedPreconditionError(absl::StrCat(
                                  config.data_dir, " holds a cluster of one, and a process at ",
                                  peer.urls.front(),
                                  " does not say whether it holds another. Resume or stop that "
                                  "process, or list only this "
                                  "member in --initial-cluster"))};
    }
    if (MustGiveWay(dir.members, peer) && peer.activity == membership::Activity::kWaitsWithData) {
      return StartStep{kWait, LeftOver(config, peer.Label() + " holds another one")};
    }
  }
  return std::nullopt;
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
                       "runs. To join that cluster, ",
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
  const bool is_alone = dir.log == DirectoryState::Log::kPresent && dir.HasOneVoter();
  if (!is_alone || config.initial_cluster.size() <= 1) return std::nullopt;
  if (config.IsAuto()) return DecideClusterOfOne(config, facts);
  return facts.obeys_force_flag ? std::nullopt : DecideBesideRival(config, facts);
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

bool IsRivalHistory(const DirectoryState& dir, const SurveyedPeer& peer) {
  const OwnData own{{dir.history.known() ? dir.history.value : 0}, dir.members.member_id, {}};
  return GoesOnWithout(own, peer) && std::ranges::count(dir.members.others, peer.urls) == 0;
}

StartStep DecideStart(const Config& config, const StartFacts& facts) {
  if (auto step = DecideLayout(facts.directory)) return *step;
  if (auto step = DecideUnfinished(config, facts)) return *step;
  if (auto step = DecideLeftover(config, facts)) return *step;
  if (auto step = DecideForceFlag(config, facts)) return *step;
  if (!facts.has_applied.has_value()) return {StartAction::kOpenDatabase};
  return DecideByLog(config, facts, *facts.has_applied);
}

absl::Status CheckNotLeftOver(const Config& config, const LogFacts& own, const Survey& peers,
                              bool is_forced) {
  const std::vector<std::string> urls = UrlTexts(config.initial_advertise_peer_urls);
  const bool has_other_settings = HasOtherUrls(config, own);
  if (has_other_settings && config.backup.restores_if_empty && !is_forced) {
    return LeftOver(config, "that has other peer URLs, and a restore is requested",
                    kListOnlyItself);
  }
  std::map<uint64_t, int> witnesses;  // by cluster
  for (const SurveyedPeer& peer : peers) {
    const auto is_this = [&](const membership::Member& one) { return one.HasAnyOf(urls); };
    const auto is_peer = [&](const membership::Member& one) {
      return one.name == peer.name && !one.client_urls.empty();
    };
    if (peer.kind != SurveyedPeer::Kind::kOtherCluster ||
        std::ranges::none_of(peer.members, is_peer)) {
      continue;
    }
    if (own.HasAlwaysBeenAlone() && peer.members.size() == 1 &&
        peer.members[0].HasAnyOf(peer.urls)) {
      if (!MustGiveWay(own, peer)) continue;
      return LeftOver(config, peer.Label() + " holds another one");
    }
    const bool lists_this = std::ranges::any_of(peer.members, is_this);
    if (!lists_this && !has_other_settings) continue;
    // One address may lead to a stranger, so it needs a second sign.
    const int needed = lists_this && (has_other_settings || peers.size() == 1) ? 1 : 2;
    if (++witnesses[peer.cluster_id] < needed) continue;
    return LeftOver(config, "its peers form cluster " + base::LogId(peer.cluster_id));
  }
  return absl::OkStatus();
}

}  // namespace etcdd::server
