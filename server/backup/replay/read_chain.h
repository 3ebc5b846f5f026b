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

// Returns what is wrong with files for which others stood in. The unpacked base lies at
// `scratch_path` meanwhile. DataLoss names the file that is damaged or missing. Other errors are
// those of ReplayOptions, the store and the disk.
absl::StatusOr<std::vector<absl::Status>> ReadChain(const ReplayOptions& place,
                                                    const archive::Timeline& timeline,
                                                    const archive::Chain& chain,
                                                    const std::string& scratch_path);

}  // namespace etcdd::replay
