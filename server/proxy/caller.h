#pragma once

// The gRPC metadata of a client that the proxy forwards to the members.
//
// Confined to the loop.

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

inline bool IsOfGoClient(const rpc::CallContext& context) {
  return context.metadata(base::kClientVersionKey).has_value();
}

inline bool HasToken(const Metadata& metadata) {
  for (const auto& [name, value] : metadata) {
    if (name != "hasleader") return true;
  }
  return false;
}

}  // namespace etcdd::proxy
