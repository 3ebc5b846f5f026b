#pragma once

// The summaries of the last hour. The last minute has one for each ten seconds, the last ten
// minutes one for each minute, and the rest one for each ten minutes.
//
// Times are those of Clock::Monotonic. Not thread-safe.

#include <cstddef>
#include <cstdint>
#include <deque>

#include "absl/time/time.h"
#include "server/metrics/top/summary.h"

namespace etcdd::top {

inline constexpr int64_t kHistorySeconds = 3600;
inline constexpr int64_t kShortestIntervalSeconds = 10;

class History {
 public:
  explicit History(absl::Duration start) : start_(start) {}

  // Returns the summary that counts the load at `now`. Valid until the next call.
  Summary& At(absl::Duration now);
  // Merges all intervals that overlap the last `seconds`, so the result may cover a longer time.
  Summary Last(int64_t seconds, absl::Duration now) const;

  size_t intervals() const { return intervals_.size(); }

 private:
  // In seconds since start_.
  struct Interval {
    int64_t begin = 0;
    int64_t end = 0;
    Summary summary;  // the ages of its watchers are as of kShortestIntervalSeconds before `end`
  };

  void Coarsen(int64_t now);

  const absl::Duration start_;
  std::deque<Interval> intervals_;  // oldest first; a time without load has none
};

}  // namespace etcdd::top
