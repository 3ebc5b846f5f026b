#pragma once

// Which directory holds the backend. An open backend's directory cannot be replaced, so each image
// that becomes the backend gets a directory of its own, named after its raft index:
//
//   <snap-dir>/etcdd.db               the first backend; index 0
//   <snap-dir>/etcdd.db.<16 hex>      a backend that began as the image of this index
//   <snap-dir>/etcdd.db.tmp-<16 hex>  one that is being loaded from a file
//   ...tmp-<16 hex>.<n>               an incoming one: it is being loaded from a peer, or removed
//   ...tmp-<16 hex>.<n>.received      a received one: complete and durable, and waiting for raft
//
// The one with the highest index counts. A directory gets its name only when it is complete and
// durable, so the rename is the moment at which the backend changes.
//
// Each transfer has its own <n>. Received backends of one index are equal, so any of them serves.
// Releases up to 1.1.0 remove them as unfinished.
//
// If one of them is a mount point or a symbolic link, it stays, and later backends are made in it.
//
// Thread-safe: no state.

#include <cstdint>
#include <map>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "server/base/file_system.h"

namespace etcdd::server {

struct BackendDir {
  uint64_t index = 0;
  std::string path;
  bool exists = false;
};

// The directory in which new backends are made: `snap_dir`, or the backend's own volume.
std::string BackendHome(base::FileSystem& fs, const std::string& snap_dir);
std::string BackendDirPath(const std::string& home, uint64_t index);
std::string BackendDraftPath(const std::string& home, uint64_t index);

// The directory that counts. When there is none: the one to make, with exists = false.
absl::StatusOr<BackendDir> CurrentBackendDir(base::FileSystem& fs, const std::string& snap_dir);

// Makes the current directory's name durable, then removes older ones and unfinished ones. For the
// start. Received ones stay. Requires: none of them is open or being loaded.
absl::Status RemoveStaleBackendDirs(base::FileSystem& fs, const std::string& snap_dir);

// Removes one that is not the current one.
absl::Status RemoveBackendDir(base::FileSystem& fs, const std::string& path);

// Removes all backends except received ones. After a crash the current one is intact, or there is
// none. Requires: none of them is open or being loaded.
absl::Status RemoveBackendDirs(base::FileSystem& fs, const std::string& snap_dir);

// Returns the path for a new incoming backend. Create it before the next call.
std::string UnusedIncomingPath(base::FileSystem& fs, const std::string& home, uint64_t index);
// Turns the closed backend at `incoming` into a received one, durably.
absl::Status MarkAsReceived(base::FileSystem& fs, const std::string& incoming);
// Removes the backend that was created at `incoming`, also if it is a received one by now.
absl::Status RemoveIncomingDir(base::FileSystem& fs, const std::string& incoming);

// Returns the received backends by index, each with its incoming path. This function and the
// following ones must not run at the same time.
absl::StatusOr<std::multimap<uint64_t, std::string>> ReceivedBackends(base::FileSystem& fs,
                                                                      const std::string& snap_dir);
// Makes a received backend the current one, durably, and returns its path. NotFound: there is none.
absl::StatusOr<std::string> UseReceivedBackend(base::FileSystem& fs, const std::string& snap_dir,
                                               uint64_t index);
// Removes at most one: raft may have accepted another transfer of the same index.
absl::Status RemoveReceivedBackend(base::FileSystem& fs, const std::string& snap_dir,
                                   uint64_t index);
absl::Status RemoveReceivedBackendsUpTo(base::FileSystem& fs, const std::string& snap_dir,
                                        uint64_t last_index);

}  // namespace etcdd::server
