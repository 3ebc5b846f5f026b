#pragma once

// The state of a cluster at one moment, from its archive: a base is loaded, and the entries behind
// it are replayed. The last hash that the live cluster recorded on the way is compared.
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
  std::unique_ptr<Replayer> state;  // settled
  archive::File base;
  archive::Position end;                         // with the store's own revision
  std::optional<archive::Position> compared_at;  // nothing: no hash lay on the way
  // What is wrong with files that it could do without.
  std::vector<absl::Status> bypassed;

  uint64_t entries() const { return end.index - base.end.index; }
};

struct RebuildOptions {
  RecoveryTarget target;
  std::string backend_dir;  // must not exist; after an error it may hold anything
  bool compare_hash = true;
};

// From the first of `chains` whose base is whole. Requires: there is one, and all lead to the
// moment (ChainsTo).
//   DataLoss    a file is damaged or missing, and is named; or the hashes differ
//   OutOfRange  the entries do not tell the state at that time
// Both name the nearest moments that can be restored. Others: see ReplayOptions; the store's, the
// disk's.
absl::StatusOr<Rebuilt> Rebuild(const ReplayOptions& place, const archive::Timeline& timeline,
                                const std::vector<const archive::Chain*>& chains,
                                const RebuildOptions& options);

}  // namespace etcdd::replay
