#include "mvcc/watch/history_pins.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "absl/time/time.h"
#include "mvcc/watch/watch_stream.h"

namespace etcdd::mvcc {

void HistoryPins::OnCompaction(int64_t previous) {
  const HistoryReader& history = *state_->world.history;
  const int64_t compacted = history.CompactRevision();
  std::vector<Watcher*> overtaken = catch_up_->Behind();
  std::erase_if(overtaken, [&](const Watcher* watcher) {
    return !(watcher->is_served || watcher->stream->has_sent_events()) ||
           watcher->pinned != nullptr || watcher->next_revision < previous ||
           watcher->next_revision > compacted;
  });
  if (overtaken.empty()) return;
  // One pin for all lets them share reads. Previous pairs are read one revision earlier.
  const int64_t first = std::ranges::min(overtaken, {}, &Watcher::next_revision)->next_revision;
  const auto pinned = history.Pin(std::max(first - 1, previous));
  for (Watcher* watcher : overtaken) {
    watcher->pinned = pinned;
    watcher->pinned_seconds = 0;
  }
  ScheduleExpiry();
}

void HistoryPins::ScheduleExpiry() {
  if (std::exchange(expiry_scheduled_, true)) return;
  state_->world.apply->PostAfter(absl::Seconds(1), lifetime_.Guard([this] { Expire(); }));
}

void HistoryPins::Expire() {
  expiry_scheduled_ = false;
  const WatchWorld& world = state_->world;
  const bool awaited = world.removal_is_awaited != nullptr && world.removal_is_awaited();
  const int blocked_max = awaited ? kAwaitedPinSecondsMax : kBlockedPinSecondsMax;
  const bool has_room = state_->HasRoom();
  for (const auto& [number, stream] : state_->streams) {
    stream->stall().CountSecond(stream->sink().unsent_bytes());
  }
  for (Watcher* watcher : catch_up_->Behind()) {
    if (watcher->pinned == nullptr) continue;
    const int stalled_seconds =
        std::min(++watcher->pinned_seconds, watcher->stream->stall().seconds());
    const bool blocked = watcher->place == Watcher::Place::kParked || !has_room;
    if (watcher->pinned_seconds >= kPinSecondsMax || (blocked && stalled_seconds >= blocked_max)) {
      watcher->pinned = nullptr;
    } else {
      ScheduleExpiry();
    }
  }
}

}  // namespace etcdd::mvcc
