#include "server/member/requests/quota_changes.h"

#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "server/base/log.h"

namespace etcdd::server {
namespace {

constexpr absl::Duration kQuotaLookInterval = absl::Milliseconds(500);
constexpr int kRefusalAgeMax = 10;  // in looks
// A prefix that keeps touching its limit must not fill the log.
constexpr absl::Duration kBelowQuotaDelay = absl::Seconds(3);
constexpr size_t kQuotaConditionsMax = 3;

// Refused writes often leave the use just below the limit. So a refusal counts at least once, and
// then for a few seconds, unless the limit changes or the use falls. Without a limit: none.
apply::QuotaUse ReachedLimit(const apply::PrefixQuotas& quotas, const apply::PrefixQuota& quota) {
  const auto uses = quotas.UseOf(quota);
  apply::QuotaUse& refusal = quota.last_refusal;
  if (refusal.limit != 0 && quota.refusal_age++ > 0) {
    const apply::QuotaUse& at = uses[refusal.resource];
    const bool has_eased = at.limit != refusal.limit || at.use < refusal.use;
    if (has_eased || quota.refusal_age > kRefusalAgeMax) refusal = {};
  }
  for (const apply::QuotaUse& at : uses) {
    if (at.limit != 0 && at.use >= at.limit) return at;
  }
  return refusal;
}

// One for each limit: itself, or what counts against it.
std::vector<base::Metrics::Sample> LimitSamples(const apply::PrefixQuotas& quotas, bool of_use) {
  std::vector<base::Metrics::Sample> samples;
  for (const apply::PrefixQuota& quota : quotas.all()) {
    for (const apply::QuotaUse& at : quotas.UseOf(quota)) {
      if (at.limit == 0) continue;
      samples.push_back({{{"mode", quota.record.limits().warn_only() ? "warn" : "refuse"},
                          {"prefix", apply::PrefixText(quota.prefix)},
                          {"resource", at.name()}},
                         static_cast<double>(of_use ? at.use : at.limit)});
    }
  }
  return samples;
}

std::vector<base::Metrics::Sample> RefusalSamples(const apply::PrefixQuotas& quotas) {
  std::vector<base::Metrics::Sample> samples;
  samples.reserve(quotas.all().size());
  for (const apply::PrefixQuota& quota : quotas.all()) {
    samples.push_back(
        {{{"prefix", apply::PrefixText(quota.prefix)}}, static_cast<double>(quota.refusals)});
  }
  return samples;
}

}  // namespace

QuotaChanges::QuotaChanges(const Parts& parts) : parts_(parts) { AddMetrics(); }

void QuotaChanges::Set(const v1::QuotaSetRequest& request, Done done, const auth::AuthInfo& who) {
  if (!parts_.store->knows_sizes()) {
    return done(absl::FailedPreconditionError(
                    "etcdserver: this member still measures its values after an upgrade; try again "
                    "when it logs \"measured the values\""),
                {});
  }
  v1::QuotaChange change;
  change.set_prefix(request.prefix());
  *change.mutable_limits() = request.limits();
  change.DiscardUnknownFields();  // only some releases would store them
  auto propose = [member = parts_.member, body = change.SerializeAsString(), who,
                  done = std::move(done)](absl::Status status, const base::Reply&) mutable {
    if (!status.ok()) return done(std::move(status), {});
    member->Propose(apply::RequestKind::kQuotaChange, body, std::move(done), Proposer::kAnyone,
                    who);
  };
  const bool is_first = parts_.cluster->feature_level() < apply::kQuotaFeatureLevel;
  if (!is_first && !request.raise_feature_level()) return propose(absl::OkStatus(), {});
  // Quotas can still be changed beside a member that supports no reserves, or while one is down.
  auto fall_back = [versions = parts_.versions, propose = std::move(propose)](
                       absl::Status status, const base::Reply&) mutable {
    if (!absl::IsFailedPrecondition(status)) return propose(std::move(status), {});
    versions->Require(apply::kQuotaFeatureLevel, std::move(propose));
  };
  parts_.versions->Require(apply::kReserveFeatureLevel, std::move(fall_back));
}

void QuotaChanges::Remove(const std::string& prefix, Done done, const auth::AuthInfo& who) {
  // Below that level the entry would stop members that do not know it.
  if (parts_.cluster->feature_level() < apply::kQuotaFeatureLevel) {
    return done(apply::NoSuchQuota(prefix), {});
  }
  v1::QuotaChange change;
  change.set_prefix(prefix);
  parts_.member->Propose(apply::RequestKind::kQuotaChange, change.SerializeAsString(),
                         std::move(done), Proposer::kAnyone, who);
}

void QuotaChanges::OnTick() {
  const absl::Duration now = parts_.clock->Monotonic();
  if (now < next_look_ || parts_.store->batch_open() || !parts_.store->knows_sizes()) return;
  next_look_ = now + kQuotaLookInterval;
  details_.clear();
  for (const apply::PrefixQuota& quota : parts_.quotas->all()) {
    const apply::QuotaUse at = ReachedLimit(*parts_.quotas, quota);
    if (at.limit == 0) continue;
    const std::string prefix = apply::PrefixText(quota.prefix);
    const bool warns = quota.record.limits().warn_only();
    details_.insert(
        warns ? details_.end() : details_.begin(),
        absl::StrCat("The quota of prefix \"", prefix, warns ? "\" would refuse" : "\" refuses",
                     " writes: it uses ", at.use, " of ", at.limit, " ", at.name(), "."));
    if (!at_limit_.insert_or_assign(prefix, now).second) continue;
    ETCDD_LOG(kWarn, "a prefix has reached its quota",
              {{"prefix", prefix},
               {"resource", at.name()},
               {"use", at.use},
               {"limit", at.limit},
               {"warn-only", warns}});
  }
  std::erase_if(at_limit_, [now](const auto& seen) {
    if (now < seen.second + kBelowQuotaDelay) return false;
    ETCDD_LOG(kInfo, "a prefix is below its quota again", {{"prefix", seen.first}});
    return true;
  });
}

void QuotaChanges::Report(base::Conditions* conditions) const {
  for (size_t at = 0; at < details_.size() && at < kQuotaConditionsMax; ++at) {
    conditions->push_back({base::ConditionKind::kQuotaExceeded, details_[at]});
  }
  if (details_.size() <= kQuotaConditionsMax) return;
  absl::StrAppend(&conditions->back().detail, " In all, ", details_.size(), " are at a limit.");
}

void QuotaChanges::AddMetrics() {
  // The page may still be asked for when this member is gone.
  const auto while_alive = [this](auto read) {
    return [alive = lifetime_.token(), quotas = parts_.quotas, read] {
      return alive ? read(*quotas) : std::vector<base::Metrics::Sample>();
    };
  };
  parts_.registry->AddGaugeFamily(
      "etcdd_quota_limit", "Limit of a prefix that has a quota.",
      while_alive([](const auto& quotas) { return LimitSamples(quotas, /*of_use=*/false); }));
  parts_.registry->AddGaugeFamily(
      "etcdd_quota_used", "What counts against that limit.",
      while_alive([](const auto& quotas) { return LimitSamples(quotas, /*of_use=*/true); }));
  parts_.registry->AddCounterFamily("etcdd_quota_refusals_total",
                                    "Requests to this member that the quota of a prefix refused.",
                                    while_alive(RefusalSamples));
}

}  // namespace etcdd::server
