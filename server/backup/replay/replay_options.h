#pragma once

// Dependencies, memory limit and cancellation flag of a replay.

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "absl/strings/cord.h"
#include "mvcc/backend/backend.h"
#include "server/backup/objects/object_store.h"
#include "server/base/clock.h"
#include "server/base/file_system.h"

namespace etcdd::replay {

// ResourceExhausted, but told apart from a full disk or store.
inline constexpr char kOutOfMemory[] = "etcdd/replay-out-of-memory";
inline absl::Status OutOfMemory(const std::string& message) {
  absl::Status status = absl::ResourceExhaustedError(message);
  status.SetPayload(kOutOfMemory, absl::Cord());
  return status;
}
inline bool IsOutOfMemory(const absl::Status& status) {
  return status.GetPayload(kOutOfMemory).has_value();
}

// The pointers are borrowed, and must outlive the replay and its result.
struct ReplayOptions {
  objects::ObjectStore* store = nullptr;
  base::FileSystem* fs = nullptr;
  const base::Clock* clock = nullptr;
  // Creates an empty backend in a new directory. If null, RocksDB is used.
  std::function<absl::StatusOr<std::unique_ptr<mvcc::Backend>>(const std::string& path,
                                                               const mvcc::BackendMemory& memory)>
      open_backend;
  // The total memory limit. Buffers take about a quarter, at most 160 MiB. The keys take as much as
  // in the live member; if they outgrow the rest, the replay fails with OutOfMemory.
  uint64_t memory_bytes = uint64_t{512} << 20;
  // For a replay that shares its memory. Called after each batch, and before a deletion that takes
  // `more_bytes` for a moment. An error from it ends the replay. May be null.
  std::function<absl::Status(uint64_t more_bytes)> check_memory;
  // For a replay on the disk of a WAL: the unpacked base is synced after this many bytes. Otherwise
  // the kernel writes gigabytes of it at once, and the WAL's syncs wait behind them.
  uint64_t unsynced_bytes_max = UINT64_MAX;
  // Any thread may set this flag; the replay then fails soon with Cancelled. May be null.
  const std::atomic<bool>* cancelled = nullptr;
  // Called about once per MiB, on the calling thread. An error from it ends the replay. May be
  // null.
  std::function<absl::Status(uint64_t done_bytes, uint64_t total_bytes)> progress;
};

}  // namespace etcdd::replay
