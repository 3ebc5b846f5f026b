#pragma once

// Asks a member's peers which cluster they belong to and what they are doing. Starts, failovers and
// health checks use this to detect a second cluster or a running quorum. Members of other clusters
// answer too.
//
// Confined to the loop.

#include <cstdint>
#include <functional>
#include <set>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "server/config/config.h"
#include "server/membership/data_order.h"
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
  uint64_t raft_term = 0;
  int64_t revision = 0;
  membership::DataStatus data = membership::DataStatus::kUntold;
  // Kind::kSilent, but a process is there that may serve another cluster: it starts, or is paused.
  bool is_undecided = false;

  // For people: its name, or else a URL.
  const std::string& Label() const { return name.empty() ? urls.front() : name; }
};
using Survey = std::vector<SurveyedPeer>;

// The side of the member that asks.
struct OwnData {
  membership::DataCopy copy;  // its history is the bootstrap id; 0: not known
  uint64_t member_id = 0;
  std::set<uint64_t> removed_ids;
};

// Whether the two have parts of one raft log, as far as they know.
bool HasSameHistory(const OwnData& own, const SurveyedPeer& peer);
// Whether the peer shows a cluster with the same past that can serve and has removed this member.
bool GoesOnWithout(const OwnData& own, const SurveyedPeer& peer);
// What the peer's data is, compared with the member's own.
membership::DataOrder CompareWithOwn(const SurveyedPeer& peer, const OwnData& own);

// Returns the peers to ask: the other members of --initial-cluster, and those at `more_urls`. Each
// begins as Kind::kSilent.
Survey PeersToSurvey(const Config& config, const std::vector<std::vector<std::string>>& more_urls);

// Asks all `peers` in parallel, and calls `done` with their answers, possibly before it returns.
// Requires: `client` has this member's identity.
void SurveyPeers(PeerClient& client, Survey peers, Timeouts timeouts, bool asks_for_quorum,
                 std::function<void(Survey)> done);
// A blocking SurveyPeers, for use while no server runs. Returns Cancelled if the process is asked
// to stop.
absl::StatusOr<Survey> AwaitSurvey(Host& host, Survey peers, Timeouts timeouts,
                                   bool asks_for_quorum);

}  // namespace etcdd::server
