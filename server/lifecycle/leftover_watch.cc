#include "server/lifecycle/leftover_watch.h"

#include <algorithm>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "server/base/log.h"
#include "server/datadir/failover_record.h"
#include "server/lifecycle/joining/log_rate_limiter.h"
#include "server/lifecycle/start_decision.h"
#include "server/member/local_member.h"
#include "server/member/replacement.h"
#include "server/start/join.h"
#include "server/start/stop_reason.h"

namespace etcdd::server {
namespace {

constexpr absl::Duration kLeftoverInterval = absl::Seconds(1);

// Learners do not count: an empty peer joins leftover data too.
bool IsOnlyVoter(const membership::Cluster& cluster) {
  return cluster.Voters() == std::vector<uint64_t>{cluster.local_member_id()};
}

}  // namespace

void LeftoverWatch::Start() {
  WatchOtherData();
  if (config_.initial_cluster.size() > 1) WatchPeers();
  const bool has_failed_over =
      parts_.host->fs().Exists(FailoverRecordPath(DataDir(config_.data_dir)));
  if ((has_failed_over || config_.standby) && !server_->is_learner()) DialFormerVoters();
}

void LeftoverWatch::Report(base::Conditions* out) const {
  const std::string& other_data = directory_.other_data;
  if (!other_data.empty()) out->push_back({base::ConditionKind::kOtherData, other_data});
  const auto other = std::ranges::find_if(watched_peers_, [](const SurveyedPeer& peer) {
    return peer.kind == SurveyedPeer::Kind::kOtherCluster && !peer.members.empty();
  });
  if (other == watched_peers_.end()) return;
  out->push_back({base::ConditionKind::kOtherCluster,
                  absl::StrCat(other->name, " is of cluster ", base::LogId(other->cluster_id))});
}

void LeftoverWatch::WatchOtherData() {
  if (server_->stopped() || directory_.other_data.empty()) return;
  base::Offload(
      parts_.server.background,
      [this, state = directory_] {
        return FindOtherData(parts_.host->fs(), DataDir(config_.data_dir), state);
      },
      parts_.server.strand,
      [this](std::string path) {
        directory_.other_data = std::move(path);
        parts_.server.strand->PostAfter(kLeftoverInterval, [this] { WatchOtherData(); });
      });
}

void LeftoverWatch::WatchPeers() {
  if (server_->stopped()) return;
  if (!IsOnlyVoter(server_->cluster())) return OnSurvey({});
  SurveyPeers(*parts_.host->peer_client(), PeersToSurvey(config_, {}), config_.timeouts(),
              /*asks_for_quorum=*/false,
              lifetime_.Guard([this](Survey peers) { OnSurvey(std::move(peers)); }));
}

void LeftoverWatch::OnSurvey(Survey peers) {
  if (server_->stopped()) return;
  parts_.server.strand->PostAfter(kLeftoverInterval, [this] { WatchPeers(); });
  const membership::Cluster& cluster = server_->cluster();
  watched_peers_ = IsOnlyVoter(cluster) ? std::move(peers) : Survey();
  if (!config_.IsAuto() || watched_peers_.empty()) return;
  LogFacts alone;
  alone.voters = {cluster.local_member_id()};
  alone.own_urls = cluster.member(cluster.local_member_id())->peer_urls;
  for (const uint64_t id : cluster.Learners())
    alone.others.push_back(cluster.member(id)->peer_urls);
  for (const uint64_t id : cluster.removed_ids()) alone.removed_ids.insert(id);
  alone.has_writes =
      parts_.host->peer_client()->IdentityFor(0).data != membership::DataStatus::kUnused;
  const absl::Status leftover =
      CheckNotLeftOver(config_, alone, watched_peers_, directory_.failover.has_value());
  if (leftover.ok()) return;
  parts_.history->leftover = watched_peers_;
  server_->Fail(RestartError(leftover.message()));
}

void LeftoverWatch::DialFormerVoters() {
  if (server_->stopped()) return;
  const std::vector<membership::Member> members = server_->cluster().members();
  for (const membership::Member& listed : OtherMembers(config_)) {
    const auto is_it = [&](const membership::Member& one) {
      return one.HasAnyOf(listed.peer_urls);
    };
    if (std::ranges::any_of(members, is_it)) continue;
    PeerRequest question{"GET", kIdentityPath, {}, {}, {}};
    question.headers = {
        {membership::kClusterIdHeader, base::LogId(server_->identity().cluster_id)}};
    parts_.host->peer_client()->Ask(listed.peer_urls, std::move(question),
                                    config_.timeouts().QuestionAtStart(), [](const auto&) {});
  }
  parts_.server.strand->PostAfter(joining::kRetryInterval / 2, [this] { DialFormerVoters(); });
}

}  // namespace etcdd::server
