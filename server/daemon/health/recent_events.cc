#include "server/daemon/health/recent_events.h"

#include <algorithm>
#include <cstddef>
#include <utility>

#include "absl/strings/str_cat.h"

namespace etcdd::server {
namespace {

// Any disk stalls once in a while.
constexpr uint32_t kRepeatedStallsMin = 3;

}  // namespace

void RecentEvents::Update(const Counters& counters) {
  if (minutes_.empty() || counters.now - minutes_.back().began >= absl::Minutes(1)) {
    minutes_.push_back({counters.now});
  }
  while (counters.now - minutes_.front().began > absl::Hours(1)) minutes_.pop_front();
  Minute& minute = minutes_.back();
  if (const uint64_t leaders = counters.leaders_seen - last_.leaders_seen; leaders > 0) {
    // The first leader does not count, and neither does one that is found again in its term.
    minute.elections +=
        std::min(leaders - (leader_term_ == 0 ? 1 : 0), counters.term - leader_term_);
    leader_term_ = counters.term;
  }
  minute.disk_stalls += counters.disk_stalls - last_.disk_stalls;
  minute.slowest_sync_seconds = std::max(minute.slowest_sync_seconds, TakeSlowestSync());
  last_ = counters;
}

double RecentEvents::TakeSlowestSync() {
  const std::vector<double>& bounds = syncs_.bounds();
  const double sum = syncs_.sum();
  const double all = sum - std::exchange(sync_sum_, sum);
  double slowest = 0;
  for (size_t i = 0; i < sync_counts_.size(); ++i) {
    const uint64_t count = syncs_.count(i);
    if (std::exchange(sync_counts_[i], count) == count) continue;
    // No sync is longer than all of them together. That sum may lag behind the counts.
    slowest = std::max(all, i == 0 ? 0 : bounds[i - 1]);
    if (i < bounds.size()) slowest = std::min(slowest, bounds[i]);
  }
  return slowest;
}

v1::LastHour RecentEvents::Sum() const {
  v1::LastHour hour;
  hour.set_uptime_seconds(absl::ToInt64Seconds(last_.now - started_));
  for (const Minute& each : minutes_) {
    hour.set_elections(hour.elections() + static_cast<uint32_t>(each.elections));
    hour.set_disk_stalls(hour.disk_stalls() + static_cast<uint32_t>(each.disk_stalls));
    hour.set_slowest_sync_seconds(
        std::max(hour.slowest_sync_seconds(), static_cast<float>(each.slowest_sync_seconds)));
  }
  return hour;
}

void RecentEvents::Report(base::Conditions* out) const {
  const uint32_t stalls = Sum().disk_stalls();
  if (stalls < kRepeatedStallsMin) return;
  out->push_back(
      {base::ConditionKind::kDiskStallsRepeat, absl::StrCat("it has stalled ", stalls, " times")});
}

}  // namespace etcdd::server
