#pragma once

// What a replay needs of the world, and what it may take.

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "mvcc/backend/backend.h"
#include "server/backup/objects/object_store.h"
#include "server/base/clock.h"
#include "server/base/file_system.h"

namespace etcdd::replay {

// Pointers are borrowed, and outlive the work and its result.
struct ReplayOptions {
  objects::ObjectStore* store = nullptr;
  base::FileSystem* fs = nullptr;
  const base::Clock* clock = nullptr;
  // Makes an empty backend in a new directory. Null: RocksDB.
  std::function<absl::StatusOr<std::unique_ptr<mvcc::Backend>>(const std::string& path,
                                                               const mvcc::BackendMemory& memory)>
      open_backend;
  // For everything. Buffers take about a quarter, and at most 160 MiB; the keys take as much as in
  // the live member. The work ends with ResourceExhausted when they outgrow the rest.
  uint64_t memory_bytes = uint64_t{512} << 20;
  // May be set by any thread; the work then ends soon with Cancelled. Null: never.
  const std::atomic<bool>* cancelled = nullptr;
  // Hears of each MiB or so, on the calling thread. Its error ends the work. May be null.
  std::function<absl::Status(uint64_t done_bytes, uint64_t total_bytes)> progress;
};

}  // namespace etcdd::replay
