#include "server/backup/archive/shipping/retention.h"

#include <algorithm>
#include <iterator>

#include "server/backup/archive/expiry.h"
#include "server/base/log.h"

namespace etcdd::archive {
namespace {

// A clock that is kept by NTP moves less than this between two looks.
constexpr absl::Duration kClockStepMax = absl::Minutes(1);
// Bases come a little later than they are due.
constexpr absl::Duration kBaseDelayMax = absl::Minutes(1);
// The loop makes the names in each round, and a store that deletes nothing has more each day.
constexpr size_t kExpiredPerRoundMax = 1000;

}  // namespace

Retention::Retention(const base::Clock* clock, absl::Duration retention,
                     absl::Duration base_interval)
    : clock_(*clock),
      retention_(retention),
      pause_max_(std::min(base_interval + base_interval / 8, retention) + kBaseDelayMax),
      steady_since_(clock->Wall()) {}

void Retention::OnTakeover(absl::Time last_entry) {
  last_entry_ = last_entry;
  takeover_ = clock_.Wall();
}

const Chain* Retention::Kept(const Timeline& timeline, const std::set<std::string>& whole_bases) {
  WatchClock();
  const absl::Time now = clock_.Wall();
  absl::Time later = now;
  if (has_jumped_ && later - steady_since_ < retention_) return nullptr;
  absl::Duration age;
  const auto kept =
      std::find_if(timeline.chains.rbegin(), timeline.chains.rend(), [&](const Chain& one) {
        const absl::Time written = AgeCountsFrom(timeline, one.base.end.time, now);
        age += TrustedTime(written, later);
        later = std::min(later, written);
        return age >= retention_ && one.proof.has_value() && whole_bases.contains(one.base.Name());
      });
  return kept == timeline.chains.rend() ? nullptr : &*kept;
}

std::vector<std::string> Retention::Expired(const Catalog& catalog, const Timeline& timeline,
                                            const std::set<std::string>& whole_bases) {
  std::vector<std::string> names;
  const Chain* kept = Kept(timeline, whole_bases);
  if (kept == nullptr) return names;
  // A test system with a short retention may have been restored from the live cluster's timeline.
  const absl::Time now = clock_.Wall();
  const absl::Duration age =
      std::max(retention_, TrustedTime(AgeCountsFrom(timeline, timeline.id.began, now), now));
  for (const Timeline* ancestor : ExpiredAncestors(catalog, timeline, age)) {
    std::ranges::move(NamesOf(*ancestor), std::back_inserter(names));
  }
  for (const File& file : FilesBefore(timeline, *kept)) {
    if (names.size() >= kExpiredPerRoundMax) break;
    names.push_back(file.Name());
  }
  return names;
}

void Retention::WatchClock() {
  const absl::Duration jump = clock_watch_.TakeStep();
  if (absl::AbsDuration(jump) <= kClockStepMax) return;
  has_jumped_ = true;
  steady_since_ = clock_.Wall();
  ETCDD_LOG(kWarn, "the clock has jumped; no backup is deleted for the time of --backup-retention",
            {{"jump", base::LogDuration(jump)}});
}

absl::Duration Retention::TrustedTime(absl::Time from, absl::Time to) const {
  if (to - from > pause_max_) from = std::max(from, steady_since_);
  const absl::Duration skipped = std::min(to, takeover_) - std::max(from, last_entry_);
  return std::max(to - from - std::max(skipped, absl::ZeroDuration()), absl::ZeroDuration());
}

}  // namespace etcdd::archive
