#pragma once

// What etcdd adds to the JSON of GET /members/hashkv among peers (BOOT-063).

namespace etcdd::membership {

// An asker sets this key in its request if it knows standbys. A standby answers only such a
// request, and sets the key in its answer.
inline constexpr char kHashStandbyKey[] = "etcdd-standby";

}  // namespace etcdd::membership
