#pragma once

// Reads every file of an archive's timelines to its end, without a replay. Blocks.

#include <set>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "server/backup/archive/catalog.h"
#include "server/backup/replay/replay_options.h"

namespace etcdd::replay {

// One error for each file that is damaged, cut, or not what its name says. A file that has gone
// since the listing is no error: merges and retention delete files. The error of the result is the
// store's, or see ReplayOptions.
absl::StatusOr<std::vector<absl::Status>> CheckFiles(const ReplayOptions& place,
                                                     const archive::Timeline& timeline);

// One error for each place where the names show that a file is missing, and is not given up.
std::vector<absl::Status> FindMissingFiles(const archive::Timeline& timeline);

// A listing may leave out both a merged file and its parts. So this lists again, a few times, while
// files seem to be missing. The result lacks the `damaged` files.
absl::StatusOr<archive::Catalog> ReadSteadyCatalog(objects::ObjectStore& store,
                                                   const archive::ListingScope& scope = {},
                                                   const std::set<std::string>& damaged = {});

}  // namespace etcdd::replay
