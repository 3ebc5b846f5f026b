#pragma once

// Serves the watches that are behind. Those within the ring are served from it, a piece per turn of
// the loop; older ones from history, read on the worker strand, one read at a time, shared
// by all watches near the same revision. Both queues are first come, first served, and a watch that
// needs another piece goes to the end, so none starves another.
//
// A revision that is too long for a shared read is read apart, for the watches that want the same
// of it: in parts when they take fragments, else whole, as far as a response may be long. The
// worker encodes a whole one. Where each wants little of it, half as many share the next read.
// Watches that differ read only their parts of a revision with many events (revision_map.h).
//
// A watch whose stream takes no more is parked with its stream until the stream is writable; it
// costs nothing meanwhile. Each stream may hold a response that its client does not read: when
// these have filled the memory there is for them, all who are behind wait, but for one in a while.
//
// Confined to the loop.

#include <cstdint>
#include <list>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "absl/time/time.h"
#include "absl/types/span.h"
#include "mvcc/watch/event_matcher.h"
#include "mvcc/watch/history_chunk.h"
#include "mvcc/watch/watch_state.h"
#include "mvcc/watch/watch_stream.h"
#include "server/base/lifetime.h"

namespace etcdd::mvcc {

// A catch-up that lacks memory checks again at this interval. After kCatchUpRoomLooks failed
// checks, it serves one watcher anyway.
inline constexpr absl::Duration kCatchUpRoomInterval = absl::Milliseconds(10);
inline constexpr int kCatchUpRoomLooks = 100;
// A watch that begins with the store's newest revision, which is too long for it, ends when there
// is a later one, or after so many intervals.
inline constexpr absl::Duration kEndingInterval = absl::Milliseconds(100);
inline constexpr int kEndingIntervalsMax = 50;

class CatchUp {
 public:
  // `state` must outlive it.
  explicit CatchUp(WatchState* state);
  CatchUp(const CatchUp&) = delete;
  CatchUp& operator=(const CatchUp&) = delete;

  // Serves the watcher from its next_revision on and makes it synced in the end.
  // Requires: it is in no list and next_revision <= the current revision.
  void Add(Watcher* watcher);
  // Requires: the watcher is behind. It is in no list afterwards.
  void Remove(Watcher* watcher);
  void OnWritable(WatchStream* stream);
  // WatchState::history_end has changed.
  void OnHistoryEnd();
  // All watchers that are behind.
  std::vector<Watcher*> Behind() const;
  // The stream has become writable, and some of its watchers are still parked.
  bool IsWaking(const WatchStream& stream) const { return waking_.contains(stream.number()); }
  bool waits_for_memory() const { return waits_for_memory_; }

 private:
  // A watcher in one piece of work.
  struct Participant {
    Watcher* watcher;
    int64_t next;  // next_revision as this piece moves it
    std::vector<EventRun> pending;
    EventsSize pending_size;
    bool stopped = false;       // its stream takes no more, or there is no memory
    size_t too_long_bytes = 0;  // above 0: the size of a revision that is too long to send
    bool encodes = false;       // its responses are not those of the participant before it
    size_t group_index = 0;
    int64_t touched_revision = 0;
    size_t touched_index = 0;
  };
  // Ends what is in flight when the owner goes.
  // How many watches a piece of work may serve; 0: it has to wait.
  size_t WatchersMax();
  std::list<Watcher*>* QueueOf(const Watcher& watcher);
  // Queues as many parked watchers as one piece of work serves.
  void Wake(WatchStream* stream);
  void WakeNextStream();
  void EndTooLong(Watcher* watcher, int64_t revision, size_t bytes);
  void LookAtEnding(int intervals);
  void SchedulePump();
  void Pump();
  void ServeFromRing(size_t watchers_max);
  void StartReading(size_t watchers_max);
  HistoryRequest RequestFor(absl::Span<Watcher* const> watchers) const;
  void FinishReading(HistoryChunk chunk, bool alike);
  // Takes the watchers out of the queue that can share a piece with its first one.
  std::vector<Watcher*> TakeWithFirst(std::list<Watcher*>* queue, size_t watchers_max);
  // Hands the events over, or the first ones where that is much work. The revisions are all with
  // events for these watchers in [.., next).
  void Deliver(absl::Span<const RevisionEvents* const> revisions, int64_t next,
               absl::Span<Watcher* const> watchers);
  // Hands over a part of one revision, all of which the watchers want.
  void DeliverPart(const HistoryChunk& chunk, absl::Span<Watcher* const> watchers);
  // Hands over a chunk that the worker has encoded.
  void DeliverEncoded(const HistoryChunk& chunk, absl::Span<Watcher* const> watchers);
  // Returns the bytes that the participant gets of the revision.
  size_t Collect(Participant* participant, int64_t revision, const EventMatch& match);
  void Flush(Participant* participant, int64_t header_revision);
  const HistoryReader* HistoryFor(const Watcher& watcher) const;
  // For watchers that read the same history as `first`.
  void BeginPiece(const Watcher& first);
  // False when the stream takes no more, or there is no memory. Clients resume after
  // `header_revision`, so the watcher must then have all of its events up to that revision.
  bool TrySend(Watcher* watcher, const OutgoingEvents& events, int64_t header_revision);
  // Where the watcher goes next.
  void Settle(Watcher* watcher);

  WatchState* const state_;
  std::list<Watcher*> recent_;
  std::list<Watcher*> old_;
  std::list<Watcher*> held_;
  std::list<Watcher*> ending_;
  bool ending_is_timed_ = false;
  bool earliest_recent_is_next_ = false;
  bool earliest_old_is_next_ = false;
  std::set<uint64_t> waking_;  // the numbers of streams; they take turns
  uint64_t last_woken_ = 0;
  // The latest revision that a read has found long, and its map once a second read has made it.
  int64_t long_revision_ = 0;
  std::shared_ptr<const RevisionMap> map_;
  // Watchers of the read in flight; a removed one is null.
  std::vector<Watcher*> reading_;
  std::shared_ptr<const HistoryReader> pinned_for_reading_;  // its watchers may go meanwhile
  bool read_in_flight_ = false;
  bool pump_posted_ = false;
  bool failed_ = false;
  bool waits_for_memory_ = false;
  int looks_for_room_ = 0;  // in vain, since the last response
  // Of the present piece of work.
  bool has_sent_ = false;
  std::string header_field_;
  int64_t header_revision_ = 0;  // of header_field_; 0: none is encoded
  int64_t compact_revision_ = 0;
  base::Lifetime lifetime_;
};

}  // namespace etcdd::mvcc
