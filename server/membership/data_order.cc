#include "server/membership/data_order.h"

#include <algorithm>
#include <tuple>

#include "absl/numeric/int128.h"
#include "server/base/check.h"

namespace etcdd::membership {
namespace {

// Whether `one` has every committed entry of `other`, which has the same history. A longer log does
// not prove that: it may end with entries of a deposed leader.
bool HasEntriesOf(const DataCopy& one, const DataCopy& other) {
  if (one.term != 0 && other.term != 0) {
    return std::tie(one.term, one.index) >= std::tie(other.term, other.index);
  }
  return (one.term == 0 ? one.index : one.commit_index) >= other.index;
}

DataOrder OrderOf(bool is_newer, bool is_older, DataOrder otherwise) {
  if (is_newer == is_older) return otherwise;
  return is_newer ? DataOrder::kNewer : DataOrder::kOlder;
}

}  // namespace

DataOrder CompareData(const DataCopy& one, const DataCopy& other) {
  if (one.history == other.history) {
    const bool has_all = HasEntriesOf(one, other);
    return OrderOf(has_all, HasEntriesOf(other, one),
                   has_all ? DataOrder::kSame : DataOrder::kUnordered);
  }
  return OrderOf(one.replaced.contains(other.history), other.replaced.contains(one.history),
                 OrderOf(one.has_writes, other.has_writes, DataOrder::kUnordered));
}

std::optional<int64_t> NextRevision(int64_t from, int64_t step, int64_t highest, int64_t margin) {
  ETCDD_CHECK(step > 0);
  const absl::int128 distance = std::max<absl::int128>(absl::int128(highest) + margin - from, 0);
  const absl::int128 next = from + (distance / step + 1) * step;
  if (next + step > INT64_MAX) return std::nullopt;
  return static_cast<int64_t>(next);
}

}  // namespace etcdd::membership
