#include "mvcc/watch/catch_up.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "server/base/api_error.h"
#include "server/base/check.h"

namespace etcdd::mvcc {
namespace {

using Place = Watcher::Place;

// They are at the same place, and want the same from there on.
bool Alike(const Watcher& a, const Watcher& b) {
  return a.next_revision == b.next_revision && a.next_sub == b.next_sub && a.filter == b.filter &&
         a.fragment == b.fragment && a.range == b.range;
}

// Puts watchers that are alike side by side, so that their responses are encoded once.
bool IsBefore(const Watcher* a, const Watcher* b) {
  const auto order = [](const Watcher& w) {
    return std::tie(w.range.key, w.range.end, w.range.single, w.filter.no_put, w.filter.no_delete,
                    w.filter.prev_kv, w.next_revision);
  };
  return order(*a) < order(*b);
}

// A shared read has ended inside its first revision. Those with most of it read it apart, so that
// the others can share the next read. False: nobody has more than `much_bytes` of it. A null
// watcher has gone meanwhile.
bool SetApart(absl::Span<Watcher* const> watchers, absl::Span<const size_t> query_bytes,
              size_t much_bytes) {
  const size_t most = *std::max_element(query_bytes.begin(), query_bytes.end());
  if (most <= much_bytes) return false;
  for (size_t i = 0; i < watchers.size(); ++i) {
    if (watchers[i] != nullptr && query_bytes[i] > most / 2) watchers[i]->reads_apart = true;
  }
  return true;
}

// A piece is shared only by watchers at or after its first one. If they are queued newest first,
// each would have its own piece. So every other piece begins with the earliest of the next
// watchers.
void AdvanceEarliestInTurn(std::list<Watcher*>* queue, size_t watchers_max, bool* is_its_turn) {
  if (queue->empty() || !std::exchange(*is_its_turn, !*is_its_turn)) return;
  const auto end =
      std::ranges::next(queue->begin(), static_cast<ptrdiff_t>(watchers_max), queue->end());
  queue->splice(queue->begin(), *queue,
                std::ranges::min_element(queue->begin(), end, {}, &Watcher::next_revision));
}

// Many who want a little of the revision must not read one by one.
void HalveSharers(std::vector<Watcher*>* watchers) {
  std::stable_sort(watchers->begin(), watchers->end(), IsBefore);
  uint32_t kinds = 1;
  for (size_t i = 1; i < watchers->size(); ++i) {
    if (!Alike(*(*watchers)[i - 1], *(*watchers)[i])) ++kinds;
  }
  for (Watcher* watcher : *watchers) watcher->sharer_kinds_max = (kinds + 1) / 2;
}

}  // namespace

CatchUp::CatchUp(WatchState* state) : state_(state) {}

void CatchUp::Add(Watcher* watcher) {
  ETCDD_CHECK(watcher->next_revision <= state_->current_revision);
  if (!watcher->stream->WritableFor(*watcher)) {
    watcher->place = Place::kParked;
  } else if (watcher->next_revision >= state_->ring.first() && !watcher->needs_history &&
             !watcher->reads_apart) {
    watcher->place = Place::kRecent;
  } else if (watcher->next_revision > state_->history_end) {
    watcher->place = Place::kHeld;
  } else {
    watcher->place = Place::kOld;
  }
  std::list<Watcher*>* const queue = QueueOf(*watcher);
  watcher->queue_place = queue->insert(queue->end(), watcher);
  if (queue == &recent_ || queue == &old_) SchedulePump();
}

std::list<Watcher*>* CatchUp::QueueOf(const Watcher& watcher) {
  if (watcher.place == Place::kParked) return &watcher.stream->parked();
  if (watcher.place == Place::kRecent) return &recent_;
  if (watcher.place == Place::kOld) return &old_;
  if (watcher.place == Place::kEnding) return &ending_;
  ETCDD_CHECK_MSG(watcher.place == Place::kHeld, "the watcher is not behind");
  return &held_;
}

void CatchUp::Remove(Watcher* watcher) {
  if (watcher->place == Place::kReading) {
    ETCDD_CHECK(reading_[watcher->reading_index] == watcher);
    reading_[watcher->reading_index] = nullptr;
  } else {
    QueueOf(*watcher)->erase(watcher->queue_place);
  }
  if (state_->watchers <= state_->synced.size()) map_ = nullptr;
}

void CatchUp::OnWritable(WatchStream* stream) {
  Watcher* const in_parts = stream->in_parts();
  if (in_parts == nullptr) return Wake(stream);
  if (in_parts->place != Place::kParked) return;
  stream->parked().erase(in_parts->queue_place);
  Add(in_parts);
}

// A stream may take only a few responses each time, and the other watchers are parked again.
void CatchUp::Wake(WatchStream* stream) {
  std::list<Watcher*>& parked = stream->parked();
  if (!stream->writable()) return;
  for (size_t left = state_->options.catch_up_watchers_max; left > 0 && !parked.empty(); --left) {
    Watcher* const watcher = parked.front();
    parked.pop_front();
    Add(watcher);
  }
  if (parked.empty()) return;
  waking_.insert(stream->number());
  SchedulePump();
}

void CatchUp::WakeNextStream() {
  if (waking_.empty()) return;
  auto next = waking_.upper_bound(last_woken_);
  if (next == waking_.end()) next = waking_.begin();
  last_woken_ = *next;
  waking_.erase(next);
  const auto found = state_->streams.find(last_woken_);
  if (found != state_->streams.end()) Wake(found->second);
}

// A client may watch again from the compact_revision that ends its watch. While the long revision
// is the newest, that is the same watch again, so its end waits.
void CatchUp::EndTooLong(Watcher* watcher, int64_t revision, size_t bytes) {
  if (watcher->is_served || watcher->start_revision != revision ||
      revision < state_->current_revision) {
    return watcher->stream->EndTooLong(watcher, revision, bytes);
  }
  watcher->place = Place::kEnding;
  watcher->too_long_bytes = static_cast<uint32_t>(std::min<size_t>(bytes, UINT32_MAX));
  watcher->queue_place = ending_.insert(ending_.end(), watcher);
  if (!std::exchange(ending_is_timed_, true)) LookAtEnding(0);
}

void CatchUp::LookAtEnding(int intervals) {
  while (!ending_.empty() && (intervals == kEndingIntervalsMax ||
                              ending_.front()->start_revision < state_->current_revision)) {
    Watcher* const watcher = ending_.front();
    ending_.pop_front();
    watcher->stream->EndTooLong(watcher, watcher->start_revision, watcher->too_long_bytes);
  }
  ending_is_timed_ = !ending_.empty();
  if (!ending_is_timed_) return;
  state_->world.apply->PostAfter(
      kEndingInterval, lifetime_.Guard([this, intervals] { LookAtEnding(intervals + 1); }));
}

void CatchUp::OnHistoryEnd() {
  for (Watcher* watcher : std::exchange(held_, {})) Add(watcher);
}

std::vector<Watcher*> CatchUp::Behind() const {
  std::vector<Watcher*> all = reading_;
  std::erase(all, nullptr);
  for (const auto* queue : {&recent_, &old_, &held_}) {
    all.insert(all.end(), queue->begin(), queue->end());
  }
  for (const auto& [number, stream] : state_->streams) {
    all.insert(all.end(), stream->parked().begin(), stream->parked().end());
  }
  return all;
}

void CatchUp::SchedulePump() {
  if (pump_posted_ || failed_) return;
  pump_posted_ = true;
  state_->world.apply->Post(lifetime_.Guard([this] { Pump(); }));
}

size_t CatchUp::WatchersMax() {
  if (state_->HasRoom()) {
    looks_for_room_ = 0;
    return state_->options.catch_up_watchers_max;
  }
  if (++looks_for_room_ < kCatchUpRoomLooks) return 0;
  looks_for_room_ = 0;
  return 1;
}

void CatchUp::Pump() {
  if (!read_in_flight_ && !waits_for_memory_) WakeNextStream();
  pump_posted_ = false;
  waits_for_memory_ = false;
  if (recent_.empty() && (old_.empty() || read_in_flight_)) {
    if (!waking_.empty() && !read_in_flight_) SchedulePump();
    return;
  }
  const size_t watchers_max = WatchersMax();
  if (watchers_max == 0) {
    waits_for_memory_ = true;
    pump_posted_ = true;
    state_->world.apply->PostAfter(kCatchUpRoomInterval, lifetime_.Guard([this] { Pump(); }));
    return;
  }
  ServeFromRing(watchers_max);
  StartReading(watchers_max);
  if (!recent_.empty() || (!read_in_flight_ && !(old_.empty() && waking_.empty()))) SchedulePump();
}

std::vector<Watcher*> CatchUp::TakeWithFirst(std::list<Watcher*>* queue, size_t watchers_max) {
  const Watcher& first = *queue->front();
  const int64_t from = first.next_revision;
  const int64_t end = from + static_cast<int64_t>(state_->options.catch_up_revisions_max);
  const auto pinned = first.pinned;
  std::vector<Watcher*> taken;
  uint32_t kinds = 1;
  for (auto it = queue->begin(); it != queue->end() && taken.size() < watchers_max;) {
    Watcher* const watcher = *it;
    const bool near = from <= watcher->next_revision && watcher->next_revision < end;
    const bool shares = first.reads_apart ? Alike(first, *watcher) : near && !watcher->reads_apart;
    if (!shares || watcher->pinned != pinned) {
      ++it;
      continue;
    }
    if (!taken.empty() && !Alike(*taken.back(), *watcher) && ++kinds > first.sharer_kinds_max) {
      break;
    }
    it = queue->erase(it);
    if (watcher->stream->WritableFor(*watcher)) {
      taken.push_back(watcher);
    } else {
      Add(watcher);  // parks it
    }
  }
  return taken;
}

void CatchUp::ServeFromRing(size_t watchers_max) {
  EventRing& ring = state_->ring;
  AdvanceEarliestInTurn(&recent_, watchers_max, &earliest_recent_is_next_);
  // What fell out of the ring while it waited goes to the other queue.
  while (!recent_.empty() && recent_.front()->next_revision < ring.first()) {
    Watcher* const watcher = recent_.front();
    recent_.pop_front();
    Add(watcher);
  }
  if (recent_.empty()) return;
  const int64_t from = recent_.front()->next_revision;
  std::vector<Watcher*> watchers = TakeWithFirst(&recent_, watchers_max);
  if (watchers.empty()) return;
  const int64_t next =
      std::min(from + static_cast<int64_t>(state_->options.catch_up_revisions_max), ring.next());
  std::vector<const RevisionEvents*> revisions;
  std::vector<std::string_view> without_prev;
  for (int64_t revision = from; revision < next; ++revision) {
    const EventRing::Entry& entry = ring.At(revision);
    // Each piece would match all events of a long revision, but history has a map of it.
    if (entry.events.events.size() > state_->options.long_revision_events && !recent_.empty() &&
        watchers.size() == watchers_max && !Alike(*watchers.front(), *watchers.back())) {
      for (Watcher* watcher : watchers) {
        watcher->needs_history = true;
        Add(watcher);
      }
      return;
    }
    revisions.push_back(&entry.events);
    if (!entry.lacks_prev) continue;
    for (const Event& event : entry.events.events) without_prev.push_back(event.key);
  }
  std::ranges::sort(without_prev);
  // History costs a read for each event, so only those go there who watch such a key.
  std::erase_if(watchers, [&](Watcher* watcher) {
    const auto key = std::ranges::lower_bound(without_prev, std::string_view(watcher->range.key));
    if (!watcher->filter.prev_kv || key == without_prev.end() || !watcher->range.Holds(*key)) {
      return false;
    }
    watcher->needs_history = true;
    Add(watcher);
    return true;
  });
  Deliver(revisions, next, watchers);
}

void CatchUp::StartReading(size_t watchers_max) {
  if (read_in_flight_ || old_.empty()) return;
  AdvanceEarliestInTurn(&old_, watchers_max, &earliest_old_is_next_);
  // Those who wait for what is gone need no read.
  while (!old_.empty()) {
    Watcher* const watcher = old_.front();
    if (watcher->next_revision >= HistoryFor(*watcher)->CompactRevision()) break;
    old_.pop_front();
    watcher->stream->EndCompacted(watcher);
  }
  if (old_.empty()) return;
  reading_ = TakeWithFirst(&old_, watchers_max);
  if (reading_.empty()) return;
  for (size_t i = 0; i < reading_.size(); ++i) {
    reading_[i]->place = Place::kReading;
    reading_[i]->reading_index = static_cast<uint32_t>(i);
  }
  read_in_flight_ = true;
  pinned_for_reading_ = reading_.front()->pinned;
  state_->world.worker->Post([this, alive = lifetime_.token(), apply = state_->world.apply,
                              history = HistoryFor(*reading_.front()),
                              request = RequestFor(reading_)] {
    HistoryChunk chunk = ReadHistory(*history, request);
    const bool alike = request.queries.size() == 1;
    apply->Post([this, alive, alike, chunk = std::move(chunk)]() mutable {
      if (alive) FinishReading(std::move(chunk), alike);
    });
  });
}

// It has one query when all watchers are alike, else one for each.
HistoryRequest CatchUp::RequestFor(absl::Span<Watcher* const> watchers) const {
  const Watcher& first = *watchers.front();
  HistoryRequest request;
  request.from = {first.next_revision, first.next_sub};
  request.to = first.next_sub > 0 ? first.next_revision
                                  : std::min(state_->current_revision, state_->history_end);
  request.revisions_max = state_->options.catch_up_revisions_max;
  request.bytes_max = state_->options.history_read_bytes_max;
  const bool alike = std::all_of(watchers.begin(), watchers.end(),
                                 [&first](const Watcher* other) { return Alike(first, *other); });
  request.first_revision_bytes_max =
      alike && !first.fragment ? state_->RevisionBytesMax(/*copies=*/1) : state_->PartBytes();
  if (alike && !first.fragment) {
    request.encoded_bytes_min = state_->options.catch_up_response_bytes_max;
  }
  for (const Watcher* watcher : alike ? watchers.first(1) : watchers) {
    request.from.main = std::min(request.from.main, watcher->next_revision);
    request.queries.push_back({watcher->range, watcher->filter, watcher->next_revision});
  }
  if (!alike) request.long_revision_events = state_->options.long_revision_events;
  request.from_is_long = request.from == Revision{long_revision_, 0};
  if (request.from_is_long) request.map = map_;
  return request;
}

void CatchUp::FinishReading(HistoryChunk chunk, bool alike) {
  read_in_flight_ = false;
  const auto pinned = std::exchange(pinned_for_reading_, nullptr);
  std::vector<Watcher*> watchers = std::exchange(reading_, {});
  if (chunk.map != nullptr || (chunk.long_revision != 0 && chunk.long_revision != long_revision_)) {
    long_revision_ = chunk.long_revision;
    map_ = std::move(chunk.map);
  }
  const bool needs_split = chunk.status.ok() && chunk.cut() && !alike;
  const bool is_spread =
      needs_split && !SetApart(watchers, chunk.query_bytes, state_->PartBytes() / 2);
  std::erase(watchers, nullptr);
  if (is_spread) HalveSharers(&watchers);
  if (!chunk.status.ok() && !base::IsApiError(chunk.status, base::ErrorId::kCompacted)) {
    failed_ = true;
    state_->world.on_failure(chunk.status);
  }
  if (!old_.empty() || !waking_.empty()) SchedulePump();
  if (watchers.empty()) return;
  // A read that began without a watcher's pin may lack previous pairs.
  const bool pins_changed = std::ranges::any_of(
      watchers, [&pinned](const Watcher* watcher) { return watcher->pinned != pinned; });
  if (!chunk.status.ok() || needs_split || pins_changed) {
    // StartReading tells those who wait for what is gone.
    for (Watcher* watcher : watchers) Add(watcher);
  } else if (chunk.cut() && !watchers.front()->fragment) {
    for (Watcher* watcher : watchers) {
      EndTooLong(watcher, chunk.next.main, chunk.query_bytes.front());
    }
  } else if (chunk.cut() || watchers.front()->next_sub > 0) {
    DeliverPart(chunk, watchers);
  } else {
    for (Watcher* watcher : watchers) watcher->needs_history = watcher->reads_apart = false;
    if (chunk.encoded) return DeliverEncoded(chunk, watchers);
    std::vector<const RevisionEvents*> revisions;
    for (const RevisionEvents& revision : chunk.revisions) revisions.push_back(&revision);
    Deliver(revisions, chunk.next.main, watchers);
  }
}

const HistoryReader* CatchUp::HistoryFor(const Watcher& watcher) const {
  return watcher.pinned != nullptr ? watcher.pinned.get() : state_->world.history;
}

void CatchUp::BeginPiece(const Watcher& first) {
  has_sent_ = false;
  header_revision_ = 0;
  compact_revision_ = HistoryFor(first)->CompactRevision();
}

void CatchUp::DeliverPart(const HistoryChunk& chunk, absl::Span<Watcher* const> watchers) {
  BeginPiece(*watchers.front());
  EventMatch match;
  for (const RevisionEvents& revision : chunk.revisions) {
    for (uint32_t i = 0; i < revision.events.size(); ++i) match.Add(revision, i);
  }
  const OutgoingEvents events{match.runs(), match.SizeFor(watchers.front()->filter),
                              compact_revision_, chunk.cut()};
  // All fragments have the header of the joined response.
  const int64_t header_revision = chunk.cut() ? chunk.next.main : chunk.next.main - 1;
  for (Watcher* watcher : watchers) {
    if (TrySend(watcher, events, header_revision)) {
      watcher->next_revision = chunk.next.main;
      watcher->next_sub = chunk.next.sub;
      watcher->needs_history = false;
      watcher->reads_apart = chunk.cut();
    }
    Settle(watcher);
  }
  state_->bodies.Forget();
}

void CatchUp::DeliverEncoded(const HistoryChunk& chunk, absl::Span<Watcher* const> watchers) {
  BeginPiece(*watchers.front());
  const OutgoingEvents events{
      .runs = {}, .size = chunk.encoded->size, .encoded = &chunk.encoded->body};
  for (Watcher* watcher : watchers) {
    if (watcher->stream->IsTooLong(*watcher, events.size)) {
      EndTooLong(watcher, chunk.encoded->revision, events.size.bytes);
      continue;
    }
    if (TrySend(watcher, events, chunk.next.main - 1)) watcher->next_revision = chunk.next.main;
    Settle(watcher);
  }
}

void CatchUp::Deliver(absl::Span<const RevisionEvents* const> revisions, int64_t next,
                      absl::Span<Watcher* const> watchers) {
  if (watchers.empty()) return;
  BeginPiece(*watchers.front());
  std::vector<Watcher*> ordered(watchers.begin(), watchers.end());
  std::stable_sort(ordered.begin(), ordered.end(), IsBefore);
  std::vector<Participant> participants(ordered.size());
  WatcherGroup<Participant> group;
  for (size_t i = 0; i < ordered.size(); ++i) {
    participants[i].watcher = ordered[i];
    participants[i].next = ordered[i]->next_revision;
    participants[i].encodes = i > 0 && !Alike(*ordered[i - 1], *ordered[i]);
    group.Add(ordered[i]->range, &participants[i]);
  }
  EventMatcher<Participant> matcher;
  size_t encoded_bytes = 0;
  for (const RevisionEvents* revision : revisions) {
    for (const auto& found : matcher.Match(*revision, &group)) {
      const size_t bytes = Collect(found.member, revision->revision, matcher.match(found));
      if (found.member->encodes) encoded_bytes += bytes;
    }
    if (encoded_bytes <= state_->options.catch_up_piece_bytes_max) continue;
    next = revision->revision + 1;
    break;
  }
  for (Participant& participant : participants) {
    Watcher* const watcher = participant.watcher;
    if (participant.too_long_bytes > 0) {
      EndTooLong(watcher, participant.next, participant.too_long_bytes);
      continue;
    }
    Flush(&participant, next - 1);
    watcher->next_revision =
        participant.stopped ? participant.next : std::max(participant.next, next);
    Settle(watcher);
  }
  state_->bodies.Forget();
}

size_t CatchUp::Collect(Participant* participant, int64_t revision, const EventMatch& match) {
  if (participant->stopped || revision < participant->next) return 0;
  const Watcher& watcher = *participant->watcher;
  EventFilter filter = watcher.filter;
  // The pair before the compact revision is compacted, even where memory still has it (WATCH-029).
  filter.prev_kv &= revision > compact_revision_;
  const EventsSize size = match.SizeFor(filter);
  if (size.count == 0) return 0;
  if (watcher.stream->IsTooLong(watcher, size)) {
    Flush(participant, revision - 1);
    if (participant->stopped) return 0;
    participant->stopped = true;
    participant->next = revision;
    participant->too_long_bytes = size.bytes;
    return 0;
  }
  participant->pending.insert(participant->pending.end(), match.runs().begin(), match.runs().end());
  participant->pending_size.count += size.count;
  participant->pending_size.bytes += size.bytes;
  // Between two revisions only: the events of one stay together (WATCH-026).
  if (participant->pending_size.bytes >= state_->options.catch_up_response_bytes_max) {
    Flush(participant, revision);
    if (!participant->stopped) participant->next = revision + 1;
  }
  return size.bytes;
}

// Sends what is pending, or drops it and stops.
void CatchUp::Flush(Participant* participant, int64_t header_revision) {
  if (participant->pending.empty()) return;
  const OutgoingEvents events{participant->pending, participant->pending_size, compact_revision_};
  participant->stopped = !TrySend(participant->watcher, events, header_revision);
  participant->pending.clear();
  participant->pending_size = {};
}

bool CatchUp::TrySend(Watcher* watcher, const OutgoingEvents& events, int64_t header_revision) {
  if (!watcher->stream->WritableFor(*watcher)) return false;
  // The first response of a piece goes without room, so that no watch waits for ever. A long
  // revision does not: a few clients that do not read would take all memory that way.
  const bool long_revision =
      !watcher->fragment && events.size.count > 1 && events.size.bytes > 2 * state_->PartBytes();
  if ((has_sent_ || long_revision) && !state_->HasRoom()) return false;
  has_sent_ = true;
  if (std::exchange(header_revision_, header_revision) != header_revision) {
    header_field_ = state_->HeaderField(header_revision);
  }
  watcher->stream->SendEvents(watcher, header_field_, events);
  return true;
}

void CatchUp::Settle(Watcher* watcher) {
  watcher->sharer_kinds_max = UINT32_MAX;
  if (watcher->next_revision > state_->world.history->CompactRevision()) watcher->pinned = nullptr;
  if (watcher->next_revision <= state_->current_revision) {
    Add(watcher);
    return;
  }
  watcher->place = Place::kSynced;
  state_->synced.Add(watcher->range, watcher);
  if (state_->watchers == state_->synced.size()) map_ = nullptr;
}

}  // namespace etcdd::mvcc
