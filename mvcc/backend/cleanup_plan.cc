#include "mvcc/backend/cleanup_plan.h"

#include <algorithm>
#include <utility>

namespace etcdd::mvcc {
namespace {

// The manual's disk rule has space for files of twice the quota. The rest of that is for a step.
constexpr double kFileBytesPerQuotaByte = 1.75;
// A few flushes must fit, however small the quota is.
constexpr uint64_t kGarbageLimitBytesMin = 128 << 20;
// Less garbage than this part of the live data is too expensive to remove, also on a full disk.
constexpr uint64_t kLiveBytesPerGarbageByteMax = 20;

// In shares of the limit: pacing fades out between these two, and then puts are slowed.
constexpr double kFullyPacedUpTo = 0.5;
constexpr double kPutsSlowedFrom = 0.875;
// Puts go on during a long step, so that a queue of a few MiB does not time out.
constexpr uint64_t kPutBytesPerSecondMin = 1 << 20;

// Small tables are joined into regions of this part of the live data, within these bounds.
constexpr uint64_t kRegionParts = 32;
constexpr uint64_t kRegionBytesMin = 2 << 20;
constexpr uint64_t kRegionBytesMax = 16 << 20;
// So many files in a region, or in level 0, are joined although they have no garbage.
constexpr uint64_t kSmallFilesMax = 16;
// Steps should stay below this size, so that they need little time and disk space.
constexpr uint64_t kStepBytesMax = 64 << 20;
// A rewrite that copies less than this share of its region goes before a large merge too.
constexpr double kCheapShare = 1.0 / 3;

double Ratio(uint64_t part, uint64_t whole) {
  return static_cast<double>(part) / static_cast<double>(std::max<uint64_t>(whole, 1));
}

// Neighbouring tables that are rewritten together. Regions leave no gaps between them.
struct Region {
  std::string first;
  const TableState* last_table = nullptr;
  bool is_merged = false;  // its records are in the last level
  uint64_t oldest_file = UINT64_MAX;
  uint64_t files = 0;
  uint64_t bytes = 0;
  uint64_t copied_bytes = 0;  // by a rewrite
  uint64_t growth_bytes = 0;
  uint64_t unmerged_garbage_bytes = 0;

  double copied_share() const { return Ratio(copied_bytes, bytes); }
};

std::string KeyAfter(const std::string& key) { return key + '\0'; }

class Planner {
 public:
  explicit Planner(const CleanupState& state) : state_(state) {
    for (const TableState& table : state.tables) {
      live_bytes_ += table.live_bytes();
      garbage_bytes_ += table.garbage_bytes + table.unmerged_garbage_bytes;
      if (table.level == 0) ++level0_tables_;
      const bool has_unmerged_records = table.level < kRecordsLevel && table.first_record;
      if (table.level == 0 || has_unmerged_records) unmerged_bytes_ += table.bytes;
      if (!has_unmerged_records) continue;
      if (table.level == 0) level0_record_bytes_ += table.merge_bytes;
      if (!first_unmerged_ || table.first_record < first_unmerged_) {
        first_unmerged_ = table.first_record;
      }
    }
    FindRegions();
  }

  CleanupPlan Plan() const {
    CleanupPlan plan;
    for (CleanupStep& step : DueSteps()) {
      if (step.written_bytes >= state_.disk_bytes) {
        plan.awaits_disk_space = true;
        continue;
      }
      plan.step = std::move(step);
      plan.pressure = {GarbageLimit(), garbage_bytes_ + level0_record_bytes_};
      break;
    }
    return plan;
  }

