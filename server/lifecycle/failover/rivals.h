#pragma once

// Decides from the peers' answers whether a member may fail over, so that members which reach each
// other do not form two clusters (README.md). A rival is another member that fails over too.
//
// Pure functions.

#include <cstdint>
#include <set>

#include "absl/status/status.h"
#include "server/datadir/failover_record.h"
#include "server/start/peer_survey.h"

namespace etcdd::server {

// The check before a failover changes any file. `voters` are those of the member's cluster. Returns
// FailedPrecondition if a quorum runs, a newer cluster exists, or a rival has precedence.
absl::Status CheckMayFailOver(const FailoverRecord& own, const std::set<uint64_t>& voters,
                              const Survey& peers);

// The check after the files are written, and before the first election. Returns FailedPrecondition
// if this member must not serve. Returns Unavailable while a rival has yet to give up; ask the
// peers again then.
absl::Status CheckMayServe(const FailoverRecord& own, const Survey& peers);

}  // namespace etcdd::server
