#include "server/auth/permission_cache.h"

#include <algorithm>
#include <utility>

#include "proto/auth.pb.h"

namespace etcdd::auth {

void RangeSet::Add(const KeyRange& range) {
  mvcc::KeySpan added = mvcc::KeySpan::OfRange(range.key, range.range_end);
  if (added.empty()) return;  // holds no key; old members stored such
  ranges_.push_back(std::move(added));
}

void RangeSet::Merge() {
  std::ranges::sort(ranges_, {}, &mvcc::KeySpan::begin);
  std::vector<mvcc::KeySpan> merged;
  for (mvcc::KeySpan& range : ranges_) {
    if (merged.empty() || (!merged.back().end.empty() && merged.back().end < range.begin)) {
      merged.push_back(std::move(range));
    } else if (range.end.empty() || merged.back().EndsBefore(range.end)) {
      merged.back().end = std::move(range.end);
    }
  }
  ranges_ = std::move(merged);
}

bool RangeSet::Covers(const KeyRange& range) const {
  // The last range that begins at or before the key is the only one that can hold it.
  auto after = std::upper_bound(
      ranges_.begin(), ranges_.end(), range.key,
      [](std::string_view key, const mvcc::KeySpan& candidate) { return key < candidate.begin; });
  if (after == ranges_.begin()) return false;
  const mvcc::KeySpan& holder = *std::prev(after);
  if (holder.end.empty()) return true;
  if (range.range_end == kToTheEnd) return false;
  return range.key < holder.end && range.range_end <= holder.end;
}

std::vector<mvcc::KeySpan> RangeSet::PartsOf(const mvcc::KeySpan& span) const {
  std::vector<mvcc::KeySpan> parts;
  for (const mvcc::KeySpan& range : ranges_) {
    // No key is empty, so a range from "\0" on has the first one.
    mvcc::KeySpan part =
        span.Within({range.begin == std::string_view("\0", 1) ? "" : range.begin, range.end});
    if (!part.empty()) parts.push_back(std::move(part));
  }
  return parts;
}

void MergedPermissions::Add(const authpb::Permission& permission) {
  const KeyRange range{permission.key(), permission.range_end()};
  const auto type = permission.permtype();
  if (type == authpb::Permission::READ || type == authpb::Permission::READWRITE) reads.Add(range);
  if (type == authpb::Permission::WRITE || type == authpb::Permission::READWRITE) {
    writes.Add(range);
  }
}

}  // namespace etcdd::auth
