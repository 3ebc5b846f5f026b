#pragma once

// The restore test: restores a backup chain in a scratch directory, and compares the result with a
// hash that the live cluster recorded.
//
// Blocks for as long as a restore takes, and does the work on the calling thread: give it one of
// low priority. It writes nothing to the archive or to the log.

#include <string>

#include "absl/status/statusor.h"
#include "server/backup/archive/catalog.h"
#include "server/backup/replay/rebuild.h"
#include "server/backup/replay/replay_options.h"

namespace etcdd::replay {

// `state` is null. If `compared_at` is empty, the chain has no recorded hash: it restores, but only
// its checksums were verified.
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
