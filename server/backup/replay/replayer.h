#pragma once

// Applies archived entries with an OfflineApplier, within the memory limit of a replay.
//
// Used by one thread at a time; blocks on the disk. It must not be used after an error.

#include <cstdint>
#include <functional>
#include <memory>

#include "absl/status/statusor.h"
#include "mvcc/backend/backend.h"
#include "mvcc/store/store.h"
#include "server/backup/archive/log_file.h"
#include "server/backup/replay/replay_options.h"
#include "server/member/state/offline_applier.h"

namespace etcdd::replay {

// Divides ReplayOptions::memory_bytes among the backend, the values and the keys.
struct MemoryShares {
  explicit MemoryShares(uint64_t memory_bytes);

  mvcc::BackendMemory backend;
  uint64_t value_bytes;
  uint64_t key_bytes;
  uint64_t load_bytes;  // for the keys while the base is loaded, when no entries are read
};

class Replayer {
 public:
  // `backend` was loaded from `base`.
  static absl::StatusOr<std::unique_ptr<Replayer>> Open(const ReplayOptions& place,
                                                        std::shared_ptr<mvcc::Backend> backend,
                                                        const archive::File& base);

  // Requires: the entry follows the last one, or the base.
  absl::Status Apply(const archive::ArchivedEntry& archived);
  // Writes the pending batch, and removes compacted records. Call it before reading store().
  absl::Status Settle();

  // The revision after the last applied entry.
  int64_t revision() { return store().latest_revision(); }
  mvcc::Store& store() { return applier_.state().store(); }

 private:
  Replayer(const ReplayOptions& place, const archive::File& base);

  absl::Status CheckMemoryFor(const apply::InternalRequest& request);
  uint64_t DeletionBytes(const apply::InternalRequest& request);
  absl::Status AfterBatch(uint64_t records, uint64_t bytes);
  bool IsRemovalDue();
  absl::Status RemoveCompacted();

  const std::atomic<bool>* const cancelled_;
  const std::function<absl::Status(uint64_t)> check_memory_;
  const MemoryShares memory_;
  server::OfflineApplier applier_;
  // Written since compacted records were last removed.
  uint64_t unswept_records_ = 0;
  uint64_t unswept_bytes_ = 0;
};

}  // namespace etcdd::replay
