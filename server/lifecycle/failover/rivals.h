#pragma once

// Decides from the peers' answers whether a member may become a cluster of its own (README.md).
//
// Pure functions.

#include <cstdint>
#include <set>

#include "absl/status/status.h"
#include "server/datadir/failover_record.h"
#include "server/lifecycle/peer_survey.h"

namespace etcdd::server {

// Before anything is written. `voters` are those of the member's cluster. FailedPrecondition: a
// quorum runs, a newer cluster exists, or another member fails over and comes first.
absl::Status CheckMayFailOver(const FailoverRecord& own, const std::set<uint64_t>& voters,
                              const Survey& peers);

// Before the first election. FailedPrecondition: this member must not serve. Unavailable: a rival
// has yet to give up, so ask again.
absl::Status CheckMayServe(const FailoverRecord& own, const Survey& peers);

}  // namespace etcdd::server
