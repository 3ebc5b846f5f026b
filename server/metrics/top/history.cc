#include "server/metrics/top/history.h"

#include <algorithm>
#include <utility>

namespace etcdd::top {
namespace {

// Stretches that ended so long ago may share one of this length.
int64_t LengthAtAge(int64_t seconds) {
  if (seconds >= 600) return 600;
  return seconds >= 60 ? 60 : kShortestStretchSeconds;
}

void Age(int64_t seconds, std::vector<v1::TopWatcher>* watchers) {
  for (v1::TopWatcher& watcher : *watchers) {
    watcher.set_seconds_ago(watcher.seconds_ago() + static_cast<uint32_t>(seconds));
  }
}

}  // namespace

Summary& History::At(absl::Duration now) {
  const int64_t second = absl::ToInt64Seconds(now - start_);
  if (stretches_.empty() || second >= stretches_.back().end) {
    Coarsen(second);
    const int64_t begin = second - second % kShortestStretchSeconds;
    stretches_.push_back({begin, begin + kShortestStretchSeconds, {}});
  }
  return stretches_.back().summary;
}

void History::Coarsen(int64_t now) {
  while (!stretches_.empty() && stretches_.front().end <= now - kHistorySeconds) {
    stretches_.pop_front();
  }
  for (auto older = stretches_.begin(); stretches_.end() - older > 1;) {
    const Stretch& newer = older[1];
    const int64_t length = LengthAtAge(now - newer.end);
    if (older->begin / length != (newer.end - 1) / length) {
      ++older;
      continue;
    }
    Age(newer.end - older->end, &older->summary.watchers);
    older->summary.Merge(newer.summary);
    older->end = newer.end;
    older = stretches_.erase(older + 1) - 1;
  }
}

Summary History::Last(int64_t seconds, absl::Duration now) const {
  const int64_t second = absl::ToInt64Seconds(now - start_);
  int64_t begin = std::max<int64_t>(second - seconds, 0);
  int64_t end = 0;
  Summary all;
  for (const Stretch& stretch : stretches_) {
    if (stretch.end <= second - seconds) continue;
    begin = std::min(begin, stretch.begin);
    Age(stretch.end - std::exchange(end, stretch.end), &all.watchers);
    all.Merge(stretch.summary);
  }
  Age(second - (end - kShortestStretchSeconds), &all.watchers);
  all.seconds = static_cast<uint32_t>(std::max<int64_t>(second - begin, 1));
  return all;
}

}  // namespace etcdd::top
