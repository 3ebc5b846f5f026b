#include "server/upkeep/history_plan.h"

#include <algorithm>

#include "server/base/check.h"

namespace etcdd::server {
namespace {

using Sample = HistorySamples::Sample;

// Shares of the quota. Both are below the share at which the health report warns, and the rest
// takes the writes that arrive until the compaction has finished.
constexpr double kCompactsFrom = 0.75;
constexpr double kCompactsTo = 0.70;
// If a compaction frees a smaller share, history is not the cause.
constexpr double kFreedMin = 0.02;
// Old samples are at least this part of the history apart, which limits their number.
constexpr uint64_t kOldSampleParts = 256;

double Real(uint64_t bytes) { return static_cast<double>(bytes); }

// The quota as uncompressed bytes. A member that reports more than the store has is still removing
// an earlier compaction.
double UncompressedQuota(const MemberSize& member, const HistoryUsage& usage) {
  return Real(member.quota_bytes) * std::max(1.0, Real(usage.all_bytes) / Real(member.size_bytes));
}

}  // namespace

void HistorySamples::Add(absl::Duration now, const HistoryUsage& usage) {
  grown_bytes_ += usage.history_bytes - std::min(usage.history_bytes, usage_.history_bytes);
  usage_ = usage;
  recent_.push_back({now, usage.revision, grown_bytes_});
  for (; recent_.size() > 1 && recent_.front().at <= now - retention_min_; recent_.pop_front()) {
    if (old_.size() > 1 && old_.back().grown_bytes - old_[old_.size() - 2].grown_bytes <=
                               usage.history_bytes / kOldSampleParts) {
      old_.pop_back();
    }
    old_.push_back(recent_.front());
  }
  while (!old_.empty() && old_.front().revision <= usage.compact_revision) old_.pop_front();
}

std::optional<EarlyCompaction> DecideEarlyCompaction(const HistorySamples& samples,
                                                     const std::vector<MemberSize>& members) {
  const HistoryUsage& usage = samples.usage();
  const MemberSize* fullest = nullptr;
  for (const MemberSize& member : members) {
    if (member.quota_bytes == 0 || member.size_bytes == 0) continue;
    if (!fullest || UncompressedQuota(member, usage) < UncompressedQuota(*fullest, usage)) {
      fullest = &member;
    }
  }
  if (fullest == nullptr || samples.old().empty()) return std::nullopt;
  const double quota = UncompressedQuota(*fullest, usage);
  if (Real(usage.all_bytes) < kCompactsFrom * quota) return std::nullopt;

  const auto freed_at = [&](const Sample& sample) {
    return Real(usage.history_bytes) - Real(samples.grown_bytes() - sample.grown_bytes);
  };
  const double wanted =
      std::min(Real(usage.all_bytes) - kCompactsTo * quota, freed_at(samples.old().back()));
  if (wanted < kFreedMin * quota) return std::nullopt;

  const auto after = std::ranges::lower_bound(samples.old(), wanted, {}, freed_at);
  ETCDD_CHECK(after != samples.old().end());
  // Between two samples all revisions count as equally large. So do those before this process.
  const bool is_first = after == samples.old().begin();
  const int64_t from = is_first ? usage.compact_revision : (after - 1)->revision;
  const double freed_from = is_first ? 0 : freed_at(*(after - 1));
  const double spared_share = (freed_at(*after) - wanted) / (freed_at(*after) - freed_from);
  const auto spared =
      static_cast<int64_t>(spared_share * static_cast<double>(after->revision - from));
  return EarlyCompaction{after->revision - spared, *fullest, samples.now() - after->at};
}

}  // namespace etcdd::server
