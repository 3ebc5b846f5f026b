#pragma once

// A new cluster takes the place of the one that a database knows. It has other members, and it is
// not being downgraded: no member could join it.

#include <vector>

#include "absl/status/status.h"
#include "mvcc/backend/backend.h"
#include "raft/types.h"
#include "server/membership/member.h"

namespace etcdd::backup {

raft::ConfState ConfStateOf(const std::vector<membership::Member>& members);

// Into `batch`, what `view` has of others is removed, and a downgrade is cancelled.
absl::Status ReplaceMembers(const mvcc::View& view, const std::vector<membership::Member>& members,
                            mvcc::Batch& batch);

}  // namespace etcdd::backup
