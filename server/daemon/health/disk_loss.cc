#include "server/daemon/health/disk_loss.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "server/health/advice.h"
#include "server/health/diagnosis.h"
#include "server/lifecycle/joining/next_step.h"
#include "server/lifecycle/start_decision.h"

namespace etcdd::server {
namespace {

using membership::Member;

constexpr absl::Duration kSurveyInterval = absl::Seconds(5);
constexpr char kListsOnlyItself[] =
    "its --initial-cluster lists only itself, so it could start an empty cluster. List all members";

v1::Rejoin Mistake(const std::string& reason) {
  v1::Rejoin rejoin = RejoinAnswer(v1::Rejoin::NO, reason);
  rejoin.set_is_mistake(true);
  return rejoin;
}

// 0: no member has one of these URLs.
uint64_t MemberAt(const std::vector<Member>& members, const std::vector<std::string>& urls) {
  const auto found =
      std::ranges::find_if(members, [&urls](const Member& one) { return one.HasAnyOf(urls); });
  return found == members.end() ? 0 : found->id;
}

v1::Rejoin ForecastJoining(const Config& config, const RunningCluster& cluster,
                           const Survey& unlisted) {
  v1::Rejoin rejoin = RejoinAnswer(v1::Rejoin::YES, "");
  joining::View view;
  view.is_unchanged = true;
  view.archive = absl::OkStatus();
  for (const SurveyedPeer& listed : PeersToSurvey(config, {})) {
    joining::Peer& peer = view.peers.emplace_back();
    peer.name = listed.name;
    peer.urls = listed.urls;
    peer.bootstrap_id = cluster.bootstrap_id;
    uint64_t id = MemberAt(cluster.members, listed.urls);
    if (id == 0) {
      const auto seen = std::ranges::find(unlisted, listed.urls, &SurveyedPeer::urls);
      if (seen == unlisted.end()) {
        return RejoinAnswer(v1::Rejoin::UNKNOWN,
                            "it has not asked all of its --initial-cluster yet");
      }
      if (seen->kind == SurveyedPeer::Kind::kOwnCluster) id = seen->identity.member_id;
      peer.bootstrap_id = seen->bootstrap_id;
      peer.members = seen->members;
      peer.cluster_id = seen->members.empty() ? 0 : seen->cluster_id;
    }
    if (id == cluster.own_member_id || std::ranges::count(cluster.members, id, &Member::id) == 0) {
      continue;
    }
    peer.cluster_id = cluster.id;
    peer.members = cluster.members;
    rejoin.add_asks(id);
  }
  const joining::Step step = joining::NextStep(config, view);
  if (step.action == joining::Action::kFound) return Mistake(kListsOnlyItself);
  if (rejoin.asks().empty()) {
    return Mistake("its --initial-cluster leads to no other member. List all members");
  }
  return step.action == joining::Action::kAsk ? rejoin : Mistake("it would wait: " + step.reason);
}

}  // namespace

v1::Rejoin ForecastEmptyStart(const Config& config, const RunningCluster& cluster,
                              const Survey& unlisted) {
  const auto self = std::ranges::find(cluster.members, cluster.own_member_id, &Member::id);
  if (self == cluster.members.end()) return RejoinAnswer(v1::Rejoin::NO, "it was removed");
  if (cluster.members.size() == 1) return RejoinAnswer(v1::Rejoin::NO, "it is the only member");
  const absl::Status listed = CheckInitialCluster(config);
  if (!SeeksCluster(config, DirectoryState())) {
    const bool discovers = config.discovery.UsesDns() || config.discovery.UsesRegistry();
    if (listed.ok() && !discovers && config.initial_cluster_state == "new" &&
        config.initial_cluster.size() == 1) {
      return Mistake(kListsOnlyItself);
    }
    return RejoinAnswer(v1::Rejoin::NO,
                        "without --initial-cluster-state=auto, you must replace it by hand");
  }
  if (!listed.ok())
    return Mistake(
        absl::StrCat("it would not start with its --initial-cluster: ", listed.message()));
  if (!std::ranges::is_permutation(self->peer_urls, UrlTexts(config.initial_advertise_peer_urls))) {
    return Mistake(absl::StrCat("the cluster lists it at ", absl::StrJoin(self->peer_urls, ","),
                                ". Correct --initial-advertise-peer-urls, or ",
                                Advice(Remedy::kUpdateAddress, SetupOf(config, self->id))));
  }
  v1::Rejoin rejoin = ForecastJoining(config, cluster, unlisted);
  if (rejoin.answer() == v1::Rejoin::YES && !config.wal_dir.empty() && !config.auto_repair) {
    return RejoinAnswer(v1::Rejoin::NO,
                        "with --auto-repair=false, it stops if it loses only one of --data-dir and "
                        "--wal-dir");
  }
  return rejoin;
}

v1::Rejoin DiskLossForecast::Forecast(const membership::Cluster& cluster, uint64_t bootstrap_id,
                                      const SettingsFiles& files) {
  if (config_.IsAuto() && clock_.Monotonic() >= next_survey_) AskUnlisted(cluster);
  if (!files.secrets.ok() && cluster.members().size() > 1) {
    return Mistake(
        absl::StrCat(files.secrets.message(),
                     ". Put the file back, or finish changing the secret on all members"));
  }
  return ForecastEmptyStart(
      config_, {cluster.cluster_id(), cluster.local_member_id(), cluster.members(), bootstrap_id},
      unlisted_);
}

void DiskLossForecast::AskUnlisted(const membership::Cluster& cluster) {
  Survey asked = PeersToSurvey(config_, {});
  std::erase_if(asked, [&cluster](const SurveyedPeer& peer) {
    return MemberAt(cluster.members(), peer.urls) != 0;
  });
  next_survey_ = absl::InfiniteDuration();
  // A member that is removed after the question has left may still have had our quorum.
  auto take = [this, removed = cluster.removed_ids()](Survey answers) {
    unlisted_ = std::move(answers);
    next_survey_ =
        clock_.Monotonic() + (unlisted_.empty() ? absl::ZeroDuration() : kSurveyInterval);
    rival_.clear();
    for (const SurveyedPeer& peer : unlisted_) {
      if (peer.has_quorum && std::ranges::count(removed, peer.identity.member_id) > 0)
        rival_ = peer.name;
    }
  };
  SurveyPeers(peers_, std::move(asked), config_.timeouts(), /*asks_for_quorum=*/true,
              lifetime_.Guard(std::move(take)));
}

void DiskLossForecast::Report(base::Conditions* out) const {
  if (rival_.empty()) return;
  out->push_back({base::ConditionKind::kTwoClusters,
                  rival_ + " was removed from this cluster, and has a quorum of its own"});
}

}  // namespace etcdd::server
