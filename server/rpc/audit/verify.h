#pragma once

// Checks that the lines in the files of an audit log form one unbroken hash chain.
//
// Calls block. Not thread-safe.

#include <cstdint>
#include <string>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "server/base/file_system.h"
#include "server/rpc/audit/chain.h"

namespace etcdd::audit {

struct Verdict {
  uint64_t files = 0;
  uint64_t lines = 0;
  uint64_t first_seq = 0;  // above 1: earlier lines are not in these files
  Link last;
  uint64_t dropped_lines = 0;  // never written, because the queue was full
  uint64_t omitted_lines = 0;  // never written, because anonymous callers exceeded their limit
  uint64_t gaps = 0;           // runs of entries that the member could not record
  // Starts that follow no orderly stop. The last lines before them may be missing.
  uint64_t crashes = 0;
  // The last file ends within a line: it is being written, or the member has crashed.
  bool has_torn_end = false;
  bool has_wanted_hash = false;
};

// `paths`: oldest first. `wanted_hash`: the hash of a line that the chain should contain. DataLoss
// names the first line that breaks the chain; other errors are I/O errors.
absl::StatusOr<Verdict> Verify(base::FileSystem& fs, const std::vector<std::string>& paths,
                               std::string_view wanted_hash = {});

// The same for the log at `path` and its rotated files. A member may write and rotate it meanwhile.
// During a rotation, `path` is missing for a moment. `pause` runs between the attempts to open it.
absl::StatusOr<Verdict> VerifyWithRotatedFiles(base::FileSystem& fs, const std::string& path,
                                               absl::FunctionRef<void()> pause,
                                               std::string_view wanted_hash = {});

}  // namespace etcdd::audit
