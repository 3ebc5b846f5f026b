#include "mvcc/watch/revision_map.h"

#include <algorithm>
#include <string_view>
#include <utility>

#include "mvcc/record.h"
#include "server/base/status_macros.h"

namespace etcdd::mvcc {
namespace {

// A scan of so many records costs about as much as a new scan's seek.
constexpr int64_t kRecordsPerMark = 32;
// Each range is looked up in each run.
constexpr size_t kRunsMax = 256;

}  // namespace

absl::StatusOr<std::shared_ptr<const RevisionMap>> RevisionMap::Read(const HistoryReader& history,
                                                                     int64_t revision) {
  auto map = std::make_shared<RevisionMap>();
  std::vector<Run>& runs = map->runs_;
  const auto add = [&](Revision at, bool /*is_delete*/, std::string_view record) {
    const auto fields = DecodeRecord(record);
    const bool begins_run = !fields || runs.empty() || fields->key <= runs.back().last_key;
    // The reader of the part reports a damaged record.
    if (!fields || (begins_run && runs.size() == kRunsMax)) {
      map->unmapped_from_ = at.sub;
      return false;
    }
    Run& run = begins_run ? runs.emplace_back() : runs.back();
    if (begins_run || at.sub - run.marks.back().sub >= kRecordsPerMark) {
      run.marks.push_back({std::string(fields->key), at.sub});
    }
    run.last_key = fields->key;
    run.end = at.sub + 1;
    return true;
  };
  ETCDD_RETURN_IF_ERROR(history.Scan({revision, 0}, revision, add));
  return map;
}

std::vector<RevisionMap::Part> RevisionMap::PartsFor(
    const std::vector<const KeyRange*>& ranges) const {
  std::vector<Part> parts;
  for (const Run& run : runs_) {
    const auto first_above = [&run](const std::string& key) {
      return std::ranges::upper_bound(run.marks, key, {}, &Mark::key);
    };
    for (const KeyRange* range : ranges) {
      if (range->key > run.last_key) continue;
      const auto above_key = first_above(range->key);
      auto behind = above_key;
      if (!range->single) behind = range->end.empty() ? run.marks.end() : first_above(range->end);
      if (behind == run.marks.begin()) continue;
      parts.push_back({above_key == run.marks.begin() ? above_key->sub : (above_key - 1)->sub,
                       behind == run.marks.end() ? run.end : behind->sub});
    }
  }
  if (unmapped_from_ != INT64_MAX) parts.push_back({unmapped_from_, INT64_MAX});
  std::ranges::sort(parts, {}, &Part::begin);
  std::vector<Part> joined;
  for (const Part& part : parts) {
    if (joined.empty() || part.begin > joined.back().end) {
      joined.push_back(part);
    } else {
      joined.back().end = std::max(joined.back().end, part.end);
    }
  }
  return joined;
}

}  // namespace etcdd::mvcc
