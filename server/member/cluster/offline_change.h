#pragma once

// Applies a change of members to a database on which no member runs.
//
// Thread-safe: no state.

#include <cstdint>
#include <optional>

#include "mvcc/backend/backend.h"
#include "raft/conf_change.h"
#include "server/membership/cluster.h"

namespace etcdd::server {

// Ignores a change that is malformed, or that the cluster has refused. `learners_max` counts for
// an entry that names no limit; with nullopt, no limit counts at all.
void ApplyChangeOffline(const raft::ConfChange& change, std::optional<uint64_t> learners_max,
                        membership::Cluster& cluster, mvcc::Batch& batch);

}  // namespace etcdd::server
