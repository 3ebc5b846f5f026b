#include "server/lifecycle/peer_survey.h"

#include <algorithm>
#include <memory>
#include <optional>
#include <utility>

#include "server/base/log.h"
#include "server/start/join.h"

namespace etcdd::server {
namespace {

void ReadMembersReply(const membership::PeerIdentity& own, const PeerReply& reply,
                      SurveyedPeer* peer) {
  using enum SurveyedPeer::Kind;
  if (reply.sender.activity == membership::Activity::kSeeksCluster) {
    peer->kind = kWithoutLog;
    return;
  }
  if (reply.sender.cluster_id == 0) return;
  const bool is_own = membership::SharesRemovals(own, reply.sender);
  auto members =
      membership::MembersFromJson(reply.body).value_or(std::vector<membership::Member>());
  peer->cluster_id = reply.sender.cluster_id;
  peer->member_id = reply.sender.member_id;
  peer->bootstrap_id = reply.sender.bootstrap.known() ? reply.sender.bootstrap.value : 0;
  peer->activity = reply.sender.activity;
  peer->log_term = reply.sender.log_term;
  peer->log_index = reply.sender.log_index;
  const bool is_starting =
      members.empty() && peer->activity != membership::Activity::kWaitsWithData;
  if (!is_own && is_starting) return;
  peer->kind = is_own ? kOwnCluster : kOtherCluster;
  peer->members = std::move(members);
}

}  // namespace

Survey PeersToSurvey(const Config& config, const std::vector<std::vector<std::string>>& more_urls) {
  Survey peers;
  for (const membership::Member& one : OtherMembers(config)) {
    peers.push_back({one.name, one.peer_urls});
  }
  for (const std::vector<std::string>& urls : more_urls) {
    if (std::ranges::count(peers, urls, &SurveyedPeer::urls) == 0) peers.push_back({"", urls});
  }
  return peers;
}

void SurveyPeers(PeerClient& client, Survey earlier, Timeouts timeouts, bool asks_for_quorum,
                 std::function<void(Survey)> done) {
  if (earlier.empty()) return done({});
  struct Round {
    Survey peers;
    std::function<void(Survey)> done;
    size_t unanswered = 0;
  };
  const auto round = std::make_shared<Round>(Round{std::move(earlier), std::move(done)});
  const membership::PeerIdentity own = client.IdentityFor(0);
  // During a failover the questions count as dials, so that empty members which do not list this
  // one found no cluster meanwhile.
  std::vector<std::pair<std::string, std::string>> headers;
  if (own.log_index != 0) {
    headers.emplace_back(membership::kClusterIdHeader, base::LogId(own.cluster_id));
  }
  for (SurveyedPeer& peer : round->peers) {
    if (peer.kind != SurveyedPeer::Kind::kOtherCluster) peer = {peer.name, peer.urls};
    const auto ask = [&](const char* path, std::function<void(const PeerReply&)> take) {
      ++round->unanswered;
      client.Ask(peer.urls, {"GET", path, {}, {}, headers}, timeouts.QuestionAtStart(),
                 [round, &peer, take = std::move(take)](const absl::StatusOr<PeerReply>& reply) {
                   if (reply.ok()) take(*reply);
                   if (!reply.ok()) peer.error = std::string(reply.status().message());
                   if (--round->unanswered == 0) round->done(std::move(round->peers));
                 });
    };
    ask("/members", [own, &peer](const PeerReply& reply) { ReadMembersReply(own, reply, &peer); });
    if (!asks_for_quorum) continue;
    ask("/downgrade/enabled",
        [&peer](const PeerReply& reply) { peer.has_quorum = reply.status == 200; });
  }
}

absl::StatusOr<Survey> AwaitSurvey(Host& host, Survey earlier, Timeouts timeouts,
                                   bool asks_for_quorum) {
  constexpr absl::Duration kPollInterval = absl::Milliseconds(5);
  // Timeouts count from the loop's last iteration.
  bool goes_on = host.Wait(kPollInterval);
  // The answers may come after a stop.
  const auto answers = std::make_shared<std::optional<Survey>>();
  if (goes_on) {
    SurveyPeers(*host.peer_client(), std::move(earlier), timeouts, asks_for_quorum,
                [answers](Survey peers) { *answers = std::move(peers); });
  }
  while (goes_on && !answers->has_value()) goes_on = host.Wait(kPollInterval);
  if (!goes_on) return absl::CancelledError("asked to stop");
  return **answers;
}

}  // namespace etcdd::server
