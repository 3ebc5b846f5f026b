#pragma once

// Loads a database snapshot into a new backend while it arrives. The snapshot is uncompressed and
// can be many times the quota, so it is never stored.

#include <cstdint>
#include <memory>
#include <string>

#include "absl/status/status.h"
#include "server/consensus/transport.h"
#include "server/images/install_image.h"

namespace etcdd::server {

// Returns the sink for the snapshot at `index`, without blocking. Each successful Commit leaves one
// received backend (server/config/backend_dir.h); any other end leaves nothing. All sinks of a
// member must run on one strand. An error is final:
//   DataLoss           the snapshot is corrupt, or holds the state at another index
//   ResourceExhausted  see CheckSpaceToReceive
//   Cancelled          see InstallOptions::cancelled
//   others             what the disk or the backend said
std::unique_ptr<consensus::ImageSink> ReceiveImage(InstallOptions options, uint64_t index);

// ResourceExhausted: a transfer that has brought `received_bytes` into `dir` must end, because the
// running member needs the rest of the disk.
absl::Status CheckSpaceToReceive(const InstallOptions& options, const std::string& dir,
                                 uint64_t received_bytes);

}  // namespace etcdd::server
