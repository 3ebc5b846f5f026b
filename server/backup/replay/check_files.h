#pragma once

// Finds the corrupt and the missing files of an archive, without restoring it. Blocks.

#include <set>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "server/backup/archive/catalog.h"
#include "server/backup/replay/replay_options.h"

namespace etcdd::replay {

// Reads the timeline's files completely. Returns one error for each that is corrupt, truncated, or
// does not match its name. It skips files deleted since the listing, as by a merge or retention.
// The call itself fails on other errors of the object store, or as ReplayOptions describes.
absl::StatusOr<std::vector<absl::Status>> CheckFiles(const ReplayOptions& place,
                                                     const archive::Timeline& timeline);

// Returns one error for each place where the listing lacks files that have not expired.
std::vector<absl::Status> FindMissingFiles(const archive::Timeline& timeline);

// Reads the catalog, without the `damaged` files. A listing during a merge can miss both the merged
// file and its parts, so this lists up to three times while files seem to be missing.
absl::StatusOr<archive::Catalog> ReadSteadyCatalog(objects::ObjectStore& store,
                                                   const archive::ListingScope& scope = {},
                                                   const std::set<std::string>& damaged = {});

}  // namespace etcdd::replay
