#pragma once

// Hears how far writes and linearizable reads have come, to tell what they waited for. It must not
// call the member.
//
// Confined to the loop.

#include <cstdint>

#include "absl/time/time.h"
#include "absl/types/span.h"
#include "raft/types.h"

namespace etcdd::consensus {

class ProgressObserver {
 public:
  using Entries = absl::Span<const raft::Entry>;  // with indexes in a row

  virtual ~ProgressObserver() = default;

  // The request of this id waits for raft.
  virtual void OnProposed(uint64_t id) = 0;
  // They are in this member's log, and wait for the WAL. Others may replace them.
  virtual void OnAppended(Entries entries) = 0;
  // The entries are in the WAL. `took` is the duration of the write and the sync.
  virtual void OnSaved(Entries entries, absl::Duration took) = 0;
  // They are saved, and wait for apply.
  virtual void OnCommitted(Entries entries) = 0;
  // Everything up to `index` is visible. Its requests are answered after this call.
  virtual void OnApplied(uint64_t index) = 0;

  // A read waits for the next round.
  virtual void OnReadQueued() = 0;
  // A round asks the leader for all queued reads. The round before it has ended.
  virtual void OnReadsAsked() = 0;
  // The reads of that round wait until `index` is applied.
  virtual void OnReadsConfirmed(uint64_t index) = 0;
};

}  // namespace etcdd::consensus
