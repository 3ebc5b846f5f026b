#pragma once

// How an image that another member sent becomes this member's backend, while it runs and at its
// start.
//
// Order of a snapshot that comes in: its image is committed (receive_image.h), raft accepts it,
// the WAL has its snapshot record and .snap file, and only then is the image installed. Installed
// before the record is durable, it would leave a backend that is ahead of its WAL after a crash,
// which is refused. After a crash the start goes on: server/lifecycle/interrupted_install.h.

#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "mvcc/backend/backend.h"
#include "server/base/clock.h"
#include "server/base/file_system.h"

namespace etcdd::server {

struct InstallOptions {
  // Both must outlive the call and the backends it returns.
  base::FileSystem* fs = nullptr;
  const base::Clock* clock = nullptr;
  std::string snap_dir;
  // Opens the backend in a directory, or makes an empty one there.
  std::function<absl::StatusOr<std::unique_ptr<mvcc::Backend>>(const std::string& path)>
      open_backend;
  // The rest is for receiving. Each may be empty, and runs on the sink's thread.
  // Asked for each piece; true ends the transfer with Cancelled.
  std::function<bool()> cancelled;
  // Returns the free space on the disk of a directory.
  std::function<uint64_t(const std::string& dir)> free_bytes;
  // Reports the time of a complete transfer, and of its last step, which makes it durable.
  std::function<void(absl::Duration total, absl::Duration sync)> on_received;
};

// Shares the backend that was opened in `path`. Who lets go of it last closes it, and removes the
// directory when another one is the current one by then: readers may stay on a backend that was
// replaced. Both may take long.
std::shared_ptr<mvcc::Backend> ShareBackend(base::FileSystem& fs, const std::string& snap_dir,
                                            const std::string& path,
                                            std::unique_ptr<mvcc::Backend> backend);

// Makes the received backend of `index` the current one (backend_dir.h), and returns it, shared as
// by ShareBackend. Removes the received backends that it supersedes. Blocks: call it on a worker,
// one call at a time. A crash at any point leaves the backend of before or this one; the call may
// be repeated.
//
// Requires: index > 0, and the WAL's snapshot record of it is durable.
//
// Errors; the current directory is that of before, unless said otherwise:
//   NotFound            there is no image of this index
//   FailedPrecondition  the backend began as the image of a higher index
//   others              what the disk or the backend said. Failures after the rename leave it open
//                       which directory is the current one: stop the member.
absl::StatusOr<std::shared_ptr<mvcc::Backend>> InstallImage(const InstallOptions& options,
                                                            uint64_t index);

// At the start: makes sure that the backend contains at least what is only in the WAL's newest
// snapshot. Returns `backend` when it reaches `snapshot_index`. Otherwise it installs the file
// INDEX.snap.db that a release up to 1.1.0 has left; the old directory goes as ShareBackend says.
// `path` is the backend's directory, `existed` false when it was just made because none was there.
// FailedPrecondition, with a text for operators, when there is no such image (BOOT-035), or it has
// another index. DataLoss: the file is corrupt.
absl::StatusOr<std::shared_ptr<mvcc::Backend>> RecoverSnapshotBackend(
    const InstallOptions& options, uint64_t snapshot_index, std::shared_ptr<mvcc::Backend> backend,
    const std::string& path, bool existed);

}  // namespace etcdd::server
