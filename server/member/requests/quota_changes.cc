#include "server/member/requests/quota_changes.h"

#include <algorithm>
#include <array>
#include <utility>
#include <vector>

#include "server/apply/quota_messages.h"
#include "server/base/log.h"

namespace etcdd::server {
namespace {

constexpr absl::Duration kQuotaLookInterval = absl::Seconds(5);

struct QuotaResource {
  const char* name;
  uint64_t mvcc::Usage::*use;
  uint64_t apply::QuotaLimits::*limit;
};
constexpr std::array<QuotaResource, 3> kQuotaResources = {{
    {"bytes", &mvcc::Usage::bytes, &apply::QuotaLimits::bytes},
    {"keys", &mvcc::Usage::keys, &apply::QuotaLimits::keys},
    {"history_bytes", &mvcc::Usage::history_bytes, &apply::QuotaLimits::history_bytes},
}};

// One for each limit: itself, or what counts against it.
std::vector<base::Metrics::Sample> LimitSamples(const apply::PrefixQuotas& quotas, bool of_use) {
  std::vector<base::Metrics::Sample> samples;
  for (const apply::PrefixQuota& quota : quotas.all()) {
    const mvcc::Usage use = of_use ? quotas.UseOf(quota) : mvcc::Usage();
    for (const QuotaResource& resource : kQuotaResources) {
      const uint64_t limit = quota.limits.*resource.limit;
      if (limit == 0) continue;
      samples.push_back({{{"mode", quota.limits.warn_only ? "warn" : "refuse"},
                          {"prefix", apply::PrefixText(quota.prefix)},
                          {"resource", resource.name}},
                         static_cast<double>(of_use ? use.*resource.use : limit)});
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

void QuotaChanges::Set(const std::string& prefix, const apply::QuotaLimits& limits, Done done,
                       const auth::AuthInfo& who) {
  if (!parts_.store->knows_sizes()) {
    return done(absl::FailedPreconditionError(
                    "etcdserver: this member still measures its values after an upgrade; try again "
                    "when it logs \"measured the values\""),
                {});
  }
  v1::QuotaChange change;
  change.set_prefix(prefix);
  *change.mutable_limits() = apply::ToMessage(limits);
  auto propose = [member = parts_.member, body = change.SerializeAsString(), who,
                  done = std::move(done)](absl::Status status, const base::Reply&) mutable {
    if (!status.ok()) return done(std::move(status), {});
    member->Propose(apply::RequestKind::kQuotaChange, body, std::move(done), Proposer::kAnyone,
                    who);
  };
  parts_.versions->Require(apply::kQuotaFeatureLevel, std::move(propose));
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
  std::set<std::string> at_limit;
  for (const apply::PrefixQuota& quota : parts_.quotas->all()) {
    const mvcc::Usage use = parts_.quotas->UseOf(quota);
    const auto* const reached = std::ranges::find_if(kQuotaResources, [&](const auto& resource) {
      const uint64_t limit = quota.limits.*resource.limit;
      return limit != 0 && use.*resource.use >= limit;
    });
    const std::string prefix = apply::PrefixText(quota.prefix);
    const bool was_at_limit = at_limit_.contains(quota.prefix);
    if (reached == kQuotaResources.end()) {
      if (was_at_limit) ETCDD_LOG(kInfo, "a prefix is below its quota again", {{"prefix", prefix}});
      continue;
    }
    at_limit.insert(quota.prefix);
    if (was_at_limit) continue;
    ETCDD_LOG(kWarn, "a prefix has reached its quota",
              {{"prefix", prefix},
               {"resource", reached->name},
               {"use", use.*reached->use},
               {"limit", quota.limits.*reached->limit},
               {"warn-only", quota.limits.warn_only}});
  }
  at_limit_ = std::move(at_limit);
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
