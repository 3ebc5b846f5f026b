#pragma once

// Who is in a cluster of etcd up to 3.5. Older patches of 3.5 leave each member in the database as
// it was when it joined. Whether it has a vote by now, and its present URLs and name, are in the
// raft snapshot and in the log behind that.
//
// Free functions; thread-safe. They block.

#include <cstdint>
#include <memory>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "mvcc/backend/backend.h"
#include "server/base/file_system.h"
#include "server/config/data_dir.h"
#include "server/membership/member.h"

namespace etcdd::backup {

// Whether the members in this database may be old. From 3.6 on they are those that count.
absl::StatusOr<bool> MayHaveOldMembers(const mvcc::View& database);

// `document`: what a raft snapshot holds (snap/membership_json.h).
absl::StatusOr<std::vector<membership::Member>> MembersOfSnapshot(std::string_view document);

// Of a data directory of etcd, once its log was applied up to `applied`.
absl::StatusOr<std::vector<membership::Member>> MembersAt(base::FileSystem& fs,
                                                          const server::DataDir& dir,
                                                          uint64_t applied);

// `view` with these members in the place of its own.
std::unique_ptr<const mvcc::View> WithMembers(std::unique_ptr<const mvcc::View> view,
                                              const std::vector<membership::Member>& members);

}  // namespace etcdd::backup
