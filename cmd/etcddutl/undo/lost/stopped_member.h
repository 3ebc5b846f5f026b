#pragma once

// Reads the last state of a member that was stopped or killed: copies its database to scratch
// space, and applies the rest of its WAL there. The member's files do not change.
//
// Blocks.

#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "absl/status/statusor.h"
#include "cmd/etcddutl/archive/work.h"
#include "server/backup/archive/names.h"
#include "server/backup/replay/replayer.h"

namespace etcdd::undo {

struct StoppedMember {
  std::unique_ptr<replay::Replayer> state;  // settled
  uint64_t cluster_id = 0;
  uint64_t bootstrap_id = 0;  // 0: it has none
  // The member did not know whether the writes after this revision were committed.
  int64_t committed_revision = 0;
  std::optional<archive::TimelineId> timeline;  // to which its cluster backed up
};

// `path` is a data directory, or a member directory that was set aside. `wal_dir` may be empty.
// `scratch` must outlive the result.
// FailedPrecondition: a member runs there. DataLoss: files are corrupt or missing.
absl::StatusOr<StoppedMember> ReadStoppedMember(const std::string& path, const std::string& wal_dir,
                                                const utl::ScratchDir& scratch,
                                                const replay::ReplayOptions& place);

}  // namespace etcdd::undo
