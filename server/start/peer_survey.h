#pragma once

// Asks a member's peers which cluster they belong to, whom they list, and whether they have a
// quorum. Starts, joins, repairs, failovers and health checks all ask through Surveyor. Members of
// other clusters answer too.
//
// Confined to the loop, or to the thread that starts the member.

#include <functional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "server/config/config.h"
#include "server/membership/member.h"
#include "server/membership/peer_client.h"
#include "server/start/host.h"
#include "server/start/peer_questions.h"
#include "server/start/surveyed_peer.h"

namespace etcdd::server {

// The members listed besides the local one, as config.initial_cluster has them.
std::vector<membership::Member> OtherMembers(const Config& config);

// Returns the peers to ask: the other members of --initial-cluster, and those at `more_urls`. Each
// begins as Kind::kSilent.
Survey PeersToSurvey(const Config& config, const std::vector<std::vector<std::string>>& more_urls);

// Sends the two questions, and reads each answer into a SurveyedPeer. A peer that has listed its
// members must answer later questions as a member of the same cluster. A question stays open when
// its Surveyor is destroyed.
class Surveyor {
 public:
  // Runs once the answer is read, or has failed to come. It may ask again.
  using Then = std::function<void()>;

  // For code that blocks: answers are read while it waits for `questions`. The member counts as one
  // without a cluster.
  Surveyor(PeerQuestions* questions, absl::Duration timeout);
  // For the loop. Requires: `client` has this member's identity.
  Surveyor(PeerClient* client, absl::Duration timeout);

  // `peer` must stay in place until `then` runs. `then` may be null.
  void AskMembers(SurveyedPeer* peer, Then then) const;
  // A peer without a quorum takes the whole timeout.
  void AskQuorum(SurveyedPeer* peer, Then then) const;

 private:
  membership::PeerIdentity own_;
  std::function<void(const SurveyedPeer&, PeerRequest, PeerQuestions::Take)> send_;
};

// Asks all `peers` in parallel for their members, and blocks until each has answered or timed out.
Survey AwaitMembers(PeerScope scope, Survey peers, absl::Duration timeout);

// Asks all `peers` in parallel, and calls `done` with their answers, possibly before it returns.
// Requires: `client` has this member's identity.
void SurveyPeers(PeerClient& client, Survey peers, Timeouts timeouts, bool asks_for_quorum,
                 std::function<void(Survey)> done);
// A blocking SurveyPeers, for use while no server runs. Returns Cancelled if the process is asked
// to stop.
absl::StatusOr<Survey> AwaitSurvey(Host& host, Survey peers, Timeouts timeouts,
                                   bool asks_for_quorum);

}  // namespace etcdd::server
