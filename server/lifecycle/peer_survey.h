#pragma once

// Asks a member's peers which cluster they belong to and what they are doing. Starts, failovers and
// health checks use this to detect a second cluster or a running quorum. Members of other clusters
// answer too.
//
// Confined to the loop.

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "server/config/config.h"
#include "server/membership/member.h"
#include "server/membership/peer_client.h"
#include "server/start/host.h"

namespace etcdd::server {

struct SurveyedPeer {
  enum class Kind : uint8_t { kSilent, kWithoutLog, kOwnCluster, kOtherCluster };

  std::string name;  // in --initial-cluster; empty: only the WAL knows these URLs
  std::vector<std::string> urls;
  Kind kind = Kind::kSilent;
  std::string error = {};  // of a question that got no answer
  uint64_t cluster_id = 0;
  uint64_t member_id = 0;  // 0: it does not say
  std::vector<membership::Member> members = {};
  bool has_quorum = false;    // it has made a linearizable read; only with `asks_for_quorum`
  uint64_t bootstrap_id = 0;  // 0: it does not say
  membership::Activity activity = membership::Activity::kUntold;
  // As in membership::PeerIdentity.
  uint64_t log_term = 0;
  uint64_t log_index = 0;

  // For people: its name, or else a URL.
  const std::string& Label() const { return name.empty() ? urls.front() : name; }
};
using Survey = std::vector<SurveyedPeer>;

// Returns the peers to ask: the other members of --initial-cluster, and those at `more_urls`. Each
// begins as Kind::kSilent.
Survey PeersToSurvey(const Config& config, const std::vector<std::vector<std::string>>& more_urls);

// Asks all peers of `earlier` in parallel, and calls `done` with the updated survey, possibly
// before it returns. A peer that was Kind::kOtherCluster keeps its earlier answer if it gives none
// this time. Requires: `client` has this member's identity.
void SurveyPeers(PeerClient& client, Survey earlier, Timeouts timeouts, bool asks_for_quorum,
                 std::function<void(Survey)> done);
// A blocking SurveyPeers, for use while no server runs. Returns Cancelled if the process is asked
// to stop.
absl::StatusOr<Survey> AwaitSurvey(Host& host, Survey earlier, Timeouts timeouts,
                                   bool asks_for_quorum);

}  // namespace etcdd::server
