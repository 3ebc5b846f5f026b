#pragma once

// The three questions of `etcddutl doctor`. How many members may fail? Would a member that loses
// its disk come back? If all are lost, from when to when can we restore?
//
// Pure functions.

#include <cstdint>
#include <string>

#include "proto/overview.pb.h"

namespace etcdd::utl {

// One line for each question.
std::string AnswersAsText(const v1::OverviewResponse& overview);
// Three fields of an object.
std::string AnswersAsJson(const v1::OverviewResponse& overview);

// RFC 3339; empty for 0.
std::string UtcText(int64_t unix_seconds);

}  // namespace etcdd::utl
