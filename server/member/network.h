#pragma once

// The way to the other members: raft's messages, and questions besides. A member without others has
// neither.
//
// Confined to the loop.

#include <cstdint>
#include <optional>

#include "absl/time/time.h"
#include "server/consensus/transport.h"
#include "server/membership/peer_client.h"

namespace etcdd::server {

struct Network {
  consensus::Transport* transport = nullptr;
  PeerClient* peers = nullptr;

  // Since when a member has been reachable without a break; nullopt: it is not.
  std::optional<absl::Duration> ActiveSince(uint64_t id) const {
    return transport == nullptr ? std::nullopt : transport->ActiveSince(id);
  }
};

}  // namespace etcdd::server
