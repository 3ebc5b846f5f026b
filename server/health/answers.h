#pragma once

// The three questions of `etcddutl doctor` and the console. How many members may fail? Would a
// member that loses its disk come back? If all are lost, from when to when can we restore?
//
// Pure functions.

#include <cstdint>
#include <string>

#include "proto/overview.pb.h"

namespace etcdd::server {

// A yes needs something that a member has read or tried; the lack of a condition is not enough.
// Every user gets the evidence, so it quotes no detail of a condition.
v1::Answers AnswersOf(const v1::OverviewResponse& overview);

// Whether the member has a backup, and has passed no dry run on the timeline that the answer is
// about. Each member is restored with its own URL and key file, so the others cannot vouch for it.
bool LacksDryRun(const v1::OverviewResponse& overview, const v1::MemberOverview& member);

// RFC 3339; empty for 0.
std::string UtcText(int64_t unix_seconds);

}  // namespace etcdd::server
