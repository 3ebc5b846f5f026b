#pragma once

// --force-new-cluster-bump-amount: raises the revision of a forced member, and marks it compacted.
//
// The bump is no entry of the raft log. So the log is first cut at a snapshot: later members get
// the database, and no repair rebuilds it from the log. A crash in between leaves a forced member
// without the bump.
//
// Blocks; no server runs on the directory.

#include <cstdint>

#include "absl/status/status.h"
#include "mvcc/backend/backend.h"
#include "server/config/config.h"
#include "server/start/host.h"

namespace etcdd::server {

// An entry that the forced member has applied as its cluster's leader.
struct ForcedEntry {
  uint64_t index = 0;
  uint64_t term = 0;
};

// Requires: the member has not run in a later term than that of `applied`.
absl::Status BumpForcedRevision(Host& host, const Config& config, ForcedEntry applied,
                                mvcc::Backend& backend);

}  // namespace etcdd::server
