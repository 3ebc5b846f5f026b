#pragma once

// Completes one member's report with the reports of members that it does not reach, but that answer
// `etcddutl doctor`.
//
// Pure functions.

#include <cstdint>
#include <map>

#include "proto/overview.pb.h"

namespace etcdd::server {

// `others` has the reports of other members of the same cluster, by the ID of each one's author.
// Call AddSteps and Summarize afterwards.
void MergeCutOffMembers(const std::map<uint64_t, v1::OverviewResponse>& others,
                        v1::OverviewResponse* report);

}  // namespace etcdd::server
