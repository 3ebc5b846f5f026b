#pragma once

// Chooses the revision at which a restored cluster begins, so that it uses no revision that a
// client may have seen. Every restore calls it. A failover reads the same sources and the peers,
// and takes its step with the same membership::NextRevision.
//
// Blocks, and reads each database once.

#include <cstdint>
#include <optional>

#include "absl/status/statusor.h"
#include "server/backup/replay/replay_options.h"
#include "server/config/data_dir.h"

namespace etcdd::replay {

// The highest revision that each source shows; 0: it shows none.
struct RevisionSources {
  int64_t restored = 0;  // the state that is restored
  int64_t on_disk = 0;   // HighestRevisionOnDisk
  int64_t archived = 0;
  int64_t running = 0;  // the members that still run
};

// Reads the member's data and all that was set aside beside it, as far as they can be read.
// Restored data that has never served does not count, so a repeated restore chooses the same.
int64_t HighestRevisionOnDisk(const ReplayOptions& place, const server::DataDir& dir);

// `given` is what another member's restore has chosen. It is refused if the disk shows a revision
// that is as high. The other sources may show the restored cluster itself by then.
absl::StatusOr<int64_t> ChooseRevision(const RevisionSources& sources,
                                       std::optional<int64_t> given = std::nullopt);

}  // namespace etcdd::replay
