#include "server/upkeep/history_plan.h"

#include <algorithm>
#include <span>

#include "server/base/check.h"

namespace etcdd::server {
namespace {

using Sample = HistorySamples::Sample;
using LimitKind = HistoryLimit::Kind;

// Shares of a limit. All are below the share at which the health report warns, and the rest takes
// the writes that arrive until the compaction has finished.
constexpr double kLeaderCompactsFrom = 0.75;
constexpr double kFollowerCompactsFrom = 0.78;
constexpr double kCompactsTo = 0.70;
// If a compaction frees a smaller share, history is not the cause, unless even less is free.
constexpr double kFreedMin = 0.02;

double Real(uint64_t bytes) { return static_cast<double>(bytes); }

uint64_t UsedBytes(LimitKind kind, const HistoryUsage& usage) {
  return kind == LimitKind::kQuota ? usage.all_bytes : usage.index_bytes + usage.lease_bytes;
}

double FreedBytes(LimitKind kind, const HistorySamples& samples, const Sample& sample) {
  const HistorySize freed = samples.FreedAt(sample);
  return Real(kind == LimitKind::kQuota ? freed.bytes : freed.index_bytes);
}

std::optional<EarlyCompaction> DecideForLimit(const HistorySamples& samples,
                                              const HistoryLimit& limit, double from_share) {
  const std::span<const Sample> old = samples.old();
  const double capacity = limit.capacity_bytes;
  const double used = Real(UsedBytes(limit.kind, samples.usage()));
  if (old.empty() || used < from_share * capacity) return std::nullopt;

  const auto freed_at = [&](const Sample& each) { return FreedBytes(limit.kind, samples, each); };
  const double wanted = std::min(used - kCompactsTo * capacity, freed_at(old.back()));
  // The history may compress less than the live data, so the least gain assumes no compression.
  const double worthwhile = std::min(kFreedMin * Real(limit.limit_bytes), capacity - used);
  if (wanted <= 0 || wanted < worthwhile) return std::nullopt;

  const auto after = std::ranges::lower_bound(old, wanted, {}, freed_at);
  ETCDD_CHECK(after != old.end());
  const absl::Duration kept = samples.now() - after->at;
  const auto up_to = [&](int64_t revision) {
    if (limit.kind == LimitKind::kQuota || revision == old.back().revision) {
      return EarlyCompaction{revision, limit, kept};
    }
    // A compaction keeps the keys that its own revision has deleted.
    const auto next = std::ranges::upper_bound(old, revision, {}, &Sample::revision);
    return EarlyCompaction{revision + 1, limit, samples.now() - next->at};
  };
  // One delete may hold all that memory. A member that refuses keys cannot wait for several tries.
  if (limit.kind == LimitKind::kKeyMemory && used > capacity) return up_to(after->revision);
  // Between two samples all revisions count as equally large. So do those before the first one.
  const bool is_first = after == old.begin();
  const int64_t from = is_first ? samples.usage().compact_revision : (after - 1)->revision;
  const double freed_from = is_first ? 0 : freed_at(*(after - 1));
  const double spared_share = (freed_at(*after) - wanted) / (freed_at(*after) - freed_from);
  const auto spared =
      static_cast<int64_t>(spared_share * static_cast<double>(after->revision - from));
  return up_to(after->revision - spared);
}

}  // namespace

std::vector<HistoryLimit> UpdateLimits(const std::vector<HistoryLimit>& earlier,
                                       const std::vector<MemberSize>& members,
                                       const HistoryUsage& usage) {
  std::vector<HistoryLimit> limits;
  for (const MemberSize& member : members) {
    for (const HistoryLimit& limit : earlier) {
      const bool is_known = limit.kind == LimitKind::kQuota ? member.size_bytes > 0
                                                            : member.key_bytes_max.has_value();
      if (limit.member_id == member.member_id && !is_known) limits.push_back(limit);
    }
    if (member.size_bytes > 0 && member.quota_bytes > 0) {
      // A member that reports more than the store has is still removing an earlier compaction.
      const double compression = std::max(1.0, Real(usage.all_bytes) / Real(member.size_bytes));
      limits.push_back({LimitKind::kQuota, member.member_id, member.quota_bytes, member.size_bytes,
                        Real(member.quota_bytes) * compression});
    }
    if (const uint64_t bytes_max = member.key_bytes_max.value_or(0); bytes_max > 0) {
      limits.push_back({LimitKind::kKeyMemory, member.member_id, bytes_max,
                        UsedBytes(LimitKind::kKeyMemory, usage), Real(bytes_max)});
    }
  }
  return limits;
}

std::optional<EarlyCompaction> DecideEarlyCompaction(const HistorySamples& samples,
                                                     const std::vector<HistoryLimit>& limits,
                                                     CompactorRole role) {
  const double from_share =
      role == CompactorRole::kLeader ? kLeaderCompactsFrom : kFollowerCompactsFrom;
  const auto fullness = [&samples](const HistoryLimit& limit) {
    return Real(UsedBytes(limit.kind, samples.usage())) / limit.capacity_bytes;
  };
  std::optional<EarlyCompaction> furthest;
  for (const HistoryLimit& limit : limits) {
    const std::optional<EarlyCompaction> early = DecideForLimit(samples, limit, from_share);
    if (!early) continue;
    if (!furthest || early->revision > furthest->revision ||
        (early->revision == furthest->revision && fullness(limit) > fullness(furthest->limit))) {
      furthest = early;
    }
  }
  return furthest;
}

}  // namespace etcdd::server
