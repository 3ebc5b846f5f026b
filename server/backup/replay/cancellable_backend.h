#pragma once

// Loading a store and hashing it are single scans of a backend, which take minutes for a large one.
// A member that stops must not wait for them.
//
// Thread-safe.

#include <atomic>
#include <memory>

#include "absl/status/status.h"
#include "mvcc/backend/backend.h"

namespace etcdd::replay {

// Cancelled once the flag is set. It may be null.
absl::Status CheckCancelled(const std::atomic<bool>* cancelled);

// `backend`, but its scans end as CheckCancelled says. The flag must outlive the result.
std::shared_ptr<mvcc::Backend> Cancellable(std::shared_ptr<mvcc::Backend> backend,
                                           const std::atomic<bool>* cancelled);

}  // namespace etcdd::replay
