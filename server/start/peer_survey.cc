#include "server/start/peer_survey.h"

#include <algorithm>
#include <memory>
#include <optional>
#include <utility>

#include "server/base/log.h"
#include "server/membership/peer_members.h"

namespace etcdd::server {

using membership::Member;

std::vector<Member> OtherMembers(const Config& config) {
  std::vector<Member> others;
  for (const InitialMember& listed : config.initial_cluster) {
    if (listed.name == config.name) continue;
    Member member;
    member.name = listed.name;
    member.peer_urls = UrlTexts(listed.peer_urls);
    others.push_back(std::move(member));
  }
  return others;
}

Survey PeersToSurvey(const Config& config, const std::vector<std::vector<std::string>>& more_urls) {
  Survey peers;
  for (const Member& one : OtherMembers(config)) {
    peers.push_back({one.name, one.peer_urls});
  }
  for (const std::vector<std::string>& urls : more_urls) {
    if (std::ranges::count(peers, urls, &SurveyedPeer::urls) == 0) peers.push_back({"", urls});
  }
  return peers;
}

Surveyor::Surveyor(PeerQuestions* questions, absl::Duration timeout)
    : send_([=](const SurveyedPeer& peer, PeerRequest question, PeerQuestions::Take take) {
        questions->Ask(peer.urls, std::move(question), timeout, std::move(take));
      }) {}

Surveyor::Surveyor(PeerClient* client, absl::Duration timeout) : own_(client->IdentityFor(0)) {
  // During a failover the questions count as dials, so that empty members which do not list this
  // one found no cluster meanwhile.
  std::vector<std::pair<std::string, std::string>> headers;
  if (own_.activity != membership::Activity::kUntold) {
    headers.emplace_back(membership::kClusterIdHeader, base::LogId(own_.cluster_id));
  }
  send_ = [=](const SurveyedPeer& peer, PeerRequest question, PeerQuestions::Take take) {
    question.headers = headers;
    client->Ask(peer.urls, std::move(question), timeout, std::move(take));
  };
}

void Surveyor::AskMembers(SurveyedPeer* peer, Then then) const {
  send_(*peer, membership::MembersQuestion(peer->cluster_id),
        [own = own_, peer, follows_read = peer->has_quorum,
         then = std::move(then)](const PeerAnswer& answer) {
          ReadMembersAnswer(own, answer, peer);
          peer->is_current = follows_read && peer->cluster_id != 0;
          if (then) then();
        });
}

void Surveyor::AskQuorum(SurveyedPeer* peer, Then then) const {
  send_(*peer, membership::DowngradeQuestion(peer->cluster_id),
        [peer, then = std::move(then)](const PeerAnswer& answer) {
          ReadQuorumAnswer(answer, peer);
          if (then) then();
        });
}

Survey AwaitMembers(PeerScope scope, Survey peers, absl::Duration timeout) {
  PeerQuestions questions(scope);
  const Surveyor surveyor(&questions, timeout);
  for (SurveyedPeer& peer : peers) surveyor.AskMembers(&peer, nullptr);
  questions.WaitForAll();
  return peers;
}

void SurveyPeers(PeerClient& client, Survey peers, Timeouts timeouts, bool asks_for_quorum,
                 std::function<void(Survey)> done) {
  if (peers.empty()) return done({});
  struct Round {
    size_t unanswered = 0;
    Survey peers;
    std::function<void(Survey)> done;
  };
  const size_t questions = peers.size() * (asks_for_quorum ? 2 : 1);
  const auto round = std::make_shared<Round>(Round{questions, std::move(peers), std::move(done)});
  const auto count = [round] {
    if (--round->unanswered == 0) round->done(std::move(round->peers));
  };
  const Surveyor surveyor(&client, timeouts.QuestionAtStart());
  for (SurveyedPeer& peer : round->peers) {
    peer = {peer.name, peer.urls};
    surveyor.AskMembers(&peer, count);
    if (asks_for_quorum) surveyor.AskQuorum(&peer, count);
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
