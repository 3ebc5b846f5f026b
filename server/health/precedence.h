#pragma once

// Keeps the remedies of one report from contradicting each other. Each remedy is written for its
// condition alone, and may be wrong beside another one: a member of the wrong cluster must not be
// started. One table says which condition takes precedence, and the other then only refers to it.
//
// Pure functions.

#include <cstdint>

#include "proto/overview.pb.h"

namespace etcdd::server {

// Only `etcddutl doctor` can know that enough voters run although they have no quorum.
enum class Voters : uint8_t { kUnknown, kEnoughRun };

// Replaces each remedy over which another condition takes precedence. Call it again after adding a
// condition or changing a remedy.
void DeferRemedies(v1::OverviewResponse* overview, Voters voters = Voters::kUnknown);

}  // namespace etcdd::server
