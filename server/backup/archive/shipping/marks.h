#pragma once

// Remembers the time and the resulting revision of each applied batch, which the raft log lacks.
// Every member keeps these marks until the entries are archived, since it may have to upload them.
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
  // About 10 MiB. At this limit, pairs of marks are merged, and times become less precise.
  static constexpr size_t kCountMax = 1 << 18;

  // Requires: its index is not below the last one's.
  void Add(const Mark& mark);
  // Drops the marks before `index` except the last, whose time becomes an upper bound. That one is
  // needed if the archive loses entries and they are uploaded again.
  void DropBefore(uint64_t index);

  const Mark& last() const { return marks_.back(); }
  // The mark of the batch that contains this entry. Requires: a mark is at or after `index`.
  const Mark& Of(uint64_t index) const { return *From(index); }
  // The marks of the batches that contain these entries. Requires: a mark is at or after `last`.
  std::vector<Mark> Between(uint64_t first, uint64_t last) const;

 private:
  std::deque<Mark>::const_iterator From(uint64_t index) const;

  std::deque<Mark> marks_;  // by index
};

}  // namespace etcdd::archive
