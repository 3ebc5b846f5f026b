#include "mvcc/watch/event_ring.h"

#include <utility>

#include "server/base/check.h"

namespace etcdd::mvcc {
namespace {

// An event's own structures, about.
constexpr size_t kEventOverheadBytes = 192;
// To free so many takes some hundred microseconds.
constexpr size_t kEventsFreedHereMax = 4096;

}  // namespace

void EventRing::Reset(int64_t next) {
  revisions_.clear();
  bytes_ = 0;
  next_ = next;
}

const EventRing::Entry& EventRing::Push(RevisionEvents events) {
  ETCDD_CHECK(events.revision == next_ && !events.events.empty());
  Entry& entry = revisions_.emplace_back();
  entry.events = std::move(events);
  for (const Event& event : entry.events.events) {
    entry.lacks_prev |= event.prev_kv.empty() && event.prev_revision.main > 0;
    if (entry.bytes > bytes_max_) continue;  // it will not stay
    const size_t records = event.kv.size() + event.prev_kv.size();
    // The heap rounds a block up by a quarter at most.
    entry.bytes += kEventOverheadBytes + records + records / 4;
  }
  bytes_ += entry.bytes;
  ++next_;
  return entry;
}

void EventRing::Trim(base::Executor& disposer) {
  while (revisions_.size() > revisions_max_ || bytes_ > bytes_max_) {
    bytes_ -= revisions_.front().bytes;
    std::vector<Event>& events = revisions_.front().events.events;
    if (events.size() > kEventsFreedHereMax) disposer.Post([freed = std::move(events)] {});
    revisions_.pop_front();
  }
}

const EventRing::Entry& EventRing::At(int64_t revision) const {
  ETCDD_CHECK(first() <= revision && revision < next_);
  return revisions_[static_cast<size_t>(revision - first())];
}

}  // namespace etcdd::mvcc
