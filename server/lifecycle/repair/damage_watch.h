#pragma once

// Wraps a backend to report every read or write that finds corruption (DataLoss). So a repair can
// start whoever finds it: a client's request, a hash check, a compaction, or a snapshot for another
// member. The caller still gets the error.
//
// As thread-safe as the wrapped backend.

#include <functional>
#include <memory>

#include "absl/status/status.h"
#include "mvcc/backend/backend.h"

namespace etcdd::repair {

// Returns the wrapper. It calls `tell` with each such error, on the thread that got the error.
std::unique_ptr<mvcc::Backend> WatchForDamage(std::unique_ptr<mvcc::Backend> backend,
                                              std::function<void(const absl::Status&)> tell);

}  // namespace etcdd::repair
