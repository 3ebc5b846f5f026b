#pragma once

// Recent revisions, for watches that are a little behind. Their records are the store's own.
//
// Confined to the loop.

#include <cstddef>
#include <cstdint>
#include <deque>

#include "mvcc/event.h"
#include "server/base/strand.h"

namespace etcdd::mvcc {

class EventRing {
 public:
  struct Entry {
    RevisionEvents events;
    size_t bytes = 0;  // about what it holds in memory; not counted far beyond the limit
    // Some previous pair is not in memory: a watch that wants it must be served from history.
    bool lacks_prev = false;
  };

  EventRing(size_t revisions_max, size_t bytes_max)
      : revisions_max_(revisions_max), bytes_max_(bytes_max) {}

  // Empties the ring; the next revision pushed is `next`.
  void Reset(int64_t next);
  // Requires: the revision is next(). The ring may be over its limits until Trim.
  const Entry& Push(RevisionEvents events);
  // Drops the oldest revisions to keep the limits; the newest too, if it alone is too large.
  // `disposer` frees those with many events.
  void Trim(base::Executor& disposer);

  // From the next revision on.
  void SetBytesMax(size_t bytes) { bytes_max_ = bytes; }

  // Revisions in [first, next) are here.
  int64_t first() const { return next_ - static_cast<int64_t>(revisions_.size()); }
  int64_t next() const { return next_; }
  // About what they hold in memory.
  size_t bytes() const { return bytes_; }
  // Requires: first() <= revision < next().
  const Entry& At(int64_t revision) const;

 private:
  const size_t revisions_max_;
  size_t bytes_max_;
  std::deque<Entry> revisions_;
  int64_t next_ = 0;
  size_t bytes_ = 0;
};

}  // namespace etcdd::mvcc
