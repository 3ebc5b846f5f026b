#pragma once

// Determines the current members of a cluster of etcd 3.5 or older, whose database may have stale
// member records. Older 3.5 releases never update a record after the member has joined. Its current
// name, URLs and learner status are then only in the raft snapshot and the WAL after it.
//
// Free functions; thread-safe. They block.

#include <cstdint>
#include <memory>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "mvcc/backend/view.h"
#include "server/base/file_system.h"
#include "server/config/data_dir.h"
#include "server/membership/member.h"

namespace etcdd::backup {

// Whether the member records may be stale: the cluster version is unknown or below 3.6.
absl::StatusOr<bool> MayHaveOldMembers(const mvcc::View& database);

// Parses the members from the data of a raft snapshot (snap/membership_json.h).
absl::StatusOr<std::vector<membership::Member>> MembersOfSnapshot(std::string_view document);

// Returns the members as of index `applied`, from the snapshot and WAL in etcd's data directory.
absl::StatusOr<std::vector<membership::Member>> MembersAt(base::FileSystem& fs,
                                                          const server::DataDir& dir,
                                                          uint64_t applied);

// Wraps `view`, and replaces its member records with `members`.
std::unique_ptr<const mvcc::View> WithMembers(std::unique_ptr<const mvcc::View> view,
                                              const std::vector<membership::Member>& members);

}  // namespace etcdd::backup
