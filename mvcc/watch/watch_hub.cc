#include "mvcc/watch/watch_hub.h"

#include <algorithm>
#include <utility>

#include "mvcc/watch/catch_up.h"
#include "mvcc/watch/event_matcher.h"
#include "mvcc/watch/event_ring.h"
#include "mvcc/watch/history_pins.h"
#include "mvcc/watch/watch_state.h"
#include "server/base/check.h"

namespace etcdd::mvcc {
namespace {

// From this length on a live response waits for memory, as those of the past do.
constexpr size_t kLongResponseBytes = 64u << 10;

}  // namespace

WatchHub::WatchHub(WatchWorld world, const WatchHubOptions& options, int64_t revision)
    : state_(std::make_unique<WatchState>(std::move(world), options, revision)),
      catch_up_(std::make_unique<CatchUp>(state_.get())),
      pins_(std::make_unique<HistoryPins>(state_.get(), catch_up_.get())),
      matcher_(std::make_unique<EventMatcher<Watcher>>()) {}

WatchHub::~WatchHub() { ETCDD_CHECK(state_->streams.empty()); }

std::unique_ptr<WatchStream> WatchHub::NewStream(WatchSink* sink) {
  return std::make_unique<WatchStream>(state_.get(), catch_up_.get(), sink);
}

bool WatchHub::WantsEvents() const { return state_->watchers > 0; }

// Watches that came while the revisions were made read them from history, as later ones do.
void WatchHub::OnSilentRevisions(int64_t last) {
  ETCDD_CHECK(last > state_->current_revision);
  if (state_->watchers > 0) return OnRestore(last);
  state_->current_revision = last;
  state_->ring.Reset(last + 1);
}

void WatchHub::OnRevision(RevisionEvents events) {
  ETCDD_CHECK(events.revision == state_->current_revision + 1);
  if (state_->watchers == 0) return OnSilentRevisions(events.revision);
  state_->current_revision = events.revision;
  if (!events.unlisted.empty()) return LeaveToHistory(events.unlisted);
  const EventRing::Entry& entry = state_->ring.Push(std::move(events));
  if (!state_->synced.empty()) Distribute(entry.events, entry.lacks_prev);
  state_->ring.Trim(*state_->world.worker);
}

void WatchHub::Distribute(const RevisionEvents& revision, bool lacks_prev) {
  const auto all_found = matcher_->Match(revision, &state_->synced);
  if (all_found.empty()) return;
  const std::string header_field = state_->HeaderField(revision.revision);
  for (const auto& found : all_found) {
    Watcher* const watcher = found.member;
    WatchStream* const stream = watcher->stream;
    const EventMatch& match = matcher_->match(found);
    const OutgoingEvents events{match.runs(), match.SizeFor(watcher->filter)};
    const EventsSize& size = events.size;
    if (size.count == 0 || watcher->next_revision > revision.revision) continue;
    const bool is_long = size.bytes >= std::min(kLongResponseBytes, state_->options.fragment_bytes);
    const bool must_wait = !stream->writable() || (watcher->filter.prev_kv && lacks_prev) ||
                           (is_long && !state_->HasRoom());
    if (is_long && stream->IsTooLong(*watcher, size)) {
      state_->synced.Remove(watcher->range, watcher);
      stream->EndTooLong(watcher, revision.revision, size.bytes);
    } else if (must_wait || (is_long && !stream->Fits(size))) {
      // From history in parts, so that a slow client keeps nothing of the revision in memory.
      if (watcher->fragment && size.count > 1 && size.bytes > state_->PartBytes()) {
        watcher->reads_apart = true;
      }
      FallBehind(watcher, revision.revision);
    } else {
      stream->SendEvents(watcher, header_field, events);
    }
  }
  state_->bodies.Forget();
}

void WatchHub::LeaveToHistory(const std::vector<KeySpan>& spans) {
  const int64_t revision = state_->current_revision;
  state_->ring.Reset(revision + 1);
  for (const auto& [number, stream] : state_->streams) {
    for (const auto& [id, watcher] : stream->watchers()) {
      if (watcher->place != Watcher::Place::kSynced || watcher->next_revision > revision) continue;
      const KeyRange& range = watcher->range;
      const auto is_watched = [&range](const KeySpan& span) {
        if (range.single) return span.Contains(range.key);
        return !span.EndsBefore(range.key) && (range.end.empty() || span.begin < range.end);
      };
      if (std::none_of(spans.begin(), spans.end(), is_watched)) continue;
      FallBehind(watcher.get(), revision);
    }
  }
}

void WatchHub::OnHistoryEnd(int64_t last) {
  ETCDD_CHECK(last >= state_->current_revision);
  state_->history_end = last;
  catch_up_->OnHistoryEnd();
}

void WatchHub::OnCompaction(int64_t previous) { pins_->OnCompaction(previous); }

void WatchHub::FallBehind(Watcher* watcher, int64_t next_revision) {
  state_->synced.Remove(watcher->range, watcher);
  watcher->next_revision = next_revision;
  watcher->is_served = true;
  catch_up_->Add(watcher);
}

void WatchHub::OnRestore(int64_t revision) {
  ETCDD_CHECK(revision >= state_->current_revision);
  const int64_t next = state_->current_revision + 1;
  state_->current_revision = revision;
  state_->ring.Reset(revision + 1);
  for (const auto& [number, stream] : state_->streams) {
    for (const auto& [id, watcher] : stream->watchers()) {
      if (watcher->place != Watcher::Place::kSynced) continue;
      watcher->next_revision = std::max(watcher->next_revision, next);
      if (watcher->next_revision > revision) continue;
      FallBehind(watcher.get(), watcher->next_revision);
    }
  }
}

void WatchHub::SetRingBytesMax(size_t bytes) { state_->ring.SetBytesMax(bytes); }

void WatchHub::SetResponseBytesMax(size_t bytes) { state_->response_bytes_max = bytes; }

WatchStats WatchHub::stats() const {
  WatchStats stats;
  stats.streams = state_->streams.size();
  stats.watchers = state_->watchers;
  stats.watcher_bytes = state_->watcher_bytes;
  stats.slow_watchers = state_->watchers - state_->synced.size();
  stats.events_sent = state_->events_sent;
  stats.ring_bytes = state_->ring.bytes();
  stats.waits_for_memory = catch_up_->waits_for_memory();
  return stats;
}

std::vector<WatchHub::Lag> WatchHub::FurthestBehind(size_t count, size_t visited_max) const {
  const size_t behind = state_->watchers - state_->synced.size();
  std::vector<Lag> found;
  size_t visited = 0;
  for (const auto& [number, stream] : state_->streams) {
    if (found.size() == behind || visited > visited_max) break;
    for (const auto& [id, watcher] : stream->watchers()) {
      if (++visited > visited_max) break;
      const Watcher::Place place = watcher->place;
      if (place == Watcher::Place::kSynced || place == Watcher::Place::kDead) continue;
      found.emplace_back(state_->current_revision + 1 - watcher->next_revision, watcher.get());
    }
  }
  std::stable_sort(found.begin(), found.end(),
                   [](const Lag& a, const Lag& b) { return a.first > b.first; });
  found.resize(std::min(count, found.size()));
  return found;
}

void WatchHub::CheckInvariants() const {
  size_t watchers = 0;
  size_t synced = 0;
  for (const auto& [number, stream] : state_->streams) {
    size_t parked = 0;
    for (const auto& [id, watcher] : stream->watchers()) {
      ETCDD_CHECK(watcher->id == id && watcher->stream == stream);
      if (watcher->place == Watcher::Place::kDead) continue;
      ++watchers;
      ETCDD_CHECK((watcher->next_sub > 0) == stream->IsInParts(*watcher));
      if (watcher->place == Watcher::Place::kSynced) {
        ETCDD_CHECK(watcher->pinned == nullptr);
        ++synced;
      } else {
        ETCDD_CHECK(watcher->next_revision <= state_->current_revision);
        if (watcher->place == Watcher::Place::kParked) ++parked;
      }
    }
    ETCDD_CHECK(parked == stream->parked().size());
    ETCDD_CHECK(parked == 0 || !stream->writable() || catch_up_->IsWaking(*stream));
  }
  ETCDD_CHECK(watchers == state_->watchers && synced == state_->synced.size());
  ETCDD_CHECK(state_->ring.next() == state_->current_revision + 1);
}

}  // namespace etcdd::mvcc
