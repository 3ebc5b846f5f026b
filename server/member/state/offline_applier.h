#pragma once

// Applies entries to a database on which no member runs. It uses the same ReplicatedState and
// Applier as a member, so each entry has the effect that it had in the live cluster. For a WAL:
//
//   OfflineApplier applier(&clock, options, identity);
//   applier.Open(backend, applied_index);
//   ReplayLog(fs, dir, applied_index, [&](auto& entry) { return applier.Apply(entry, rules); });
//   applier.WriteBatch();
//
// A membership change updates only the member list, and not raft's configuration.
//
// Used by one thread at a time; blocks on the disk. It must not be used after an error.

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>

#include "absl/status/status.h"
#include "mvcc/backend/view.h"
#include "raft/types.h"
#include "server/apply/applier.h"
#include "server/apply/quota.h"
#include "server/base/metrics.h"
#include "server/member/state/replicated_state.h"

namespace etcdd::server {

class OfflineApplier {
 public:
  static constexpr uint64_t kBatchBytesMax = 1 << 20;

  // The settings that affect how an entry is applied.
  struct Rules {
    std::optional<membership::Release> joined_release;
    // For an entry that names no limit. With nullopt, no limit counts at all.
    std::optional<uint64_t> learners_max;
  };
  // Both may be empty. An error from them is passed on.
  struct Hooks {
    std::function<absl::Status(const apply::InternalRequest&)> before_request;
    std::function<absl::Status(uint64_t records, uint64_t bytes)> after_batch;
  };

  // `clock` must outlive this object.
  OfflineApplier(const base::Clock* clock, EtcdServerOptions options, apply::Identity identity,
                 Hooks hooks = {});

  // Loads the state as a start does. `backend` has the entries up to `applied_index`.
  absl::Status Open(std::shared_ptr<mvcc::Backend> backend, uint64_t applied_index);
  // Writes the batch when it is full. Requires: the entry follows index().
  absl::Status Apply(const raft::Entry& entry, const Rules& rules);
  // Writes what is pending, with the index. It is durable after the backend's next flush.
  absl::Status WriteBatch();

  uint64_t index() const { return index_; }
  ReplicatedState& state() { return state_; }

 private:
  absl::Status ApplyRequest(const raft::Entry& entry, const Rules& rules);

  const EtcdServerOptions options_;
  // The cluster id salts the hashes of passwords that etcd 3.4 has put into the log.
  const apply::Identity identity_;
  const Hooks hooks_;
  base::Metrics registry_;  // nobody reads it
  ServerMetrics metrics_{&registry_};
  ReplicatedState state_;
  std::optional<apply::Quota> quota_;
  std::optional<apply::Applier> applier_;
  std::optional<membership::Release> release_;  // of applier_
  std::unique_ptr<mvcc::Batch> batch_;
  uint64_t index_ = 0;
  uint64_t term_ = 0;
};

}  // namespace etcdd::server
