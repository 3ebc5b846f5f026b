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
inline constexpr int64_t kShortestStretchSeconds = 10;
inline constexpr size_t kStretchesMax = 26;

class History {
 public:
  explicit History(absl::Duration start) : start_(start) {}

  // Where the load at `now` belongs. Valid until the next call.
  Summary& At(absl::Duration now);
  // All stretches that reach into the last `seconds`, so it may cover more than was asked for.
  Summary Last(int64_t seconds, absl::Duration now) const;

  size_t stretches() const { return stretches_.size(); }

 private:
  // In seconds since start_.
  struct Stretch {
    int64_t begin = 0;
    int64_t end = 0;
    Summary summary;  // the ages of its watchers are as of kShortestStretchSeconds before `end`
  };

  void Coarsen(int64_t now);

  const absl::Duration start_;
  std::deque<Stretch> stretches_;  // oldest first; a time without load has none
};

}  // namespace etcdd::top
