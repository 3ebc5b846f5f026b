#include "server/member/cluster/standbys.h"

#include <utility>
#include <vector>

#include "server/base/log.h"
#include "server/health/advice.h"
#include "server/member/local_member.h"

namespace etcdd::server {

Standbys::Standbys(LocalMember* member, const ClusterFacts* facts)
    : member_(*member), facts_(*facts) {
  if (!member_.options().standby) return;
  member_.metrics().registry.AddGaugeFamily("etcdd_standby_lag_seconds",
                                            "This standby has every write that is older than this.",
                                            [alive = lifetime_.token(), this] {
                                              using Samples = std::vector<base::Metrics::Sample>;
                                              if (!alive || !member_.is_standby()) return Samples();
                                              return Samples{{{}, absl::ToDoubleSeconds(Lag())}};
                                            });
}

void Standbys::OnTick() {
  const std::set<uint64_t> earlier = std::exchange(ids_, {});
  for (const MemberFacts& one : facts_.members) {
    if (one.is_reachable ? one.is_standby : earlier.contains(one.id)) ids_.insert(one.id);
  }
  if (member_.is_standby()) MeasureLag();
}

std::vector<uint64_t> Standbys::Ids() const {
  std::vector<uint64_t> ids = member_.cluster().Learners();
  std::erase_if(ids, [this](uint64_t id) { return !ids_.contains(id); });
  return ids;
}

void Standbys::AddVitals(v1::Vitals* vitals) const {
  if (!member_.is_standby()) return;
  vitals->set_is_standby(true);
  vitals->set_standby_lag_seconds(
      complete_until_.has_value() ? static_cast<float>(absl::ToDoubleSeconds(Lag())) : -1.0F);
}

void Standbys::OnHashCompared(int64_t revision, bool differs) {
  if (revision < compared_revision_) return;
  compared_revision_ = revision;
  if (std::exchange(differs_, differs) == differs) return;
  if (differs) {
    ETCDD_LOG(kError, "this standby holds other data than the voters, and refuses requests",
              {{"revision", revision}, {"see", kPageOnReplacing}});
  } else {
    ETCDD_LOG(kInfo, "this standby holds the voters' data again", {{"revision", revision}});
  }
}

bool Standbys::is_corrupt() const { return differs_ && member_.is_standby(); }

absl::Duration Standbys::Lag() const {
  return member_.clock().Monotonic() - complete_until_.value_or(-absl::InfiniteDuration());
}

void Standbys::MeasureLag() {
  const Timeouts timeouts = member_.options().timeouts();
  const bool is_behind =
      complete_until_.has_value() && Lag() > timeouts.Silence() + timeouts.election;
  if (!std::exchange(has_warned_, is_behind) && is_behind) {
    ETCDD_LOG(kWarn, "this standby is behind; a failover may lose later writes",
              {{"has-all-writes-until",
                absl::FormatTime(member_.clock().Wall() - Lag(), absl::UTCTimeZone())},
               {"revision", member_.store().revision()}});
  }
  const absl::Duration now = member_.clock().Monotonic();
  if (now < next_read_ || !member_.ready() || !member_.has_leader()) return;
  next_read_ = absl::InfiniteDuration();
  member_.LinearizableRead([this, timeouts, began = now](const absl::Status& read) {
    if (read.ok()) complete_until_ = began;
    next_read_ = began + timeouts.ReadRetry();
  });
}

}  // namespace etcdd::server
