#include "server/backup/archive/shipping/marks.h"

#include <algorithm>
#include <iterator>

#include "server/base/check.h"

namespace etcdd::archive {

void Marks::Add(const Mark& mark) {
  if (!marks_.empty() && marks_.back().index == mark.index) return;
  ETCDD_CHECK(marks_.empty() || marks_.back().index < mark.index);
  if (marks_.size() == kCountMax) {
    for (size_t i = 0; i < kCountMax / 2; ++i) {
      marks_[i] = marks_[2 * i + 1];
      marks_[i].is_late = true;
    }
    marks_.resize(kCountMax / 2);
  }
  marks_.push_back(mark);
}

void Marks::DropBefore(uint64_t index) {
  while (marks_.size() > 1 && marks_[1].index < index) marks_.pop_front();
  marks_.front().is_late |= marks_.front().index < index;
}

std::vector<Mark> Marks::Between(uint64_t first, uint64_t last) const {
  return {From(first), std::next(From(last))};
}

std::deque<Mark>::const_iterator Marks::From(uint64_t index) const {
  const auto found = std::partition_point(marks_.begin(), marks_.end(),
                                          [&](const Mark& mark) { return mark.index < index; });
  ETCDD_CHECK(found != marks_.end());
  return found;
}

}  // namespace etcdd::archive
