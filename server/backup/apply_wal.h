#pragma once

// Applies the WAL of a stopped member to a copy of its database. Blocks, and needs the memory for
// all keys.

#include <cstdint>
#include <functional>
#include <memory>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "raft/types.h"
#include "server/backup/offline.h"
#include "server/config/data_dir.h"

namespace etcdd::backup {

// A member answers a write before its WAL says that the entry is committed. So data that leaves its
// cluster needs all requests, as in server/start/force_new_cluster.h.
enum class WalPart { kCommitted, kAllRequests };

struct AppliedWal {
  uint64_t index = 0;  // of the last entry that the database has
  int64_t revision = 0;
  uint64_t records = 0;  // revisions of keys
  // The WAL does not say whether the writes after this revision were committed.
  int64_t committed_revision = 0;
};

// Sees each entry with the revision after it. Its error is passed on.
using AfterEntry = std::function<absl::Status(const raft::Entry&, int64_t revision)>;

// `dir` does not change. The result is durable after the next flush of `copy`.
absl::StatusOr<AppliedWal> ApplyWal(const Offline& offline, const server::DataDir& dir,
                                    const std::shared_ptr<mvcc::Backend>& copy, WalPart part,
                                    const AfterEntry& after_entry = nullptr);

}  // namespace etcdd::backup
