#pragma once

// Whose the files of a data directory are. Each segment of the log names its member and cluster. So
// does the file member/snap/etcdd.owner, which lies beside the storage and also says where the
// member last served. Together they show a log of another member, and a copy of the directory.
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

// Where a member's files lie. The paths are real ones: no spelling changes them.
struct FileLocation {
  std::string data_dir;
  std::string wal_dir;          // empty: at its usual place in the data directory
  bool wal_has_device = false;  // another one than the storage has
};

struct Owner {
  uint64_t member_id = 0;
  uint64_t cluster_id = 0;
  // These two are empty without the file.
  FileLocation place;
  std::vector<std::string> peer_urls;  // as its cluster lists them; none if it was alone
};

FileLocation LocateFiles(Host& host, const DataDir& dir);
// FailedPrecondition if the log is not where `owner` last had it. An old log of the same member may
// lie here, and looks like one that has lost its end.
absl::Status CheckLogPlace(Host& host, const DataDir& dir, const Owner& owner);

std::string OwnerPath(const DataDir& dir);
// Does nothing if the file says so already.
absl::Status RecordOwner(base::FileSystem& fs, const DataDir& dir, const Owner& owner);
// nullopt: nothing readable says it. FailedPrecondition: the files are of different members.
absl::StatusOr<std::optional<Owner>> FindOwner(base::FileSystem& fs, const DataDir& dir);
// The same by the file alone, and by the WAL alone.
absl::StatusOr<std::optional<Owner>> FindStorageOwner(base::FileSystem& fs, const DataDir& dir);
absl::StatusOr<std::optional<Owner>> FindLogOwner(base::FileSystem& fs, const DataDir& dir);

}  // namespace etcdd::server
