#pragma once

// All that `etcddutl failover` does and prints: the plan and the write of failover.h, for a stopped
// member. The simulator runs it too.
//
// Blocks.

#include <functional>
#include <string>

#include "absl/status/status.h"
#include "server/config/config.h"
#include "server/lifecycle/failover/failover.h"
#include "server/lifecycle/storage.h"
#include "server/start/host.h"

namespace etcdd::server {

struct FailoverCommandParts {
  MemoryBudget memory;
  BackendOpener open_backend;
  std::function<void(const std::string& line)> print;
  std::function<uint64_t()> wal_free_bytes = nullptr;  // null: the WAL is preallocated in full
};

// Locks the directory meanwhile. A refusal is FailedPrecondition, and changes no file.
absl::Status RunFailoverCommand(Host& host, const Config& config, const FailoverRequest& request,
                                const FailoverCommandParts& parts);

}  // namespace etcdd::server
