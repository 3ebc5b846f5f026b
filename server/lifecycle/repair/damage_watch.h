#pragma once

// A backend that tells when a read or a write of it meets damage, whoever asked: a client, a hash,
// a compaction, an image for another member. The caller gets the error all the same.
//
// Thread-safe, as the backend inside.

#include <functional>
#include <memory>

#include "absl/status/status.h"
#include "mvcc/backend/backend.h"

namespace etcdd::repair {

// `tell` is called on any thread that uses the backend, with the error; for each such error anew.
std::unique_ptr<mvcc::Backend> WatchForDamage(std::unique_ptr<mvcc::Backend> backend,
                                              std::function<void(const absl::Status&)> tell);

}  // namespace etcdd::repair
