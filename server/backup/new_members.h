#pragma once

// Replaces the membership in a database, when a restore or an import makes a new cluster from it.

#include <vector>

#include "absl/status/status.h"
#include "mvcc/backend/view.h"
#include "raft/types.h"
#include "server/membership/member.h"

namespace etcdd::backup {

raft::ConfState ConfStateOf(const std::vector<membership::Member>& members);

// Adds writes to `batch` that replace the members of `view` with `members`, and clear the list of
// removed members. They also cancel a downgrade, which would keep new members from joining.
absl::Status ReplaceMembers(const mvcc::View& view, const std::vector<membership::Member>& members,
                            mvcc::Batch& batch);

}  // namespace etcdd::backup
