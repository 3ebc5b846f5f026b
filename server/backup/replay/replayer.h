#pragma once

// Applies archived entries to a database outside a running member. It uses the same ReplicatedState
// and Applier as a member, so each entry has the effect that it had in the live cluster.
//
// A membership change updates only the member list, because a restore starts a new raft log.
//
// Used by one thread at a time; blocks on the disk. It must not be used after an error.

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>

#include "absl/status/statusor.h"
#include "mvcc/backend/backend.h"
#include "mvcc/store/store.h"
#include "server/apply/applier.h"
#include "server/apply/quota.h"
#include "server/backup/archive/log_file.h"
#include "server/backup/replay/replay_options.h"
#include "server/base/metrics.h"
#include "server/member/state/replicated_state.h"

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
  mvcc::Store& store() { return state_.store(); }

 private:
  Replayer(const ReplayOptions& place, const archive::File& base);

  absl::Status ApplyRequest(const archive::ArchivedEntry& archived);
  uint64_t DeletionBytes(const apply::InternalRequest& request);
  absl::Status WriteBatch();
  bool IsRemovalDue();
  absl::Status RemoveCompacted();

  const std::atomic<bool>* const cancelled_;
  const std::function<absl::Status(uint64_t)> check_memory_;
  // The cluster id salts the hashes of passwords that etcd 3.4 has put into the log.
  const apply::Identity identity_;
  const MemoryShares memory_;
  const server::EtcdServerOptions options_;
  base::Metrics registry_;  // nobody reads it
  server::ServerMetrics metrics_{&registry_};
  server::ReplicatedState state_;
  std::optional<apply::Quota> quota_;
  std::optional<apply::Applier> applier_;
  archive::Rules rules_;  // of applier_

  std::unique_ptr<mvcc::Batch> batch_;
  uint64_t index_;
  uint64_t term_ = 0;
  // Written since compacted records were last removed.
  uint64_t unswept_records_ = 0;
  uint64_t unswept_bytes_ = 0;
};

}  // namespace etcdd::replay
