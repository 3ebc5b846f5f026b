#pragma once

// Tells a leader that its own disk stalls while those of the others work.
//
// It follows one fresh entry at a time. The disk stalls when the others have committed that entry
// or a later one without the leader, and the leader has needed several times as long and still
// lacks it. Where all disks are slow the others take long as well, so the leadership does not go
// round. Where all disks jitter the others may be fast by chance, so their usual time counts too.

#include <algorithm>
#include <cstdint>
#include <optional>

#include "absl/time/time.h"

namespace etcdd::server {

// An entry waits for up to one earlier sync, so equal disks differ by a factor of two.
inline constexpr int kStallFactor = 4;

class StallWatch {
 public:
  struct Log {
    uint64_t last = 0;  // these three are indexes of the leader's log
    uint64_t committed = 0;
    uint64_t synced = 0;  // on the leader's own disk
    // The voters that answer heartbeats are a quorum without the leader.
    bool others_have_quorum = true;
  };

  // A wait shorter than `wait_min` is never a stall.
  explicit StallWatch(absl::Duration wait_min) : wait_min_(wait_min) {}

  // Call it at short intervals of one leadership. Returns for how long the disk has stalled.
  std::optional<absl::Duration> Check(const Log& log, absl::Duration now) {
    if (log.last != newest_.index) newest_ = {log.last, now};
    if (log.synced >= followed_.index) {
      const absl::Duration own = is_following_ ? now - followed_.seen_at : absl::ZeroDuration();
      const absl::Duration took = std::min({others_took_, own, wait_min_});
      others_usual_ += (took - others_usual_) / (took > others_usual_ ? 2 : kEntriesInUsualTime);
      followed_ = newest_;
      timed_ = newest_;
      others_took_ = absl::InfiniteDuration();
    }
    is_following_ = log.synced < followed_.index;
    if (!is_following_) return std::nullopt;
    // The first entry may have waited for another member's disk, so later ones are timed too.
    if (log.committed >= timed_.index) {
      others_took_ = std::min(others_took_, now - timed_.seen_at);
      timed_ = newest_;
    } else if (!log.others_have_quorum) {
      timed_.seen_at = now;  // the wait for an absent member says nothing about disks
    }
    const absl::Duration waited = now - followed_.seen_at;
    const absl::Duration others = std::max(others_took_, others_usual_);
    if (waited < wait_min_ || waited < kStallFactor * others) return std::nullopt;
    return waited;
  }

 private:
  // The usual time rises sooner than it falls: a needless transfer delays every client.
  static constexpr int kEntriesInUsualTime = 8;

  struct Seen {
    uint64_t index = 0;
    absl::Duration seen_at;
  };

  absl::Duration wait_min_;
  Seen newest_;
  Seen followed_;
  bool is_following_ = false;  // the leader lacked `followed_` at the last check
  Seen timed_;                 // `followed_` or a later entry
  absl::Duration others_took_ = absl::InfiniteDuration();  // the least since `followed_`
  absl::Duration others_usual_;                            // a recent mean; at most `wait_min_`
};

}  // namespace etcdd::server
