// What must hold of all watches.

#include "mvcc/watch/watch_hub.h"
#include "mvcc/watch/watch_state.h"
#include "mvcc/watch/watch_stream.h"
#include "server/base/check.h"

namespace etcdd::mvcc {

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
    ETCDD_CHECK(parked == 0 || !stream->writable());
  }
  ETCDD_CHECK(watchers == state_->watchers && synced == state_->synced.size());
  ETCDD_CHECK(state_->ring.next() == state_->current_revision + 1);
}

}  // namespace etcdd::mvcc
