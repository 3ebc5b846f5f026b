#pragma once

// Tells a leader that its own disk stalls while those of the others work.
//
// It follows one fresh entry at a time. The disk stalls when the others have committed that entry
// without the leader, and the leader has needed several times as long and still lacks it. Where all
// disks are slow the others take long as well, so the leadership does not go round.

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
      others_took_.reset();
    }
    if (log.synced >= followed_.index || log.committed < followed_.index) return std::nullopt;
    const absl::Duration waited = now - followed_.seen_at;
    if (!others_took_.has_value()) others_took_ = waited;
    if (waited < wait_min_ || waited < kStallFactor * *others_took_) return std::nullopt;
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
  std::optional<absl::Duration> others_took_;  // for `followed_`
};

}  // namespace etcdd::server
