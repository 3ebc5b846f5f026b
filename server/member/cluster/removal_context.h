#pragma once

// What etcdd adds to the raft entry that removes a member.

namespace etcdd::server {

// That of an operator's removal under `auto`. Older releases do not read it either.
inline constexpr char kRemovalKeepsOut[] = R"({"etcddKeepOut":true})";

}  // namespace etcdd::server
