#pragma once

// Finds out which member and cluster the files of a data directory belong to. Each WAL segment
// names both. So does member/snap/etcdd.owner, which also records the paths from which the member
// last served. Starts and repairs use this to detect another member's WAL, or a copied directory.
//
// Blocks.

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "server/base/file_system.h"
#include "server/config/data_dir.h"
#include "server/start/host.h"

namespace etcdd::server {

// Where a member's files are. The paths are canonical, so they can be compared as strings.
struct FileLocation {
  std::string data_dir;
  std::string wal_dir;          // empty: at its usual place in the data directory
  bool wal_has_device = false;  // the WAL is on another device than member/snap
};

struct Owner {
  uint64_t member_id = 0;
  uint64_t cluster_id = 0;
  // The next two fields come from etcdd.owner, and are empty without that file.
  FileLocation place;
  std::vector<std::string> peer_urls;  // as its cluster lists them; none if it was alone
};

FileLocation LocateFiles(Host& host, const DataDir& dir);
// Returns FailedPrecondition if the WAL is not where `owner` last had it. It may then be an
// outdated WAL of the same member, which a repair would mistake for a truncated one.
absl::Status CheckLogPlace(Host& host, const DataDir& dir, const Owner& owner);

std::string OwnerPath(const DataDir& dir);
// Writes etcdd.owner durably, unless it has this content already.
absl::Status RecordOwner(base::FileSystem& fs, const DataDir& dir, const Owner& owner);
// Returns the owner according to etcdd.owner and the WAL, or nullopt if no readable file names one.
// Returns FailedPrecondition if the files belong to different members.
absl::StatusOr<std::optional<Owner>> FindOwner(base::FileSystem& fs, const DataDir& dir);
// Like FindOwner, but the first reads only etcdd.owner, and the second only the WAL.
absl::StatusOr<std::optional<Owner>> FindStorageOwner(base::FileSystem& fs, const DataDir& dir);
absl::StatusOr<std::optional<Owner>> FindLogOwner(base::FileSystem& fs, const DataDir& dir);

}  // namespace etcdd::server
