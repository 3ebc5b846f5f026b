#pragma once

// Restores the state at a recovery target from the archive, into a database or into a complete data
// directory.
//
// Blocks.

#include <cstdint>
#include <memory>
#include <string>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "server/backup/replay/rebuild.h"
#include "server/backup/restore.h"
#include "server/config/config.h"
#include "server/start/bootstrap.h"

namespace etcdd::replay {

struct RestorePoint {
  const archive::Timeline* timeline = nullptr;
  RecoveryTarget target;
  int64_t raise_to = 0;  // 0: the revision is kept
  bool compare_hash = true;
};

// Restores the state at `point` into a new database at `path`. Then it calls `finish` with the
// database, the position reached, and the amount by which `finish` must bump the revision. The
// database is closed afterwards, and the result's `state` is null.
absl::StatusOr<Rebuilt> RebuildIn(
    const RestorePoint& point, const ReplayOptions& place, const std::string& path,
    absl::FunctionRef<absl::Status(const std::shared_ptr<mvcc::Backend>&, const archive::Position&,
                                   uint64_t raise_by)>
        finish);

// Creates the data directory `dir` for a member of a new cluster, like backup::Restore but from the
// archive. Members that were restored to different states get different cluster ids.
absl::StatusOr<Rebuilt> RestoreMember(const RestorePoint& point, const ReplayOptions& place,
                                      const backup::Offline& offline,
                                      backup::RestoreOptions options, const server::DataDir& dir);

// For --backup-restore-if-empty: restores the newest state, or that of --backup-restore-timeline,
// with a raised revision, for the member and the cluster that `cluster` names.
absl::Status RestoreFounder(const ReplayOptions& place, const server::Config& config,
                            const server::BootstrapOptions& cluster);

}  // namespace etcdd::replay