  std::optional<CleanupStep> Merge() const {
    if (level0_tables_ == 0 && !first_unmerged_) return std::nullopt;
    CleanupStep step{.kind = CleanupStep::kMergeDeletions, .last = state_.tables.back().last_key};
    for (const Region& region : regions_) {
      if (!region.is_merged) step.cuts.push_back(region.first);
    }
    if (first_unmerged_) {
      step.kind = CleanupStep::kMergeRecords;
      step.first = step.cuts.front();
      step.cuts.push_back(KeyAfter(step.last));
    }
    // Without deletions the new tables overlap nothing, and move down as they are.
    bool overlaps = false;
    for (const TableState& table : state_.tables) {
      if (table.level == 0 || !table.first_record) step.written_bytes += table.merge_bytes;
      overlaps = overlaps || (table.level == 0 && table.has_deletions);
    }
    if (!overlaps) step.written_bytes = 0;
    // With them, the merge can take a later flush along. Its records must move down too.
    if (overlaps && first_unmerged_) step.last = std::max<std::string>(step.last, "\xff");
    return step;
  }

 private:
  uint64_t GarbageLimit() const {
    const auto data = static_cast<double>(std::max(state_.quota_bytes, live_bytes_));
    const uint64_t by_quota = static_cast<uint64_t>(kFileBytesPerQuotaByte * data) - live_bytes_;
    const uint64_t by_disk = state_.disk_bytes / 2 + garbage_bytes_ / 2;
    return std::min(std::max(by_quota, kGarbageLimitBytesMin),
                    std::max(by_disk, live_bytes_ / kLiveBytesPerGarbageByteMax));
  }

  void FindRegions() {
    const uint64_t region_bytes =
        std::min(std::clamp(live_bytes_ / kRegionParts, kRegionBytesMin, kRegionBytesMax),
                 state_.disk_bytes / 2);
    for (const TableState& table : state_.tables) {
      if (!table.first_record) continue;
      const bool is_merged = !first_unmerged_ || table.last_key < *first_unmerged_;
      const uint64_t copied_bytes = table.bytes - table.garbage_bytes;
      if (regions_.empty() || regions_.back().is_merged != is_merged || table.is_kept ||
          regions_.back().last_table->is_kept ||
          regions_.back().copied_bytes + copied_bytes > region_bytes) {
        std::string first = regions_.empty() ? "" : KeyAfter(regions_.back().last_table->last_key);
        regions_.push_back({.first = std::move(first), .is_merged = is_merged});
      }
      Region& region = regions_.back();
      region.last_table = &table;
      region.oldest_file = std::min(region.oldest_file, table.oldest_file);
      region.files += table.files;
      region.bytes += table.bytes;
      region.copied_bytes += copied_bytes;
      region.growth_bytes += table.growth_bytes;
      region.unmerged_garbage_bytes += table.unmerged_garbage_bytes;
    }
  }

  // The rule of this file. Near the limit, the limit takes the place of the live data.
  bool IsWorthCopying(uint64_t copied_bytes, const Region& region) const {
    const double share_max = Ratio(garbage_bytes_, std::min(live_bytes_, GarbageLimit()));
    return Ratio(copied_bytes, region.bytes) <
           std::min(share_max, 1 - 0.5 / kLiveBytesPerGarbageByteMax);
  }

  bool IsDue(const Region& region) const {
    return IsWorthCopying(region.copied_bytes, region) ||
           (region.files >= kSmallFilesMax && region.copied_bytes <= kRegionBytesMax) ||
           (region.copied_bytes < region.bytes && region.oldest_file <= state_.defragment_up_to);
  }

