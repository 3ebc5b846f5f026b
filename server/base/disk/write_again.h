#pragma once

// Prepares a file for further use, if one of its syncs may have failed, also in an earlier process.
//
// After a failed sync, Linux still shows the bytes that did not reach the disk, and a later sync
// succeeds without them. They must be written again, and through new pages: through the old ones,
// ext4 stores the bytes but goes on reading their blocks as zeros.

#include <cstdint>

#include "absl/status/status.h"
#include "server/base/file_system.h"

namespace etcdd::base {

// Writes what `file` shows in [begin, end) in place, so that its next sync makes that durable.
// It stops at the file's end. Requires: the bytes outside the range are durable, or not needed.
absl::Status WriteAgain(File& file, uint64_t begin, uint64_t end);

}  // namespace etcdd::base
