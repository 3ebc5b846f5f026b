#pragma once

// What a member without a WAL asks the others before it starts: whether it was here before, and,
// when it joins, who they are and whether it can live with them (BOOT-003, BOOT-004, CLUS-013,
// CLUS-043; peer-protocol.md section 7). Each function asks all its peers at the same time.
//
// Blocks; runs before the loop does.

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "server/config/timeouts.h"
#include "server/membership/peer_client.h"
#include "server/start/bootstrap.h"
#include "server/start/peer_questions.h"
#include "server/start/peer_survey.h"

namespace etcdd::server {

struct Config;

// Whether two lists of URLs lead to the same places, once their names are resolved. In any order.
using SameUrls =
    absl::FunctionRef<bool(const std::vector<std::string>& a, const std::vector<std::string>& b)>;

// FailedPrecondition: a peer that has listed its members runs an etcdd that is too old. Asks only
// those whose answers leave that open.
absl::Status CheckPeersAreNotTooOld(const Survey& listing, Timeouts timeouts, PeerScope peers);

// State `new`: an error when one of the others knows this member, with client URLs, already, or
// knows it and is too old. Others that do not answer know nothing.
absl::Status CheckNotBootstrapped(const Config& config, PeerScope peers);

// The first start on restored data: an error while the cluster in which this member has served
// still has a quorum. Without one the restored members may go on, and refuse the others.
absl::Status CheckFormerClusterStopped(const Config& config, uint64_t member_id, PeerScope peers);

// State `existing`. The errors are etcd's. So is the one of CheckNotBootstrapped, which etcd does
// not look for here. Unlike etcd it does not trust the first peer: that one may lag, be cut off,
// or belong to another cluster.
absl::StatusOr<JoinedCluster> JoinCluster(const Config& config, PeerScope peers, SameUrls same);

// A restart on what may be etcd's data: the etcd release that `others` follow. An error when one of
// them runs an etcd with which etcdd cannot be: what this member says in their log would end them
// for good. Others that do not answer count as stopped; nullopt: none answers. `waiting` gets the
// peer URLs of those that wait to learn the release themselves.
absl::StatusOr<std::optional<membership::Release>> FindRunningRelease(
    const std::vector<membership::Member>& others, Timeouts timeouts, PeerScope peers,
    std::set<std::vector<std::string>>* waiting = nullptr);

// Whether a downgrade is under way, by the first member that tells. nullopt: none does.
std::optional<bool> AskDowngrade(const std::vector<membership::Member>& members, Timeouts timeouts,
                                 PeerScope peers);

}  // namespace etcdd::server
