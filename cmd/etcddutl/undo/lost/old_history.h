#pragma once

// Loads the old history from the archive or from a data directory, and relates it to the running
// cluster. Blocks.

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "cmd/etcddutl/archive/open_archive.h"
#include "cmd/etcddutl/archive/work.h"
#include "cmd/etcddutl/undo/cluster.h"
#include "cmd/etcddutl/undo/lost/lost_writes.h"
#include "server/backup/replay/replayer.h"

namespace etcdd::undo {

struct OldHistory {
  std::unique_ptr<replay::Replayer> state;  // at its end
  std::string timeline;                     // empty: it was read from a data directory
  int64_t branch_revision = 0;              // the cluster shares it up to here
  // The timeline in which the cluster's history went on after the branch. May be null.
  const archive::Timeline* successor = nullptr;
  // The cluster's revision may have been bumped again after the branch.
  bool may_have_later_bump = false;
  std::vector<std::string> warnings;
};

// `opened` is empty without a URL. It and `scratch` must outlive the result.
// FailedPrecondition: the flags do not name exactly one history that is related to the cluster's.
absl::StatusOr<OldHistory> OpenOldHistory(const LostWritesFlags& flags,
                                          const utl::OpenedArchive& opened, Cluster& cluster,
                                          const utl::ScratchDir& scratch,
                                          const replay::ReplayOptions& place);

}  // namespace etcdd::undo
