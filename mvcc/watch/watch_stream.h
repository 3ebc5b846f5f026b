#pragma once

// One client's watch stream: its watches, their ids, and everything that is said on it, in terms of
// encoded WatchResponses (behaviour.md section 3). The handler above decodes WatchRequests and
// checks permissions; nothing else is left to it.
//
// Confined to the loop.

#include <cstddef>
#include <cstdint>
#include <list>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "server/base/bytes.h"
#include "server/base/reply.h"
#include "server/base/stall_count.h"
#include "server/base/strand.h"

namespace etcdd::mvcc {

class CatchUp;
struct EventsSize;
struct OutgoingEvents;
struct Watcher;
struct WatchHead;
struct WatchState;

// The way to the client. Must not call back into the stream from within Send.
class WatchSink {
 public:
  virtual ~WatchSink() = default;
  // Queues one WatchResponse made of `head` followed by `events` (often empty), which is shared and
  // not copied. Returns false when enough is queued: the message is queued all the same, but the
  // sender should call again only after WatchStream::OnWritable, small control responses excepted.
  virtual bool Send(std::string_view head, const base::Bytes& events) = 0;
  // The same for a response of any number of pieces.
  virtual bool SendReply(base::Reply reply) { return Send(std::string(std::move(reply)), {}); }
  // How many times the length of a response it takes to send one.
  virtual size_t copies() const { return 1; }
  // The bytes of responses that the client's socket has not taken yet.
  virtual size_t unsent_bytes() const { return 0; }
  // The memory of the stream's watches has changed by so many bytes.
  virtual void CountWatches(int64_t /*change*/) {}
  // Who the client is, for reports; empty for a watch of the member itself.
  virtual std::string CallerName() const { return {}; }
};

// WatchCreateRequest.
struct WatchCreate {
  std::string key;
  std::string range_end;
  int64_t start_revision = 0;
  bool progress_notify = false;
  bool no_put = false;
  bool no_delete = false;
  bool prev_kv = false;
  int64_t watch_id = 0;
  bool fragment = false;
};

class WatchStream {
 public:
  // Made by WatchHub::NewStream.
  WatchStream(WatchState* state, CatchUp* catch_up, WatchSink* sink);
  // Ends all watches silently. Not to be called from within WatchSink::Send.
  ~WatchStream();
  WatchStream(const WatchStream&) = delete;
  WatchStream& operator=(const WatchStream&) = delete;

  // Answers with one created response (WATCH-002..005), then events come. The caller has checked
  // that the user may read this range, exactly as sent (WATCH-007). The watch's id; nullopt when it
  // was refused.
  std::optional<int64_t> Create(const WatchCreate& create);
  // Answers a create request which the caller refuses (WATCH-006).
  void RejectCreate(std::string_view reason);
  // WATCH-009. A reason is given when it is not the client's own wish. `compact_revision` tells the
  // client that it cannot watch earlier revisions.
  void Cancel(int64_t watch_id, std::string_view reason = {}, int64_t compact_revision = 0);
  // WATCH-036.
  void RequestProgress();
  // The sink takes messages again after it had said false.
  void OnWritable();

  // ---- For the other parts of the hub ----

  bool writable() const { return writable_ && in_parts_ == nullptr; }
  // The same for the one watcher that may go on while its revision leaves in parts.
  bool WritableFor(const Watcher& watcher) const {
    return writable_ && (in_parts_ == nullptr || IsInParts(watcher));
  }
  bool IsInParts(const Watcher& watcher) const { return in_parts_ == &watcher; }
  Watcher* in_parts() const { return in_parts_; }
  // Sends events of `watcher` in one response, or in several when it asked for fragments and the
  // response is long (WATCH-040).
  // Requires: WritableFor(*watcher), and the events are its next ones.
  void SendEvents(Watcher* watcher, std::string_view header_field, const OutgoingEvents& events);
  // Whether these events of one revision cannot be held for the watcher.
  bool IsTooLong(const Watcher& watcher, const EventsSize& size) const;
  // Whether the member can hold these events of one revision at once.
  bool Fits(const EventsSize& size) const;
  // Cancels a watch that IsTooLong, and destroys the watcher. Requires: it is in no list.
  void EndTooLong(Watcher* watcher, int64_t revision, size_t bytes);
  // Ends the watch because its events are compacted (WATCH-017, WATCH-019).
  // Requires: the watcher is in no list.
  void EndCompacted(Watcher* watcher);
  // Watchers that wait for OnWritable; CatchUp's.
  std::list<Watcher*>& parked() { return parked_; }
  // HistoryPins counts the seconds.
  base::StallCount& stall() { return stall_; }
  bool has_sent_events() const { return has_sent_events_; }
  uint64_t number() const { return number_; }
  const WatchSink& sink() const { return *sink_; }
  // By id.
  const std::map<int64_t, std::unique_ptr<Watcher>>& watchers() const { return watchers_; }

 private:
  int64_t TakeAutomaticId();
  // The watcher is made (+1) or destroyed (-1).
  void Count(const Watcher& watcher, int change);
  void Start(Watcher* watcher);
  void Stop(Watcher* watcher);
  void SendFragments(Watcher* watcher, std::string_view header_field, const OutgoingEvents& events);
  // Sends what has waited for the last fragment, and lets the other watchers go on.
  void EndParts();
  void LimitDeferred();
  // A response without events.
  void Answer(const WatchHead& head);
  void Send(std::string response);
  void Send(std::string_view head, const base::Reply& body);
  void ArmProgressTimer();
  void OnProgressTick();

  // Fixed after construction.
  WatchState* const state_;
  CatchUp* const catch_up_;
  WatchSink* const sink_;
  const uint64_t number_;

  std::map<int64_t, std::unique_ptr<Watcher>> watchers_;
  std::list<Watcher*> parked_;
  base::StallCount stall_;
  bool has_sent_events_ = false;
  bool writable_ = true;
  bool sending_ = false;  // within WatchSink::Send
  // The watcher that is between two fragments. Clients join the fragments of a stream, not those of
  // a watch, so all other responses wait for its last one.
  Watcher* in_parts_ = nullptr;
  std::string parts_header_field_;     // all fragments have the same
  std::vector<std::string> deferred_;  // created and canceled responses
  // Smallest id not yet handed out by itself; only grows (WATCH-003).
  int64_t next_automatic_id_ = 0;
  base::TimerId progress_timer_ = 0;
};

}  // namespace etcdd::mvcc
