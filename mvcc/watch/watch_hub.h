#pragma once

// Distributes changes to watches (architecture.md D10): each event is encoded once per revision and
// shared by all who watch it. A watch is a cursor. One whose stream takes no more for now, or which
// starts in the past, falls behind and catches up from the ring of recent revisions, or further
// back from history, in bounded pieces. No watch is dropped silently, none holds more than a few
// named limits of memory, and none holds up a write. A long revision leaves in fragments as the
// client takes them; a watch without fragments is canceled when its response cannot be held.
//
// How it is built: watch_state.h (what is shared), watch_stream.h (one client), catch_up.h (those
// behind), event_matcher.h, event_bodies.h, event_ring.h, history_chunk.h.
//
// Confined to the loop, which in this build is the connections' loop as well.

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "mvcc/event.h"
#include "mvcc/watch/history_reader.h"
#include "mvcc/watch/watch_stream.h"
#include "server/base/random.h"
#include "server/base/strand.h"

namespace etcdd::mvcc {

class CatchUp;
template <typename Member>
class EventMatcher;
class HistoryPins;
struct Watcher;
struct WatchState;

struct WatchHubOptions {
  // The ring keeps at most so many revisions and about so many bytes.
  size_t ring_revisions_max = 65536;
  size_t ring_bytes_max = 8u << 20;
  // A response of the past has at most so many revisions (WATCH-027), and ends with the revision
  // that takes it over so many bytes. The first also bounds one piece of work on the loop.
  size_t catch_up_revisions_max = 1000;
  size_t catch_up_response_bytes_max = 512u << 10;
  // Bytes of records looked at or held in one read of history, previous pairs included.
  size_t history_read_bytes_max = 4u << 20;
  // Watches served together by one piece of work.
  size_t catch_up_watchers_max = 512;
  // A revision with more events is long: watches that differ read only their parts of it.
  size_t long_revision_events = 2048;
  // Watches that differ need responses of their own. A piece of work ends with the revision at
  // which these take so many bytes; the first watch does not count.
  size_t catch_up_piece_bytes_max = 4u << 20;
  // Where fragments begin: max-request-bytes + 512 KiB (WATCH-040).
  size_t fragment_bytes = 1572864 + (512u << 10);
  // A watch without fragments is canceled at a revision that has more bytes of events for it.
  size_t response_bytes_max = SIZE_MAX;
  // WATCH-035; each stream adds up to a tenth at random.
  absl::Duration progress_interval = absl::Minutes(10);
};

// What the hub needs of the world. Everything outlives the hub; `history` also outlives whatever
// was posted to `worker`.
struct WatchWorld {
  base::Strand* apply = nullptr;     // the hub's own
  base::Executor* worker = nullptr;  // may block; reads of history run there
  base::Random* random = nullptr;
  const HistoryReader* history = nullptr;
  // An encoded ResponseHeader with this revision; cluster, member and term are the server's.
  std::function<std::string(int64_t revision)> header;
  // Whether there is memory for another response of the past, or a long one; null: always.
  std::function<bool()> has_room;
  // Whether a request waits until compacted history is removed; null: never.
  std::function<bool()> removal_is_awaited;
  // History cannot be read: the store is broken and the member must stop.
  std::function<void(absl::Status status)> on_failure;
};

struct WatchStats {
  size_t streams = 0;
  size_t watchers = 0;
  size_t watcher_bytes = 0;  // with their keys; also of those that a compaction has ended
  size_t slow_watchers = 0;  // not synced
  uint64_t events_sent = 0;  // since start
  size_t ring_bytes = 0;     // of the recent revisions
  bool waits_for_memory = false;  // WatchWorld::has_room says no to those that are behind
};

class WatchHub : public EventObserver {
 public:
  // `revision` is the store's current one.
  WatchHub(WatchWorld world, const WatchHubOptions& options, int64_t revision);
  // Requires: all streams are gone.
  ~WatchHub() override;

  // `sink` must outlive the stream, the hub too.
  std::unique_ptr<WatchStream> NewStream(WatchSink* sink);

  // Requires: revisions come without a gap, and their records can be read from history.
  void OnRevision(RevisionEvents events) override;
  bool WantsEvents() const override;
  void OnSilentRevisions(int64_t last) override;
  void OnHistoryEnd(int64_t last) override;
  void OnCompaction(int64_t previous) override;
  // Another state was put in place of the store's, at `revision`, which is not below the present
  // one. Watches go on from where they are (WATCH-044).
  void OnRestore(int64_t revision);

  // What the recent revisions may take, from the next one on.
  void SetRingBytesMax(size_t bytes);
  // WatchHubOptions::response_bytes_max.
  void SetResponseBytesMax(size_t bytes);

  WatchStats stats() const;
  // Up to `count` watchers that are behind, each with its number of revisions, the most first. It
  // looks at the first `visited_max` watchers only.
  using Lag = std::pair<int64_t, const Watcher*>;
  std::vector<Lag> FurthestBehind(size_t count, size_t visited_max) const;
  // Aborts when a watch is not where it should be. Walks all watches.
  void CheckInvariants() const;

 private:
  void Distribute(const RevisionEvents& revision, bool lacks_prev);
  // Those who watch a key in one of the spans read the current revision from history.
  void LeaveToHistory(const std::vector<KeySpan>& spans);
  void FallBehind(Watcher* watcher, int64_t next_revision);

  const std::unique_ptr<WatchState> state_;
  const std::unique_ptr<CatchUp> catch_up_;
  const std::unique_ptr<HistoryPins> pins_;
  const std::unique_ptr<EventMatcher<Watcher>> matcher_;
};

}  // namespace etcdd::mvcc
