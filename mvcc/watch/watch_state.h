#pragma once

// What the parts of the watch hub share: the current revision, the ring, the synced watchers, and
// the world outside. Internal to the hub; confined to the loop.

#include <cstdint>
#include <list>
#include <map>
#include <memory>
#include <string>

#include "absl/types/span.h"
#include "mvcc/watch/event_bodies.h"
#include "mvcc/watch/event_matcher.h"
#include "mvcc/watch/event_ring.h"
#include "mvcc/watch/watch_hub.h"
#include "mvcc/watch/watcher_group.h"

namespace etcdd::mvcc {

// A watch: a cursor into the sequence of revisions, never a buffer.
struct Watcher {
  enum class Place {
    kSynced,   // in WatchState::synced: every event up to the current revision is handed over
    kParked,   // behind, and its stream takes no more for now
    kRecent,   // behind, waits to be served from the ring
    kOld,      // behind, waits to be served from history
    kReading,  // behind, its piece of history is being read
    kHeld,     // behind, and history does not have its next revision yet
    kEnding,   // behind, and its next revision is too long; waits for a later one to name
    kDead,     // ended by a compaction; only its id is still taken (WATCH-020)
  };

  // WATCH-035, WATCH-036: nothing at or below the current revision is still to come.
  bool MayProgress(int64_t current_revision) const {
    return place == Place::kSynced && start_revision <= current_revision;
  }

  // Fixed after construction.
  WatchStream* stream = nullptr;
  int64_t id = 0;
  KeyRange range;
  int64_t start_revision = 0;  // as asked for; 0: from now on
  EventFilter filter;
  bool progress_notify = false;
  bool fragment = false;

  Place place = Place::kSynced;
  // No event below it is still to be sent. Only grows. While synced it does not move along: then
  // it is the smaller bound of what may be sent at all.
  int64_t next_revision = 0;
  // Above 0: the events of next_revision before this sub revision have left in fragments.
  int64_t next_sub = 0;
  // Behind for previous pairs that are only on disk: served from history, whatever the ring has.
  bool needs_history = false;
  // Much of next_revision is for it: it reads that from history, only with watchers that are alike.
  bool reads_apart = false;
  // An event was sent since the last progress tick.
  bool had_event = false;
  // next_revision is too long for all who read it: so many kinds of watchers share its next read.
  uint32_t sharer_kinds_max = UINT32_MAX;
  // The history it reads while a compaction has overtaken it (history_pins.h); else null.
  std::shared_ptr<const HistoryReader> pinned;
  int pinned_seconds = 0;
  // It has been sent events, or has fallen behind after it was synced.
  bool is_served = false;

  size_t group_index = 0;                    // kSynced
  std::list<Watcher*>::iterator queue_place;  // kParked, kRecent, kOld, kHeld, kEnding
  uint32_t reading_index = 0;                 // kReading
  uint32_t too_long_bytes = 0;                // kEnding
  // EventMatcher's.
  int64_t touched_revision = 0;
  size_t touched_index = 0;
};

// Events on their way to one watcher.
struct OutgoingEvents {
  absl::Span<const EventRun> runs;  // before its filter
  EventsSize size;                  // after it
  int64_t compact_revision = 0;     // see EventBodies::Form
  bool more = false;                // they end inside a revision; for watches with fragments only
  const base::Reply* encoded = nullptr;  // in place of `runs`; for watches without fragments only
};

struct WatchState {
  WatchState(WatchWorld the_world, const WatchHubOptions& the_options, int64_t revision);

  // Field 1 of a WatchResponse at `revision`.
  std::string HeaderField(int64_t revision) const;
  bool HasRoom() const { return world.has_room == nullptr || world.has_room(); }
  // A watch with fragments gets a longer revision in parts of about this length, each when its
  // client has taken the one before.
  size_t PartBytes() const;
  // The events of one revision in one response, for a sink that holds them `copies` times.
  size_t RevisionBytesMax(size_t copies) const;

  const WatchWorld world;
  const WatchHubOptions options;
  int64_t current_revision;  // the last one distributed; only grows
  int64_t history_end = INT64_MAX;  // EventObserver::OnHistoryEnd
  size_t response_bytes_max;
  EventRing ring;
  EventBodies bodies;
  WatcherGroup<Watcher> synced;
  // By number, in the order they were opened.
  std::map<uint64_t, WatchStream*> streams;
  uint64_t last_stream_number = 0;
  size_t watchers = 0;  // all but dead ones
  size_t watcher_bytes = 0;
  uint64_t events_sent = 0;
};

}  // namespace etcdd::mvcc
