#include "server/lifecycle/joining/next_step.h"

#include <algorithm>
#include <set>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "server/base/log.h"
#include "server/health/advice.h"
#include "server/start/join.h"

namespace etcdd::joining {
namespace {

using membership::Member;
using server::Config;
using server::Remedy;
using enum Action;

std::string OwnUrls(const Config& config) {
  return absl::StrJoin(UrlTexts(config.initial_advertise_peer_urls), ",");
}

std::string HowToJoin(const Config& config, Remedy remedy, std::optional<uint64_t> listed_id = {}) {
  return ". To join the cluster again, " + Advice(remedy, SetupOf(config, listed_id));
}

std::string HowToInstall(const Config& config) {
  return ". On a first install, " + Advice(Remedy::kStartWithoutRestore, SetupOf(config)) +
         ", and set that flag again after the first backup";
}

// An empty member forgets the peers that only its files name. Beside other empty members, it would
// then create a second cluster.
std::string StepsToJoinAgain(const Config& config, const Self& self) {
  const std::vector<Member> listed = OtherMembers(config);
  server::Setup setup = SetupOf(config);
  std::vector<std::string> unlisted;
  for (const std::vector<std::string>& urls : self.others) {
    const auto has_urls = [&urls](const Member& member) { return member.HasAnyOf(urls); };
    if (std::ranges::none_of(listed, has_urls)) unlisted.push_back(absl::StrJoin(urls, ","));
  }
  if (unlisted.empty() || !setup.is_auto) return Advice(Remedy::kJoinAgain, setup);
  setup.lists_others = false;
  return absl::StrCat(Advice(Remedy::kJoinAgain, setup), " (its list lacks ",
                      absl::StrJoin(unlisted, " and "), ")");
}

// What each peer has said that does not help.
std::string Problems(const View& view) {
  std::vector<std::string> texts;
  for (const Peer& peer : view.peers) {
    // A waiting peer refuses with its own reason, which quotes this member's. `problem` omits that.
    const bool waits = !peer.problem.empty() && absl::IsUnavailable(peer.refusal);
    const std::string text(peer.refusal.ok() || waits ? peer.problem : peer.refusal.message());
    if (text.empty() || peer.empty_id != 0) continue;
    texts.push_back(absl::StrCat(absl::StrJoin(peer.urls, ","), ": ", text));
  }
  return absl::StrJoin(texts, "; ");
}

// The first refusal with this code; null: there is none.
const absl::Status* Refusal(const View& view, absl::StatusCode code) {
  const auto has_code = [code](const Peer& peer) { return peer.refusal.code() == code; };
  const auto found = std::ranges::find_if(view.peers, has_code);
  return found == view.peers.end() ? nullptr : &found->refusal;
}

// With `auto` a member stays up, so that it goes on once the operator has acted.
Step GiveUp(const Config& config, std::string reason) {
  return {config.IsAuto() ? kWait : kStop, std::move(reason)};
}

// A cluster lists this member's id.
Step AsListed(const Config& config, const View& view, size_t at, const Member& listed) {
  const Peer& peer = view.peers[at];
  if (!listed.client_urls.empty()) {
    if (config.IsAuto()) return {kTakeNewId};
    return {kStop, absl::StrCat("member ", base::LogId(listed.id),
                                " has run with other files than those in ", config.data_dir,
                                ". If this is a copy, do not start it",
                                HowToJoin(config, Remedy::kJoinAgain, listed.id))};
  }
  if (view.self.id_is_from_repair || view.self.files != OldFiles::kNone) return {kJoin, "", {}, at};
  if (listed.is_learner || listed.name.empty()) return {kJoinAsAdded, "", {}, at};
  std::vector<uint64_t> ids;
  std::vector<Member> founders;
  for (const Member& member : peer.members) {
    ids.push_back(member.id);
    founders.push_back({member.id, member.name, member.peer_urls, {}});
  }
  const uint64_t founded = membership::MakeClusterId(ids);
  if (peer.cluster_id == founded) return {kFound, "", founders};
  const auto has_served = [](const Member& member) { return !member.client_urls.empty(); };
  if (peer.cluster_id == membership::RestoredClusterId(founded) ||
      std::ranges::any_of(peer.members, has_served)) {
    return {kJoin, "", {}, at};
  }
  return {kWait, "the founder has not applied its list of members yet"};
}

// The files name the former member, so the cluster can replace it without `auto`.
Step ReplaceDamaged(const Config& config, const View& view) {
  if (!view.has_asked) return {kAsk};
  const auto why = [](const absl::Status* refusal) {
    return absl::StrCat("It is not repaired: ", refusal->message());
  };
  if (const auto* removed = Refusal(view, absl::StatusCode::kNotFound)) {
    return {kTakeAsRemoved, why(removed) + HowToJoin(config, Remedy::kReplaceMember)};
  }
  if (const auto* taken = Refusal(view, absl::StatusCode::kAlreadyExists)) {
    return {config.IsAuto() ? kTakeAsRemoved : kStop,
            absl::StrCat(why(taken), ". ", config.data_dir,
                         " is a copy; do not start it. If the member's own directory is lost, see ",
                         server::kPageOnReplacing)};
  }
  if (const auto* refused = Refusal(view, absl::StatusCode::kFailedPrecondition)) {
    return GiveUp(config, absl::StrCat(why(refused), ". See ", server::kPageOnRepairs));
  }
  const auto is_unable = [](const Peer& peer) { return absl::IsUnimplemented(peer.refusal); };
  if (!std::ranges::all_of(view.peers, is_unable)) return {kWait, Problems(view)};
  return GiveUp(config,
                absl::StrCat("No other member can replace this one (", Problems(view), ")",
                             HowToJoin(config, Remedy::kReplaceMember, view.self.former_id)));
}

// Without `auto`, a repair's id that no cluster lists.
Step AwaitRepairedId(const Config& config, const View& view) {
  if (std::ranges::none_of(view.peers, &Peer::is_current)) {
    return {kWait, absl::StrCat("no member has caught up with its cluster; ", Problems(view))};
  }
  return {kStopAsRemoved, absl::StrCat("a repair has made this member ", base::LogId(view.self.id),
                                       ", which has been permanently removed from the cluster",
                                       HowToJoin(config, Remedy::kJoinAgain))};
}

// With `auto` no operator says that this is the id's first start. A peer that lags may have missed
// one, and the lost disk may have acknowledged writes. But one of two voters has missed nothing.
bool MayTakeUnusedId(const Config& config, const View& view, const Peer& peer) {
  if (peer.cluster_id == 0 || peer.unused_id == 0) return false;
  if (Refusal(view, absl::StatusCode::kPermissionDenied) != nullptr) return false;
  const bool is_voter = !std::ranges::find(peer.members, peer.unused_id, &Member::id)->is_learner;
  return !config.IsAuto() || peer.is_current ||
         (is_voter && std::ranges::count(peer.members, false, &Member::is_learner) == 2);
}

// Whether --initial-cluster describes the cluster of `peer`. One address may be a mistake, and the
// list may be outdated. So two members must match by name and URL, or the only voter.
bool NamesCluster(const Config& config, const Peer& peer) {
  const auto is_named = [&config](const Member& member) {
    return std::ranges::any_of(config.initial_cluster, [&](const server::InitialMember& listed) {
      return listed.name == member.name && member.HasAnyOf(UrlTexts(listed.peer_urls));
    });
  };
  if (std::ranges::count_if(peer.members, is_named) >= 2) return true;
  return std::ranges::count(peer.members, false, &Member::is_learner) == 1 &&
         is_named(*std::ranges::find(peer.members, false, &Member::is_learner));
}

// Unrelated clusters share the default token, so it proves nothing. Neither does a secret or a
// certificate: an operator may give the same one to several clusters.
Step AskIfMeant(const Config& config, const View& view) {
  const auto is_meant = [&](const Peer& peer) {
    if (peer.cluster_id == 0) return false;
    return peer.cluster_id == view.self.cluster_id ||
           peer.cluster_id == view.self.former_cluster_id || peer.unused_id != 0 ||
           NamesCluster(config, peer);
  };
  if (config.initial_cluster_token != Config().initial_cluster_token ||
      std::ranges::any_of(view.peers, is_meant)) {
    return {kAsk};
  }
  const Peer& peer = *std::ranges::find_if(view.peers, &Peer::cluster_id);
  return {kWait, absl::StrCat(absl::StrJoin(peer.urls, ","), " is of cluster ",
                              base::LogId(peer.cluster_id),
                              ", and --initial-cluster does not name its members. To join it, ",
                              Advice(Remedy::kListAllMembers, SetupOf(config)),
                              ". If it is another cluster, see ", server::kPageOnWaiting)};
}

// Why the archive, or the flag to restore it, rules out an empty cluster. Empty: neither does.
std::string ArchiveObjection(const Config& config, const absl::Status& archive) {
  if (absl::IsAlreadyExists(archive)) {
    return absl::StrCat(
        "all members are empty, but --backup-url holds a backup. Mount their disks again, or if "
        "those are lost, ",
        Advice(Remedy::kRestoreAtStart, SetupOf(config)), ". For an empty cluster, ",
        Advice(Remedy::kStartWithUnusedArchive, SetupOf(config)));
  }
  if (!archive.ok()) {
    return absl::StrCat("it cannot tell whether --backup-url holds a backup: ", archive.message(),
                        config.backup.restores_if_empty ? HowToInstall(config) : "");
  }
  if (!config.backup.restores_if_empty) return "";
  return "--backup-url holds no backup to restore. Correct the URL, or mount its volume" +
         HowToInstall(config);
}

Step AwaitFounder(const Config& config, const View& view, const Peer& founder) {
  Step step{kWait, absl::StrCat("it waits for ", founder.name, " to found the cluster; ",
                                founder.name, " says: ", founder.problem)};
  step.consent = Consent::kRestore;
  if (config.backup.restores_if_empty) return step;
  if (!view.archive.has_value()) return {kReadArchive};
  if (view.archive->ok()) {
    step.consent = Consent::kRestoreOrFound;
  } else {
    step.reason = ArchiveObjection(config, *view.archive);
  }
  return step;
}

Step AsFounder(const Config& config, const View& view, const std::vector<Member>& founders) {
  const auto objects = std::ranges::find(view.peers, Consent::kNothing, &Peer::consent);
  if (objects != view.peers.end()) {
    return {kWait, absl::StrCat(objects->name, " does not agree to a new cluster; ", objects->name,
                                " says: ", objects->problem)};
  }
  if (!view.archive.has_value()) return {kReadArchive};
  if (config.backup.restores_if_empty && absl::IsAlreadyExists(*view.archive)) {
    return {kRestore, "", founders};
  }
  const std::string objection = ArchiveObjection(config, *view.archive);
  if (!objection.empty()) return {kWait, objection};
  const auto restores = std::ranges::find(view.peers, Consent::kRestore, &Peer::consent);
  if (restores == view.peers.end()) return {kFound, "", founders};
  return {kWait, absl::StrCat(restores->name, " expects a backup, or cannot read its archive. See ",
                              server::kPageOnWaiting)};
}

bool FailsOver(const Peer& peer) {
  return peer.identity.activity == membership::Activity::kPlansFailover ||
         peer.identity.activity == membership::Activity::kClaimsFailover;
}

// No peer runs in a cluster.
Step Found(const Config& config, const View& view) {
  if (const auto forced = std::ranges::find_if(view.peers, FailsOver); forced != view.peers.end()) {
    return {kWait, absl::StrCat(absl::StrJoin(forced->urls, ","),
                                " has data and is failing over. This member joins it afterwards")};
  }
  std::vector<Member> founders = {
      {view.self.id, config.name, UrlTexts(config.initial_advertise_peer_urls), {}}};
  for (const Peer& peer : view.peers) {
    if (peer.name.empty()) continue;
    if (peer.empty_id == 0) {
      return {kWait, absl::StrCat("it finds no cluster, and founds none until all members of ",
                                  "--initial-cluster say that they are empty; ", Problems(view))};
    }
    if (peer.consent == Consent::kWithoutIt) continue;
    founders.push_back({peer.empty_id, peer.name, peer.urls, {}});
  }
  if (view.dialled_by != 0) {
    return {kWait, absl::StrCat("a member of cluster ", base::LogId(view.dialled_by),
                                " dials this one. To join it, ",
                                Advice(Remedy::kListAllMembers, SetupOf(config)),
                                ". If that cluster is given up, see ", server::kPageOnWaiting)};
  }
  if (!view.self.other_data.empty()) {
    return {kWait, absl::StrCat("its volume holds other data in ", view.self.other_data,
                                ", which may be this member's. See ", server::kPageOnWaiting)};
  }
  if (config.standby) {
    if (!view.archive.has_value()) return {kReadArchive};
    if (!view.archive->ok() && !config.backup.restores_if_empty) {
      return {kWait, ArchiveObjection(config, *view.archive)};
    }
    return {.reason = "it is a standby, and waits for the voters of --initial-cluster",
            .consent = Consent::kWithoutIt};
  }
  if (!view.is_unchanged) return {kWait, "it checks again that all members are empty"};
  const std::string& first = std::ranges::min_element(founders, {}, &Member::name)->name;
  if (first == config.name) return AsFounder(config, view, founders);
  return AwaitFounder(config, view, *std::ranges::find(view.peers, first, &Peer::name));
}

}  // namespace

Step NextStep(const Config& config, const View& view) {
  const Self& self = view.self;
  std::set<std::string> clusters;
  std::set<uint64_t> histories;
  for (size_t at = 0; at < view.peers.size(); ++at) {
    const Peer& peer = view.peers[at];
    if (peer.cluster_id == 0) continue;
    const auto listed = std::ranges::find(peer.members, self.id, &Member::id);
    if (std::ranges::count(peer.members, self.empty_log_id, &Member::id) > 0) {
      return {kKeepEmptyLog};
    }
    if (listed != peer.members.end()) return AsListed(config, view, at, *listed);
    clusters.insert(base::LogId(peer.cluster_id));
    if (peer.bootstrap_id != 0) histories.insert(peer.bootstrap_id);
  }
  if (self.files == OldFiles::kDamagedLog && self.id == 0) return ReplaceDamaged(config, view);
  if (self.id_is_from_repair && !config.IsAuto()) return AwaitRepairedId(config, view);
  if (clusters.size() > 1) {
    return {kWait,
            absl::StrCat("its peers are of different clusters: ", absl::StrJoin(clusters, " and "),
                         ". Check DNS, and see ", server::kPageOnTwoClusters)};
  }
  if (config.IsAuto() && histories.size() > 1) {
    return {kWait,
            absl::StrCat("its peers are of different clusters: one was forced or restored. See ",
                         server::kPageOnTwoClusters)};
  }
  if (config.IsAuto() && !clusters.empty() && !view.has_asked) return AskIfMeant(config, view);
  if (Refusal(view, absl::StatusCode::kAborted) != nullptr) return {kTakeNewId};
  for (size_t at = 0; at < view.peers.size(); ++at) {
    if (MayTakeUnusedId(config, view, view.peers[at])) return {kJoinAsAdded, "", {}, at};
  }
  if (!config.IsAuto()) {
    if (self.files == OldFiles::kRemoved)
      return {kStopAsRemoved, self.removal + HowToJoin(config, Remedy::kJoinAgain)};
    return {kStop, absl::StrCat("no member of cluster ", base::LogId(self.cluster_id),
                                " lists a new member at ", OwnUrls(config),
                                ". Start the other members, and see `etcdctl member list`; ",
                                Problems(view))};
  }
  if (!clusters.empty()) {
    // The refusal after an operator's removal has its own remedy.
    const bool was_left = self.is_told_of_removal && !Refusal(view, absl::StatusCode::kNotFound);
    return {kWait,
            absl::StrCat(
                "the cluster has not added it; ", Problems(view),
                was_left ? ". To join the cluster again, " + StepsToJoinAgain(config, self) : "")};
  }
  if (self.files == OldFiles::kNone) return Found(config, view);
  return {kWait,
          absl::StrCat("no member of its cluster answers; ", Problems(view),
                       ". If a failover or a restore has replaced that cluster, ",
                       StepsToJoinAgain(config, self), ". If no other cluster is to go on, see ",
                       server::kPageOnQuorumLoss)};
}

}  // namespace etcdd::joining
