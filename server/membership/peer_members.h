#pragma once

// The question for a peer's member list, and the reading of its answer (peer-protocol.md).
//
// Values and pure functions.

#include <cstdint>
#include <vector>

#include "absl/status/statusor.h"
#include "server/membership/member.h"
#include "server/membership/peer_client.h"

namespace etcdd::membership {

struct PeerMembers {
  uint64_t cluster_id = 0;      // 0: no running member has answered
  std::vector<Member> members;  // also empty if it has joined and received nothing yet
  BootstrapId bootstrap_id;

  const Member* Find(uint64_t id) const;  // may be null
};

// With `cluster_id` 0, a member of any cluster may answer.
server::PeerRequest MembersQuestion(uint64_t cluster_id = 0);
PeerMembers ParsePeerMembers(const absl::StatusOr<server::PeerReply>& reply);

}  // namespace etcdd::membership
