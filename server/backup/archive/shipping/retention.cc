#include "server/backup/archive/shipping/retention.h"

#include <algorithm>
#include <utility>

#include "server/base/log.h"

namespace etcdd::archive {
namespace {

// A clock that is kept by NTP moves less than this between two looks.
constexpr absl::Duration kClockStepMax = absl::Minutes(1);
// Bases come a little later than they are due.
constexpr absl::Duration kBaseDelayMax = absl::Minutes(1);

}  // namespace

Retention::Retention(const base::Clock* clock, absl::Duration retention,
                     absl::Duration base_interval)
    : clock_(*clock),
      retention_(retention),
      pause_max_(std::min(base_interval + base_interval / 8, retention) + kBaseDelayMax),
      monotonic_zero_(clock->Wall() - clock->Monotonic()),
      steady_since_(clock->Wall()) {}

std::vector<File> Retention::Expired(const Timeline& timeline) {
  WatchClock();
  absl::Time later = clock_.Wall();
  if (has_jumped_ && later - steady_since_ < retention_) return {};
  absl::Duration age;
  const auto kept =
      std::find_if(timeline.chains.rbegin(), timeline.chains.rend(), [&](const Chain& one) {
        age += TrustedTime(one.base.end.time, later);
        later = std::min(later, one.base.end.time);
        return age >= retention_ && one.proof.has_value();
      });
  if (kept == timeline.chains.rend()) return {};
  const uint64_t first = kept->base.end.index;
  std::vector<File> expired;
  using List = std::vector<File> Generation::*;
  for (const List list : {&Generation::bases, &Generation::proofs, &Generation::hashes,
                          &Generation::spare_logs, &Generation::logs}) {
    for (const Generation& generation : timeline.generations) {
      for (const File& file : generation.*list) {
        // The log file that ends at the base stays: it may be the one that a shipper continues.
        const bool is_proof = file.kind == FileKind::kProof;
        if ((is_proof ? file.previous_index : file.end.index) < first) expired.push_back(file);
      }
    }
  }
  return expired;
}

void Retention::WatchClock() {
  const absl::Time now = clock_.Wall();
  const absl::Time zero = now - clock_.Monotonic();
  const absl::Duration jump = zero - std::exchange(monotonic_zero_, zero);
  if (absl::AbsDuration(jump) <= kClockStepMax) return;
  has_jumped_ = true;
  steady_since_ = now;
  ETCDD_LOG(kWarn, "the clock has jumped; no backup is deleted for the time of --backup-retention",
            {{"jump", base::LogDuration(jump)}});
}

absl::Duration Retention::TrustedTime(absl::Time from, absl::Time to) const {
  if (to - from > pause_max_) from = std::max(from, steady_since_);
  return std::max(to - from, absl::ZeroDuration());
}

}  // namespace etcdd::archive
