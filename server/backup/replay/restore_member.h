#pragma once

// A moment of an archive becomes a storage, or a member's whole data directory.
//
// Blocks.

#include <cstdint>
#include <memory>
#include <string>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "server/backup/replay/rebuild.h"
#include "server/backup/restore.h"

namespace etcdd::replay {

// A raised revision is a multiple of this, and at least so far above the archive's highest. So it
// is also above the writes that never reached the archive, and stays the same while that grows.
inline constexpr int64_t kRaiseStep = 1'000'000'000;
absl::StatusOr<int64_t> RaisedRevision(const archive::Catalog& catalog);

struct RestorePoint {
  const archive::Timeline* timeline = nullptr;
  RecoveryTarget target;
  int64_t raise_to = 0;  // 0: the revision is kept
  bool compare_hash = true;
};

// Makes the storage of the moment in `path`. `finish` gets it, with the number by which to raise
// its revision. It is closed afterwards, and the result has no state.
absl::StatusOr<Rebuilt> RebuildIn(
    const RestorePoint& point, const ReplayOptions& place, const std::string& path,
    absl::FunctionRef<absl::Status(const std::shared_ptr<mvcc::Backend>&, const archive::Position&,
                                   uint64_t raise_by)>
        finish);

// As backup::Restore, from the archive.
absl::StatusOr<Rebuilt> RestoreMember(const RestorePoint& point, const ReplayOptions& place,
                                      const backup::Offline& offline,
                                      backup::RestoreOptions options, const server::DataDir& dir);

}  // namespace etcdd::replay
