#pragma once

// The proof that a chain restores: its base and entries are replayed in scratch space, and the
// result is compared with a hash that the live cluster recorded.
//
// Blocks for as long as a restore takes, and does the work on the calling thread: give it one of
// low priority. It writes nothing to the archive or to the log.

#include <string>

#include "absl/status/statusor.h"
#include "server/backup/archive/catalog.h"
#include "server/backup/replay/rebuild.h"
#include "server/backup/replay/replay_options.h"

namespace etcdd::replay {

// Without a state. If no hash was compared, the chain has none: it restores, but that proves no
// more than its checksums.
using Verified = Rebuilt;

// Replays `chain` up to `chain.end`, which a caller may lower to the position of a hash.
// `scratch_dir` is removed first and last; it needs room for twice the database.
//   DataLoss           a file is damaged or missing, and is named; or the hashes differ
//   OutOfMemory        the keys do not fit into ReplayOptions::memory_bytes
//   Cancelled          ReplayOptions::cancelled
// Others are the store's or the disk's.
absl::StatusOr<Verified> Verify(const ReplayOptions& place, const archive::Timeline& timeline,
                                const archive::Chain& chain, const std::string& scratch_dir);

}  // namespace etcdd::replay