  // In the order of their priority.
  std::vector<CleanupStep> DueSteps() const {
    std::vector<const Region*> due;
    bool is_merge_due = level0_tables_ >= kSmallFilesMax || unmerged_bytes_ >= kRegionBytesMax;
    for (const Region& region : regions_) {
      if (region.is_merged && IsDue(region)) due.push_back(&region);
      if (region.is_merged && region.unmerged_garbage_bytes == 0) continue;
      is_merge_due |= IsWorthCopying(region.copied_bytes - region.unmerged_garbage_bytes, region);
    }
    std::ranges::stable_sort(due, {}, &Region::copied_share);
    std::vector<CleanupStep> steps;
    steps.reserve(due.size() + 1);
    for (const Region* region : due) steps.push_back(Rewrite(*region));
    // Only a merge makes more rewrites due, so the two take turns. But a merge takes all of
    // level 0, which must not grow large while a long row of rewrites runs.
    double share_before_merge = 1;
    if (level0_record_bytes_ > kStepBytesMax) share_before_merge = kCheapShare;
    if (level0_tables_ >= 2 * kSmallFilesMax || level0_record_bytes_ > state_.disk_bytes / 2) {
      share_before_merge = 0;
      is_merge_due = true;
    }
    if (const auto merge = Merge(); merge && is_merge_due) {
      const auto later =
          std::ranges::lower_bound(due, share_before_merge, {}, &Region::copied_share);
      steps.insert(steps.begin() + (later - due.begin()), *merge);
    }
    return steps;
  }

  CleanupStep Rewrite(const Region& region) const {
    const TableState& table = *region.last_table;
    CleanupStep step{.first = region.first,
                     .last = table.last_key,
                     .cuts = {region.first, KeyAfter(table.last_key)},
                     .written_bytes = region.copied_bytes + region.growth_bytes};
    if (step.written_bytes < std::min(kStepBytesMax, state_.disk_bytes)) return step;
    if (table.split_keys.empty()) return step;
    // RocksDB takes level 0 along, so a split has the cuts and the cost of a merge too.
    const CleanupStep merge = Merge().value_or(CleanupStep());
    step.kind = CleanupStep::kSplit;
    step.written_bytes = table.merge_bytes + merge.written_bytes;
    step.cuts.insert(step.cuts.end(), table.split_keys.begin(), table.split_keys.end());
    step.cuts.insert(step.cuts.end(), merge.cuts.begin(), merge.cuts.end());
    step.cuts.push_back(KeyAfter(state_.tables.back().last_key));
    std::ranges::sort(step.cuts);
    return step;
  }

  const CleanupState& state_;
  uint64_t live_bytes_ = 0;
  // Without pinned garbage: a client that reads slowly must not slow down the writers.
  uint64_t garbage_bytes_ = 0;
  uint64_t level0_tables_ = 0;
  uint64_t level0_record_bytes_ = 0;  // a merge may write them once more
  uint64_t unmerged_bytes_ = 0;
  std::optional<std::string> first_unmerged_;  // of the records above the last level
  std::vector<Region> regions_;
};

}  // namespace

double GarbagePressure::PacedShare() const {
  const double left = kPutsSlowedFrom - Ratio(used_bytes, limit_bytes);
  return std::clamp(left / (kPutsSlowedFrom - kFullyPacedUpTo), 0.0, 1.0);
}

uint64_t GarbagePressure::PutBytesPerSecondMax() const {
  if (PacedShare() > 0) return UINT64_MAX;
  // Each second may use half of what is left, so the rate settles at that of the cleanup.
  return std::max(kPutBytesPerSecondMin, (limit_bytes - std::min(limit_bytes, used_bytes)) / 2);
}

void KeepGrowingTables(uint64_t grown_bytes_max, uint64_t newer_bytes,
                       std::vector<TableState>* tables) {
  uint64_t bytes = newer_bytes;
  for (const TableState& table : *tables) bytes += table.live_bytes() + table.growth_bytes;
  if (bytes < grown_bytes_max) return;
  for (TableState& table : *tables) {
    if (table.growth_bytes == 0) continue;
    table.is_kept = true;
    table.pinned_garbage_bytes +=
        std::exchange(table.garbage_bytes, 0) + std::exchange(table.unmerged_garbage_bytes, 0);
  }
}

CleanupPlan PlanCleanup(const CleanupState& state) { return Planner(state).Plan(); }

std::optional<CleanupStep> MergeStep(const CleanupState& state) { return Planner(state).Merge(); }

}  // namespace etcdd::mvcc
