#pragma once

// Judges progress. A *stretch* is a time in which one healthy majority exists and no misfortune
// begins or ends (health_log.h). In each stretch that majority must agree on a leader; once it has
// followed one for a while, it must answer requests, end leases and take snapshots in time.
//
// Pure functions over what was recorded.

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "absl/time/time.h"
#include "tests/sim/history.h"

namespace etcdd::sim {

// The limits, in election timeouts.
inline constexpr int kTimeoutsToElect = 20;    // votes may split several times
inline constexpr int kTimeoutsToCatchUp = 3;   // under one leader, before the others count
inline constexpr int kTimeoutsToAnswer = 3;    // a read, a write or a renewal
inline constexpr int kTimeoutsToExpire = 3;    // after the lease's time
inline constexpr int kTimeoutsToSnapshot = 3;  // after it is due

// The healthy majority at one moment.
struct HealthSample {
  struct Member {
    uint64_t applied = 0;
    uint64_t snapshot = 0;        // the index of the newest one on its disk
    uint64_t snapshot_count = 0;  // its flag
    std::vector<int64_t> leases;
  };
  absl::Duration time;
  absl::Duration election_timeout;  // the longest of any member
  uint64_t term = 0;                // in which all follow one of them; 0: they do not
  std::map<int, Member> members;    // by index; the same in a whole stretch
};

using Stretch = std::vector<HealthSample>;

// What was judged, by the name of its probe.
using ProgressFacts = std::map<std::string, int64_t>;

// Texts of what is wrong; empty: nothing. `facts` may be null.
std::vector<std::string> CheckProgress(const History& history,
                                       const std::vector<Stretch>& stretches,
                                       ProgressFacts* facts = nullptr);

}  // namespace etcdd::sim
