#pragma once

// The id that a repair gives a member which has lost its WAL. Every member derives the same, so a
// former id has one successor at most.
//
// A pure function.

#include <cstdint>

#include "absl/strings/str_cat.h"
#include "server/membership/member.h"

namespace etcdd::membership {

inline uint64_t SuccessorId(uint64_t cluster_id, uint64_t former_id, bool was_learner) {
  return MakeMemberId(
      {}, absl::StrCat(was_learner ? "learner " : "voter ", former_id, " of ", cluster_id));
}

}  // namespace etcdd::membership
