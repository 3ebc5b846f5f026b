#pragma once

// Which events of a revision are for whom? Watchers of the same key or range share one answer, and
// the answer names runs of events. So the deletion of a million keys takes a few bytes here, and
// its time does not grow with the number of watchers of one range.
//
// Confined to its owner's thread.

#include <array>
#include <cstddef>
#include <cstdint>
#include <vector>

#include "absl/types/span.h"
#include "mvcc/event.h"
#include "mvcc/watch/watch_codec.h"
#include "mvcc/watch/watcher_group.h"

namespace etcdd::mvcc {

// The events [begin, end) of a revision.
struct EventRun {
  const RevisionEvents* revision = nullptr;
  uint32_t begin = 0;
  uint32_t end = 0;
  friend bool operator==(const EventRun&, const EventRun&) = default;
};

// What a watch wants of the events in its range.
struct EventFilter {
  bool no_put = false;
  bool no_delete = false;
  bool prev_kv = false;

  bool Wants(bool is_delete) const { return is_delete ? !no_delete : !no_put; }
  friend bool operator==(const EventFilter&, const EventFilter&) = default;
};

// How many events, and their length in a response.
struct EventsSize {
  size_t count = 0;
  size_t bytes = 0;
};

// The events of one revision in one key or range.
class EventMatch {
 public:
  // Keeps its memory.
  void Clear() {
    runs_.clear();
    sums_ = {};
  }
  // Requires: indices ascend.
  void Add(const RevisionEvents& revision, uint32_t index) {
    if (runs_.empty() || runs_.back().end != index) runs_.push_back({&revision, index, index});
    ++runs_.back().end;
    const Event& event = revision.events[index];
    Sum& sum = sums_[event.is_delete ? 1 : 0];
    ++sum.count;
    sum.bytes += WatchEventBytes(event.is_delete, event.kv.size(), 0);
    sum.bytes_with_prev += WatchEventBytes(event.is_delete, event.kv.size(), event.prev_kv.size());
  }

  absl::Span<const EventRun> runs() const { return runs_; }
  EventsSize SizeFor(const EventFilter& filter) const {
    EventsSize size;
    const auto add = [&](const Sum& sum) {
      size.count += sum.count;
      size.bytes += filter.prev_kv ? sum.bytes_with_prev : sum.bytes;
    };
    if (!filter.no_put) add(sums_[0]);
    if (!filter.no_delete) add(sums_[1]);
    return size;
  }

 private:
  struct Sum {
    size_t count = 0;
    size_t bytes = 0;
    size_t bytes_with_prev = 0;
  };

  std::vector<EventRun> runs_;
  std::array<Sum, 2> sums_;  // of puts, of deletions
};

// Member is a WatcherGroup's, with `int64_t touched_revision` and `size_t touched_index`, which
// belong to the matcher.
template <typename Member>
class EventMatcher {
 public:
  struct Found {
    Member* member;
    size_t match_index;
  };

  // The members that watch a key of the revision; valid until the next call, whatever happens to
  // the group. Requires: a member meets each revision once.
  absl::Span<const Found> Match(const RevisionEvents& revision, WatcherGroup<Member>* group) {
    found_.clear();
    size_t used = 0;
    for (uint32_t i = 0; i < revision.events.size(); ++i) {
      group->VisitLists(revision.events[i].key, [&](const std::vector<Member*>& members) {
        Member& first = *members.front();
        if (first.touched_revision != revision.revision) {
          first.touched_revision = revision.revision;
          first.touched_index = used++;
          if (matches_.size() < used) matches_.emplace_back();
          matches_[first.touched_index].Clear();
          for (Member* member : members) found_.push_back({member, first.touched_index});
        }
        matches_[first.touched_index].Add(revision, i);
      });
    }
    return found_;
  }
  const EventMatch& match(const Found& found) const { return matches_[found.match_index]; }

 private:
  std::vector<Found> found_;
  std::vector<EventMatch> matches_;  // kept for their memory
};

}  // namespace etcdd::mvcc
