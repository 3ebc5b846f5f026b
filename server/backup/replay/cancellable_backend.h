#pragma once

// Makes a backend's scans cancellable. Loading or hashing a large store is one scan that takes
// minutes, and a member's shutdown must not wait for it.
//
// Thread-safe.

#include <atomic>
#include <memory>

#include "absl/status/status.h"
#include "mvcc/backend/view.h"

namespace etcdd::replay {

// Returns Cancelled if the flag is set. `cancelled` may be null.
absl::Status CheckCancelled(const std::atomic<bool>* cancelled);

// Wraps `backend`, so that its scans end with Cancelled once the flag is set. The flag must outlive
// the result.
std::shared_ptr<mvcc::Backend> Cancellable(std::shared_ptr<mvcc::Backend> backend,
                                           const std::atomic<bool>* cancelled);

}  // namespace etcdd::replay
