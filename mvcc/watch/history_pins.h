#pragma once

// Keeps compacted history for watchers that are behind, if they were up to date or their stream
// has got events.
//
// A watcher buffers nothing, so it can fall behind even if its client is fast: after a deferred
// deletion, while a prev_kv is read from disk, or while another response fills its stream. A
// compaction must not cancel it then. A pin delays the removal of history, so it expires.
//
// Confined to the loop.

#include <cstdint>

#include "mvcc/watch/catch_up.h"
#include "mvcc/watch/watch_state.h"
#include "server/base/lifetime.h"

namespace etcdd::mvcc {

// A pin expires this long after the compaction.
inline constexpr int kPinSecondsMax = 60;
// It expires earlier if the watcher waits for its client or for memory, and the client has taken
// nothing for this long.
inline constexpr int kBlockedPinSecondsMax = 10;
// Replaces kBlockedPinSecondsMax while a request waits for the removal; etcdctl gives up after 5 s.
inline constexpr int kAwaitedPinSecondsMax = 3;

class HistoryPins {
 public:
  // Both outlive this.
  HistoryPins(const WatchState* state, const CatchUp* catch_up)
      : state_(state), catch_up_(catch_up) {}

  // As EventObserver::OnCompaction.
  void OnCompaction(int64_t previous);

 private:
  void ScheduleExpiry();
  void Expire();

  const WatchState* const state_;
  const CatchUp* const catch_up_;
  bool expiry_scheduled_ = false;
  base::Lifetime lifetime_;
};

}  // namespace etcdd::mvcc
