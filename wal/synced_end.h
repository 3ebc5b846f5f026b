#pragma once

// How far a log was synced, kept in a small file outside of the log's directory.
//
// A log cannot show that its own end is missing: a zeroed block, a cut or an older copy of the last
// segment look like a torn write, and a removed last segment leaves a log that is whole. This file
// tells them apart. It is written after each sync and never synced itself, so it never claims too
// much. After a killed process it is exact; after a power failure it may be behind, or empty.
//
// Format: SEQ and INDEX of the segment, the offset in it, the index of the last entry, and the
// CRC-32C of these four; each as 8 big-endian bytes.

#include <cstdint>
#include <optional>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "server/base/file_system.h"
#include "wal/types.h"

namespace etcdd::wal {

struct SyncedEnd {
  Place place;
  uint64_t last_index = 0;
};

// Requires: the log is durable up to `end`.
absl::Status WriteSyncedEnd(base::File& file, const SyncedEnd& end);

// Nullopt: `path` is empty or absent, or its content is not whole.
absl::StatusOr<std::optional<SyncedEnd>> ReadSyncedEnd(base::FileSystem& fs,
                                                       const std::string& path);

// DataLoss, with the segment and both offsets, if the log in `dir` was synced beyond `end`.
absl::Status CheckSyncedEnd(base::FileSystem& fs, const std::string& path, const std::string& dir,
                            const Place& end);

}  // namespace etcdd::wal
