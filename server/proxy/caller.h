#pragma once

// Who sends a request, as the members want to be told.
//
// Confined to the loop.

#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "server/rpc/call.h"

namespace etcdd::proxy {

using rpc::MalformedRequest;
using Metadata = std::vector<std::pair<std::string, std::string>>;

// The fields that mean something to a member: the token, under both its names, and whether the
// caller wants to hear when there is no leader.
inline Metadata MetadataOf(const rpc::CallContext& context) {
  Metadata metadata;
  for (const std::string_view name : {"authorization", "hasleader", "token"}) {
    const auto value = context.metadata(name);
    if (value.has_value()) metadata.emplace_back(name, *value);
  }
  return metadata;
}

inline bool HasToken(const Metadata& metadata) {
  for (const auto& [name, value] : metadata) {
    if (name != "hasleader") return true;
  }
  return false;
}

}  // namespace etcdd::proxy
