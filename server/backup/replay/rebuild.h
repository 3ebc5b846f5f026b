#pragma once

// Rebuilds a cluster's state at a recovery target: loads a base backup, and replays the entries
// after it. It checks the state against the last hash that the live cluster recorded in that range.
//
// Blocks.

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "server/backup/archive/catalog.h"
#include "server/backup/replay/recovery_target.h"
#include "server/backup/replay/replay_options.h"
#include "server/backup/replay/replayer.h"

namespace etcdd::replay {

struct Rebuilt {
  std::unique_ptr<Replayer> state;  // Settle() has been called
  archive::File base;
  archive::Position end;                         // with the store's own revision
  std::optional<archive::Position> compared_at;  // nullopt: no hash was compared
  // The errors of the corrupt or missing files that the replay could do without.
  std::vector<absl::Status> bypassed;

  uint64_t entries() const { return end.index - base.end.index; }
};

struct RebuildOptions {
  RecoveryTarget target;
  std::string backend_dir;  // must not exist; after an error it may hold anything
  bool compare_hash = true;
};

// Tries `chains` in order, and moves to the next one if a base backup is corrupt or missing.
// Requires: `chains` is not empty, and all reach the target (ChainsTo).
//   DataLoss    a needed file is corrupt or missing, and is named; or the hashes differ
//   OutOfRange  the recorded times do not determine the state at the target time
// Where possible, the error names the nearest targets that can be restored. Other errors are those
// of ReplayOptions, the object store and the disk.
absl::StatusOr<Rebuilt> Rebuild(const ReplayOptions& place, const archive::Timeline& timeline,
                                const std::vector<const archive::Chain*>& chains,
                                const RebuildOptions& options);

}  // namespace etcdd::replay
