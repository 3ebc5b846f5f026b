#pragma once

// Lists the files of an archive. To limit time and memory, it skips the middle of large folders.
//
// A store that deletes nothing gains a log file with each upload, or a heartbeat each minute. Of
// such a folder only the first names are listed, for retention, and the last ones, for uploads and
// merges. ChainReader lists the others when it gets to them.
//
// Blocks on the store.

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "server/backup/objects/object_store.h"

namespace etcdd::archive {

struct ListingScope {
  std::string_view prefix = {};
  std::string_view after = {};
  // A folder with more names counts as large. Also limits the listed objects that are not etcdd's.
  size_t folder_names_max = 8000;
};
inline constexpr ListingScope kAllNames{.folder_names_max = SIZE_MAX};

struct Listing {
  std::vector<objects::ObjectInfo> names;
  // For each large folder, the raft index from which its listing is complete.
  std::map<std::string, uint64_t> listed_from;
};

// Fails as the store does.
absl::StatusOr<Listing> ListArchive(objects::ObjectStore& store, const ListingScope& scope);

}  // namespace etcdd::archive
