#include "server/lifecycle/start_decision.h"

#include <algorithm>
#include <map>
#include <set>

#include "absl/strings/str_cat.h"
#include "server/base/log.h"
#include "server/start/stop_reason.h"

namespace etcdd::server {
namespace {

// Members that boot together come up within so many Timeouts::QuestionAtStart.
constexpr int kQuestionsBeforeForcing = 5;

// This member counts too: the others may lack only its vote.
bool ProvesQuorum(const repair::LogFacts& log, const Survey& peers) {
  std::set<uint64_t> running = {log.member_id};
  for (const SurveyedPeer& peer : peers) {
    if (peer.kind != SurveyedPeer::Kind::kOwnCluster) continue;
    if (peer.has_quorum) return true;
    running.insert(peer.member_id);
  }
  std::erase_if(running, [&log](uint64_t id) { return !log.voters.contains(id); });
  // A member that is alone removes nobody, and may be repeating an interrupted bump.
  return !log.others.empty() && 2 * running.size() > log.voters.size();
}

// An error: the files show that --force-new-cluster is not meant for this start.
absl::Status CheckForceIsMeant(const Config& config, const DirectoryState& dir) {
  if (!config.standby) return absl::OkStatus();
  if (dir.has_no_force_mark) {
    return absl::FailedPreconditionError(
        absl::StrCat("the flag is left over from an earlier start. To force this member, delete ",
                     NoForceMarkPath(config), " and start it again"));
  }
  const bool votes = dir.members.voters.contains(dir.members.member_id);
  const bool last_served_with_others = dir.owner.has_value() && !dir.owner->peer_urls.empty();
  // A voter that is alone and has not served so repeats an interrupted failover.
  if (last_served_with_others && (!votes || dir.IsAlone())) return absl::OkStatus();
  return absl::FailedPreconditionError(
      absl::StrCat(votes ? "this standby is a voter already" : "this standby has never caught up",
                   ". To force it anyway, remove --standby and give "
                   "--force-new-cluster-bump-amount"));
}

// What the peers change for a member with `auto` and a WAL. nullopt: nothing.
std::optional<StartStep> DecideByPeers(const Config& config, const StartFacts& facts) {
  using enum StartAction;
  const DirectoryState& dir = facts.directory;
  const bool may_be_leftover = dir.HasOneVoter() && config.initial_cluster.size() > 1;
  const bool may_force = config.force_new_cluster && !facts.has_applied_forced_log;
  if (!may_be_leftover && !may_force) return std::nullopt;
  if (const absl::Status meant = CheckForceIsMeant(config, dir); may_force && !meant.ok()) {
    return StartStep{kIgnoreForce, meant};
  }
  if (!facts.peers.has_value()) return StartStep{kAskPeers};
  if (may_be_leftover) {
    const absl::Status leftover = CheckNotLeftOver(config, dir.members.own_urls, *facts.peers);
    if (!leftover.ok()) return StartStep{kWait, leftover};
  }
  if (!may_force) return std::nullopt;
  if (ProvesQuorum(dir.members, *facts.peers)) {
    return StartStep{kIgnoreForce,
                     absl::FailedPreconditionError("a quorum of its cluster runs. To force it "
                                                   "anyway, stop the other members first")};
  }
  if (dir.IsAlone() ||
      facts.waited >= kQuestionsBeforeForcing * config.timeouts().QuestionAtStart() ||
      std::ranges::count(*facts.peers, SurveyedPeer::Kind::kSilent, &SurveyedPeer::kind) == 0) {
    return std::nullopt;
  }
  return StartStep{kWait,
                   absl::UnavailableError("it looks for a quorum before it forces a cluster")};
}

absl::Status LeftOver(const Config& config, const std::string& evidence) {
  return absl::FailedPreconditionError(absl::StrCat(
      config.data_dir, " holds a cluster of one, but ", evidence, ". To join the others, move ",
      config.data_dir, config.wal_dir.empty() ? "" : " and ", config.wal_dir,
      " away. To serve this data, list only this member in --initial-cluster"));
}

absl::Status NothingToForce(uint64_t new_id) {
  return absl::FailedPreconditionError(absl::StrCat(
      "a repair has made this member ", base::LogId(new_id), ", which has no data yet. Start it ",
      "without --force-new-cluster. If the majority is lost, give that flag to another member"));
}

}  // namespace

StartStep DecideStart(const Config& config, const StartFacts& facts) {
  using enum StartAction;
  using Layout = DirectoryState::Layout;
  using Log = DirectoryState::Log;
  using Note = DirectoryState::Note;
  const DirectoryState& dir = facts.directory;
  const bool forces = config.force_new_cluster;

  // Is it a directory of etcdd?
  if (dir.layout == Layout::kUnusable) return {kRefuse, dir.problem};
  if (dir.layout == Layout::kVersionLost) return {kRepairVersion};
  if (dir.layout == Layout::kEtcd) return {kTakeOver};
  if (dir.layout == Layout::kEmpty || !dir.is_locked) return {kLock};
  if (dir.layout == Layout::kHalfFounded) return {kDropHalfFounded};

  // Is a repair unfinished? Forcing uses what is left of a corrupt WAL.
  if (dir.note == Note::kOfOtherMember) return {kDropNote};
  if (dir.note == Note::kSettingAside) return {kResumeRepair, RemovalError(dir.noted.found)};
  if (dir.note == Note::kDeleting) return {kResumeRepair, absl::DataLossError(dir.noted.found)};
  if (dir.note == Note::kLogFails && !forces) return {kResumeRepair, dir.problem};

  // With `auto`: is the flag left over, or the data?
  if (config.IsAuto() && dir.log == Log::kPresent) {
    if (const auto step = DecideByPeers(config, facts)) return *step;
  } else if (config.IsAuto() && forces) {
    return {kIgnoreForce, absl::FailedPreconditionError("this member has no data")};
  }

  // Is it a new member?
  if (!facts.has_applied.has_value()) return {kOpenDatabase};
  const bool rejoins = dir.note == Note::kRejoins;
  const bool had_entries = *facts.has_applied || (dir.note != Note::kNone && !rejoins);
  if (dir.log == Log::kLost || (dir.log == Log::kNone && had_entries)) return {kReportLostLog};
  if (dir.log == Log::kEmpty && !had_entries) return {kFindPlace};
  if (dir.log == Log::kNone) {
    if (rejoins && forces && dir.noted.new_id != 0)
      return {kRefuse, NothingToForce(dir.noted.new_id)};
    return {config.IsAuto() || rejoins ? kFindPlace : kStartAsListed};
  }

  // It has data. Entries name revisions, so a bump must come after all of them.
  if (!forces) return {kRestart};
  if (config.force_bump_revisions == 0) return {kForce};
  return {facts.has_applied_forced_log ? kBumpRevision : kApplyForcedLog};
}

absl::Status CheckNotLeftOver(const Config& config, const std::vector<std::string>& own_urls,
                              const Survey& peers) {
  const std::vector<std::string> urls = UrlTexts(config.initial_advertise_peer_urls);
  const bool has_other_settings = !std::ranges::is_permutation(own_urls, urls);
  if (has_other_settings && config.backup.restores_if_empty && !config.force_new_cluster) {
    return LeftOver(config, "that has other peer URLs, and a restore is requested");
  }
  std::map<uint64_t, int> witnesses;  // by cluster
  for (const SurveyedPeer& peer : peers) {
    const auto is_this = [&](const membership::Member& one) { return one.HasAnyOf(urls); };
    const auto is_peer = [&](const membership::Member& one) {
      return one.name == peer.name && !one.client_urls.empty();
    };
    const bool lists_this = std::ranges::any_of(peer.members, is_this);
    if (peer.kind != SurveyedPeer::Kind::kOtherCluster ||
        std::ranges::none_of(peer.members, is_peer) || (!lists_this && !has_other_settings)) {
      continue;
    }
    // One address may lead to a stranger, so it needs a second sign.
    const int needed = lists_this && (has_other_settings || peers.size() == 1) ? 1 : 2;
    if (++witnesses[peer.cluster_id] < needed) continue;
    return LeftOver(config, "its peers form cluster " + base::LogId(peer.cluster_id));
  }
  return absl::OkStatus();
}

}  // namespace etcdd::server
