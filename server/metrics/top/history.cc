#include "server/metrics/top/history.h"

#include <algorithm>
#include <utility>

namespace etcdd::top {
namespace {

// Intervals that ended so long ago may share one of this length.
int64_t LengthAtAge(int64_t seconds) {
  if (seconds >= 600) return 600;
  return seconds >= 60 ? 60 : kShortestIntervalSeconds;
}

void Age(int64_t seconds, std::vector<v1::TopWatcher>* watchers) {
  for (v1::TopWatcher& watcher : *watchers) {
    watcher.set_seconds_ago(watcher.seconds_ago() + static_cast<uint32_t>(seconds));
  }
}

}  // namespace

Summary& History::At(absl::Duration now) {
  const int64_t second = absl::ToInt64Seconds(now - start_);
  if (intervals_.empty() || second >= intervals_.back().end) {
    Coarsen(second);
    const int64_t begin = second - second % kShortestIntervalSeconds;
    intervals_.push_back({begin, begin + kShortestIntervalSeconds, {}});
  }
  return intervals_.back().summary;
}

void History::Coarsen(int64_t now) {
  while (!intervals_.empty() && intervals_.front().end <= now - kHistorySeconds) {
    intervals_.pop_front();
  }
  for (auto older = intervals_.begin(); intervals_.end() - older > 1;) {
    const Interval& newer = older[1];
    const int64_t length = LengthAtAge(now - newer.end);
    if (older->begin / length != (newer.end - 1) / length) {
      ++older;
      continue;
    }
    Age(newer.end - older->end, &older->summary.watchers);
    older->summary.Merge(newer.summary);
    older->end = newer.end;
    older = intervals_.erase(older + 1) - 1;
  }
}

Summary History::Last(int64_t seconds, absl::Duration now) const {
  const int64_t second = absl::ToInt64Seconds(now - start_);
  int64_t begin = std::max<int64_t>(second - seconds, 0);
  int64_t end = 0;
  Summary all;
  for (const Interval& interval : intervals_) {
    if (interval.end <= second - seconds) continue;
    begin = std::min(begin, interval.begin);
    Age(interval.end - std::exchange(end, interval.end), &all.watchers);
    all.Merge(interval.summary);
  }
  Age(second - (end - kShortestIntervalSeconds), &all.watchers);
  all.seconds = static_cast<uint32_t>(std::max<int64_t>(second - begin, 1));
  return all;
}

}  // namespace etcdd::top
