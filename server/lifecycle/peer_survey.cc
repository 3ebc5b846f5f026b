#include "server/lifecycle/peer_survey.h"

#include <algorithm>
#include <memory>
#include <optional>
#include <utility>

#include "server/base/log.h"
#include "server/membership/peer_members.h"
#include "server/start/join.h"

namespace etcdd::server {
namespace {

void ReadMembersReply(const membership::PeerIdentity& own, const PeerReply& reply,
                      SurveyedPeer* peer) {
  using enum SurveyedPeer::Kind;
  const bool is_own = membership::SharesRemovals(own, reply.sender);
  // A member that was removed still has its data, and tells of it.
  if (reply.sender.activity == membership::Activity::kSeeksCluster &&
      (!is_own || reply.sender.raft_term == 0)) {
    peer->kind = kWithoutLog;
    return;
  }
  if (reply.sender.cluster_id == 0) return;
  std::vector<membership::Member> members = membership::ParsePeerMembers(reply).members;
  peer->cluster_id = reply.sender.cluster_id;
  peer->member_id = reply.sender.member_id;
  peer->bootstrap_id = reply.sender.bootstrap.known() ? reply.sender.bootstrap.value : 0;
  peer->activity = reply.sender.activity;
  peer->log_term = reply.sender.log_term;
  peer->log_index = reply.sender.log_index;
  peer->raft_term = reply.sender.raft_term;
  peer->revision = reply.sender.revision;
  peer->data = reply.sender.data;
  const bool is_starting =
      members.empty() && peer->activity != membership::Activity::kWaitsWithData;
  if (!is_own && is_starting) {
    peer->is_undecided = reply.status == 503 && peer->activity == membership::Activity::kUntold;
    return;
  }
  peer->kind = is_own ? kOwnCluster : kOtherCluster;
  peer->members = std::move(members);
}

bool ListsMember(const SurveyedPeer& peer, uint64_t id) {
  return std::ranges::count(peer.members, id, &membership::Member::id) > 0;
}

}  // namespace

bool HasSameHistory(const OwnData& own, const SurveyedPeer& peer) {
  return peer.kind == SurveyedPeer::Kind::kOwnCluster &&
         (own.copy.history == 0 || peer.bootstrap_id == 0 || peer.bootstrap_id == own.copy.history);
}

bool GoesOnWithout(const OwnData& own, const SurveyedPeer& peer) {
  if (peer.kind != SurveyedPeer::Kind::kOwnCluster || HasSameHistory(own, peer)) return false;
  // So says only the single member of a cluster, at its start.
  if (peer.activity == membership::Activity::kWaitsWithData) {
    return peer.raft_term != 0 && peer.data != membership::DataStatus::kYields;
  }
  // Without a quorum, its list may be from before this member was added.
  return peer.has_quorum && !peer.members.empty() && !ListsMember(peer, own.member_id);
}

membership::DataOrder CompareWithOwn(const SurveyedPeer& peer, const OwnData& own) {
  membership::DataCopy ours = own.copy;
  membership::DataCopy theirs{.history = HasSameHistory(own, peer) ? ours.history : ~ours.history,
                              .term = peer.log_term,
                              .index = peer.log_index,
                              .has_writes = peer.data != membership::DataStatus::kUnused};
  if (peer.kind == SurveyedPeer::Kind::kOwnCluster) {
    // A failover removes all other members, so a log names those of each history before its own.
    const bool is_replaced = std::ranges::any_of(own.removed_ids, [&peer](uint64_t id) {
      return id == peer.member_id || ListsMember(peer, id);
    });
    if (is_replaced) ours.replaced = {theirs.history};
    if (!is_replaced || GoesOnWithout(own, peer)) theirs.replaced = {ours.history};
  }
  return CompareData(theirs, ours);
}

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

void SurveyPeers(PeerClient& client, Survey peers, Timeouts timeouts, bool asks_for_quorum,
                 std::function<void(Survey)> done) {
  if (peers.empty()) return done({});
  struct Round {
    Survey peers;
    std::function<void(Survey)> done;
    size_t unanswered = 0;
  };
  const auto round = std::make_shared<Round>(Round{std::move(peers), std::move(done)});
  const membership::PeerIdentity own = client.IdentityFor(0);
  // During a failover the questions count as dials, so that empty members which do not list this
  // one found no cluster meanwhile.
  std::vector<std::pair<std::string, std::string>> headers;
  if (own.activity != membership::Activity::kUntold) {
    headers.emplace_back(membership::kClusterIdHeader, base::LogId(own.cluster_id));
  }
  for (SurveyedPeer& peer : round->peers) {
    peer = {peer.name, peer.urls};
    const auto ask = [&](PeerRequest question, std::function<void(const PeerReply&)> take) {
      ++round->unanswered;
      question.headers = headers;
      client.Ask(peer.urls, std::move(question), timeouts.QuestionAtStart(),
                 [round, &peer, take = std::move(take)](const absl::StatusOr<PeerReply>& reply) {
                   if (reply.ok()) take(*reply);
                   if (!reply.ok()) peer.error = std::string(reply.status().message());
                   if (--round->unanswered == 0) round->done(std::move(round->peers));
                 });
    };
    ask(membership::MembersQuestion(),
        [own, &peer](const PeerReply& reply) { ReadMembersReply(own, reply, &peer); });
    if (!asks_for_quorum) continue;
    ask({"GET", "/downgrade/enabled", {}, {}, {}},
        [&peer](const PeerReply& reply) { peer.has_quorum = reply.status == 200; });
  }
}

absl::StatusOr<Survey> AwaitSurvey(Host& host, Survey peers, Timeouts timeouts,
                                   bool asks_for_quorum) {
  constexpr absl::Duration kPollInterval = absl::Milliseconds(5);
  // Timeouts count from the loop's last iteration.
  bool goes_on = host.Wait(kPollInterval);
  // The answers may come after a stop.
  const auto answers = std::make_shared<std::optional<Survey>>();
  if (goes_on) {
    SurveyPeers(*host.peer_client(), std::move(peers), timeouts, asks_for_quorum,
                [answers](Survey result) { *answers = std::move(result); });
  }
  while (goes_on && !answers->has_value()) goes_on = host.Wait(kPollInterval);
  if (!goes_on) return absl::CancelledError("asked to stop");
  return **answers;
}

}  // namespace etcdd::server
