#pragma once

// A keepalive stream: one answer per request, in order (LEASE-007).
//
// Clients renew all their leases on one stream, so each keepalive goes to the leader as it arrives.
// That includes those that this member would refuse: it may lag, and the leader authorizes them
// all. If the leader refuses one, this member catches up, and tells the client the reason.
//
// Confined to the loop.

#include <cstdint>
#include <memory>

#include "server/rpc/authorized_stream.h"

namespace etcdd::rpc {

// The memory of one stream's unanswered keepalives. Further ones wait in the AuthorizedStream.
inline constexpr int64_t kKeepAliveStreamBytesMax = 16 << 20;
// The same while all keepalives together take much.
inline constexpr int64_t kKeepAliveStreamBytesMin = 32 << 10;

void ServeKeepAlives(server::Leases* leases, const std::shared_ptr<AuthorizedStream>& stream);

}  // namespace etcdd::rpc
