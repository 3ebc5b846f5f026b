#pragma once

// Reads a chain as a restore does, but applies nothing. Its memory does not grow with the keys.
//
// It shows that the base and the log files are intact and can be decoded, and that the log is,
// entry by entry, the one whose digest `chain.end` has. It does not show that a replay arrives at
// the live cluster's hash: only Verify does.
//
// Blocks.

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "server/backup/archive/catalog.h"
#include "server/backup/replay/replay_options.h"

namespace etcdd::replay {

// Returns the errors of the corrupt files whose entries were read from other files. It unpacks the
// base backup at `scratch_path`. DataLoss names a needed file that is corrupt or missing. Other
// errors are those of ReplayOptions, the object store and the disk.
absl::StatusOr<std::vector<absl::Status>> ReadChain(const ReplayOptions& place,
                                                    const archive::Timeline& timeline,
                                                    const archive::Chain& chain,
                                                    const std::string& scratch_path);

}  // namespace etcdd::replay
