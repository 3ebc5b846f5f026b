#pragma once

// When each batch of entries was applied, and to which revision it led. The log has neither. Every
// member notes them until the archive has the entries, since any member may have to ship them.
//
// Confined to the loop.

#include <cstddef>
#include <cstdint>
#include <deque>
#include <vector>

#include "absl/time/time.h"

namespace etcdd::archive {

struct Mark {
  uint64_t index = 0;  // of the batch's last entry
  int64_t revision = 0;
  absl::Time time;
  bool is_late = false;  // as ArchivedEntry::time_is_late
};

class Marks {
 public:
  // 10 MiB. Beyond it, every two become one, and times get coarser.
  static constexpr size_t kCountMax = 1 << 18;

  // Requires: its index is not below the last one's.
  void Add(const Mark& mark);
  // Those before `index` become one late mark: the archive may lose entries that it had.
  void DropBefore(uint64_t index);

  // The mark of the batch that has this entry. Requires: a mark is at or behind `index`.
  const Mark& Of(uint64_t index) const { return *From(index); }
  // The marks of the batches that have these entries. Requires: the same of `last`.
  std::vector<Mark> Between(uint64_t first, uint64_t last) const;

 private:
  std::deque<Mark>::const_iterator From(uint64_t index) const;

  std::deque<Mark> marks_;  // by index
};

}  // namespace etcdd::archive
