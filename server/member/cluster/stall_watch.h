#pragma once

// Tells a leader that its own disk stalls while those of the others work.
//
// It follows one fresh entry at a time. The disk stalls when the others have committed that entry
// or a later one without the leader, and the leader has needed several times as long and still
// lacks it. Where all disks are slow the others take long as well, so the leadership does not go
// round.

#include <algorithm>
#include <cstdint>
#include <optional>

#include "absl/time/time.h"

namespace etcdd::server {

// An entry waits for up to one earlier sync, so equal disks differ by a factor of two.
inline constexpr int kStallFactor = 4;

class StallWatch {
 public:
  // Indexes of the leader's log.
  struct Log {
    uint64_t last = 0;
    uint64_t committed = 0;
    uint64_t synced = 0;  // on the leader's own disk
  };

  // A wait shorter than `wait_min` is never a stall.
  explicit StallWatch(absl::Duration wait_min) : wait_min_(wait_min) {}

  // Call it at short intervals of one leadership. Returns for how long the disk has stalled.
  std::optional<absl::Duration> Check(const Log& log, absl::Duration now) {
    if (log.last != newest_.index) newest_ = {log.last, now};
    if (log.synced >= followed_.index) {
      followed_ = newest_;
      timed_ = newest_;
      others_took_ = absl::InfiniteDuration();
    }
    if (log.synced >= followed_.index) return std::nullopt;
    // The first entry may have waited for a member that was away, so later ones are timed too.
    if (log.committed >= timed_.index) {
      others_took_ = std::min(others_took_, now - timed_.seen_at);
      timed_ = newest_;
    }
    const absl::Duration waited = now - followed_.seen_at;
    if (waited < wait_min_ || waited < kStallFactor * others_took_) return std::nullopt;
    return waited;
  }

 private:
  struct Seen {
    uint64_t index = 0;
    absl::Duration seen_at;
  };

  absl::Duration wait_min_;
  Seen newest_;
  Seen followed_;
  Seen timed_;                                             // `followed_` or a later entry
  absl::Duration others_took_ = absl::InfiniteDuration();  // the least since `followed_`
};

}  // namespace etcdd::server
