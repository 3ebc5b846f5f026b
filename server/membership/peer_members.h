#pragma once

// The questions for a peer's member list and for its downgrade (peer-protocol.md).
// server/start/peer_survey.h asks them.
//
// Values and pure functions.

#include <cstdint>
#include <optional>

#include "absl/status/statusor.h"
#include "server/membership/peer_client.h"

namespace etcdd::membership {

// With `cluster_id` 0, a member of any cluster may answer.
server::PeerRequest MembersQuestion(uint64_t cluster_id = 0);

// A peer answers this only after a linearizable read. So one that answers has a quorum.
server::PeerRequest DowngradeQuestion(uint64_t cluster_id, uint64_t member_id = 0);
// Whether a downgrade is under way. nullopt: the peer has not told.
std::optional<bool> ParseDowngrade(const absl::StatusOr<server::PeerReply>& reply);

}  // namespace etcdd::membership
