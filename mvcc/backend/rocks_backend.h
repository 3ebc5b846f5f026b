#pragma once

// The Backend on disk, over RocksDB. What is chosen there and why: README.md in this folder.
//
// The directory belongs to one process at a time (RocksDB's LOCK file).

#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "absl/status/statusor.h"
#include "mvcc/backend/backend.h"
#include "server/base/disk/held_paths.h"

namespace etcdd::mvcc {

// Opens the store in `directory`, or creates it there when the directory is absent or empty; the
// parent directory must exist. Errors, with texts for operators:
//   FailedPrecondition  another process (or another object of this one) has it open: wait, retry
//   InvalidArgument     the directory holds something else, or a format this build does not know
//   DataLoss            the store is damaged
//   Internal            anything else the system said (permissions, no space, ...)
//
// The backend's Flush and Write fail for good after the first failure, be it theirs or that of a
// background flush or compaction. A compaction that lacks disk space only waits.
// The destructor stops background work and, when healthy, flushes.
absl::StatusOr<std::unique_ptr<Backend>> OpenRocksBackend(const std::string& directory,
                                                          const BackendMemory& memory);
// The same, with all files reached through `held`. The form above holds `directory` by itself.
// `quota_bytes` is the value of --quota-backend-bytes, if the caller knows it. It sets the limit
// for garbage, and how far the cleanup may enlarge loaded data. SizeInUseBytes counts that growth
// in advance, so it may exceed SizeBytes (ADR 0030). The growth leaves at least `spare_bytes` of
// the quota free.
absl::StatusOr<std::unique_ptr<Backend>> OpenRocksBackend(
    const std::string& directory, const BackendMemory& memory,
    const std::shared_ptr<base::HeldPaths>& held, std::optional<int64_t> quota_bytes = {},
    uint64_t spare_bytes = 0);

}  // namespace etcdd::mvcc
