#include "server/auth/role_index.h"

#include <algorithm>
#include <cstddef>
#include <string>
#include <utility>

#include "absl/functional/function_ref.h"
#include "proto/auth.pb.h"

namespace etcdd::auth {
namespace {

using Range = RoleIndex::Range;
using Ranges = absl::Span<const Range>;

// Extends `range` by `next`. Returns false if there is a gap after `range`.
bool Extend(Range* range, const Range& next) {
  if (!range->end.empty() && range->end < next.begin) return false;
  if (next.end.empty() || range->EndsBefore(next.end)) range->end = next.end;
  return true;
}

std::vector<Range> Merged(std::vector<Range> ranges) {
  std::ranges::sort(ranges, {}, &Range::begin);
  size_t count = 0;
  for (const Range& range : ranges) {
    if (count == 0 || !Extend(&ranges[count - 1], range)) ranges[count++] = range;
  }
  return {ranges.data(), ranges.data() + count};
}

// Visits the ranges of all roles from `key` on, ordered by their first keys, while `visit` returns
// true.
void ForEachRange(RoleIndexes roles, Access access, std::string_view key,
                  absl::FunctionRef<bool(const Range&)> visit) {
  std::vector<Ranges> heap;
  for (const RoleIndex* role : roles) {
    if (const Ranges rest = role->From(access, key); !rest.empty()) heap.push_back(rest);
  }
  const auto is_later = [](Ranges a, Ranges b) { return a.front().begin > b.front().begin; };
  std::make_heap(heap.begin(), heap.end(), is_later);
  while (!heap.empty() && visit(heap.front().front())) {
    std::pop_heap(heap.begin(), heap.end(), is_later);
    heap.back().remove_prefix(1);
    if (heap.back().empty()) {
      heap.pop_back();
    } else {
      std::push_heap(heap.begin(), heap.end(), is_later);
    }
  }
}

}  // namespace

RoleIndex::RoleIndex(const authpb::Role& role) {
  using authpb::Permission;
  size_t ends_bytes = 0;
  for (const Permission& permission : role.keypermission()) {
    if (permission.range_end().empty()) ends_bytes += permission.key().size() + 1;
  }
  ends_.resize(ends_bytes, '\0');
  char* next_end = ends_.data();
  for (const Permission& permission : role.keypermission()) {
    Range range{permission.key(), permission.range_end()};
    if (range.end.empty()) {
      range.end = {next_end, range.begin.size() + 1};
      next_end = std::copy(range.begin.begin(), range.begin.end(), next_end) + 1;
    } else if (range.end == kToTheEnd) {
      range.end = {};
    }
    if (range.EndsBefore(range.begin)) continue;  // old members stored ranges without a key
    // An undefined type permits nothing (AUTH-016).
    const auto type = permission.permtype();
    if (type == Permission::READ || type == Permission::READWRITE) reads_.push_back(range);
    if (type == Permission::WRITE || type == Permission::READWRITE) writes_.push_back(range);
  }
  reads_ = Merged(std::move(reads_));
  writes_ = Merged(std::move(writes_));
}

Ranges RoleIndex::From(Access access, std::string_view key) const {
  const Ranges all = access == Access::kRead ? reads_ : writes_;
  const auto is_before = [key](const Range& range) { return range.EndsBefore(key); };
  return absl::MakeConstSpan(std::partition_point(all.begin(), all.end(), is_before), all.end());
}

uint64_t RoleIndex::bytes() const {
  return (reads_.capacity() + writes_.capacity()) * sizeof(Range) + ends_.capacity();
}

bool Permits(RoleIndexes roles, Access access, const KeyRange& range) {
  const auto reaches_end = [&range](const Range& held) {
    return held.end.empty() || (range.range_end != kToTheEnd && range.range_end <= held.end);
  };
  const Range* first = nullptr;
  for (const RoleIndex* role : roles) {
    const Ranges rest = role->From(access, range.key);
    if (rest.empty() || range.key < rest.front().begin) continue;
    first = rest.data();
    if (reaches_end(*first)) return true;
  }
  if (first == nullptr) return false;
  Range joined = *first;
  ForEachRange(roles, access, first->end,
               [&](const Range& next) { return Extend(&joined, next) && !reaches_end(joined); });
  return reaches_end(joined);
}

std::vector<mvcc::KeySpan> PermittedParts(RoleIndexes roles, Access access,
                                          const mvcc::KeySpan& span) {
  std::vector<Range> joined;
  ForEachRange(roles, access, span.begin, [&](const Range& next) {
    if (joined.empty() || !Extend(&joined.back(), next)) joined.push_back(next);
    return !span.EndsBefore(next.begin);
  });
  std::vector<mvcc::KeySpan> parts;
  for (Range& range : joined) {
    // No key is empty, so a range from "\0" on has the first one.
    if (range.begin == std::string_view("\0", 1)) range.begin = {};
    mvcc::KeySpan part = span.Within({std::string(range.begin), std::string(range.end)});
    if (!part.empty()) parts.push_back(std::move(part));
  }
  return parts;
}

}  // namespace etcdd::auth
