#pragma once

// The outputs of the server log, with --enable-log-rotation.
//
// Not thread-safe: called at the start, before other threads write lines.

#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "server/base/log/log_rotation.h"

namespace etcdd::base {

// As SetLogOutputs of log.h. `rotation` applies to the regular files among the outputs.
absl::Status SetLogOutputs(const std::vector<std::string>& outputs,
                           const std::optional<LogRotation>& rotation);

}  // namespace etcdd::base
