#pragma once

// Answers the three questions that `etcddutl doctor` and the console show. How many members may
// fail? Would a member that loses its disk come back? If all disks are lost, which period can be
// restored from the backup?
//
// Pure functions.

#include <cstdint>
#include <string>

#include "proto/overview.pb.h"

namespace etcdd::server {

// Returns each answer with its evidence. An answer is yes only if a member has checked it; the
// absence of a condition is not enough. The evidence is shown to every user, so it never quotes a
// condition's detail, which only root may see.
v1::Answers AnswersOf(const v1::OverviewResponse& overview);

// Whether `member` has a backup configured, but has passed no dry run of a restore on the timeline
// that the restore answer describes. Each member is restored with its own URL and key file, so the
// dry runs of other members prove nothing for it.
bool LacksDryRun(const v1::OverviewResponse& overview, const v1::MemberOverview& member);

// RFC 3339; empty for 0.
std::string UtcText(int64_t unix_seconds);

}  // namespace etcdd::server
