#pragma once

// The context field that etcdd sets in the raft entry that removes a member.

namespace etcdd::server {

// Marks an operator's removal under `auto`: the member may not rejoin. Older releases ignore it.
inline constexpr char kRemovalKeepsOut[] = R"({"etcddKeepOut":true})";

}  // namespace etcdd::server
