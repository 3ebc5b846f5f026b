#pragma once

// The gRPC metadata of a client that the proxy forwards to the members.
//
// Confined to the loop.

#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "server/base/retry_elsewhere.h"
#include "server/rpc/call.h"

namespace etcdd::proxy {

using rpc::MalformedRequest;
using Metadata = std::vector<std::pair<std::string, std::string>>;

// Returns the fields that a member reads: the auth token, under either of its names, and
// "hasleader", which asks for an error when the member has no leader.
inline Metadata MetadataOf(const rpc::CallContext& context) {
  Metadata metadata;
  for (const std::string_view name : {"authorization", "hasleader", "token"}) {
    const auto value = context.metadata(name);
    if (value.has_value()) metadata.emplace_back(name, *value);
  }
  return metadata;
}

// What a member's metrics show for a client that is not etcd's Go client.
inline constexpr std::string_view kUnknownClientVersion = "unknown";

// A member that is cut off or stalled holds a request for seconds, and then fails it. With this
// field, it refuses the request at once, as it does for etcd's Go client (ADR 0038). The proxy can
// then take another member.
inline void AskForEarlyRefusal(std::optional<std::string_view> client_version, Metadata* metadata) {
  metadata->emplace_back(base::kClientVersionKey, client_version.value_or(kUnknownClientVersion));
}

inline bool HasToken(const Metadata& metadata) {
  for (const auto& [name, value] : metadata) {
    if (name != "hasleader") return true;
  }
  return false;
}

}  // namespace etcdd::proxy
