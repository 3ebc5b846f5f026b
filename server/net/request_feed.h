#pragma once

// The problem: many clients begin long requests at a time. If all may send on, a part of each fills
// the memory before one is whole. So what does not fit into a request's first window comes one
// request after the other, as far as all of them together stay within what requests may take.
//
// Confined to the loop.

#include <cstddef>
#include <optional>

#include "absl/functional/any_invocable.h"
#include "absl/time/time.h"
#include "server/base/client_memory.h"
#include "server/net/event_loop.h"
#include "server/net/timer_queue.h"

namespace etcdd::net {

// How often it is looked at whether the next one may come.
inline constexpr absl::Duration kRequestFeedInterval = absl::Milliseconds(1);
// Nobody waits any longer for a request that may come and of which nothing was heard for so long.
inline constexpr absl::Duration kRequestFeedSilence = absl::Milliseconds(200);

class RequestFeed {
 public:
  // One of which some has arrived, until it is whole or given up.
  class Request {
   public:
    // `on_fed` runs once, now or later: all that is missing may come.
    Request(RequestFeed* feed, size_t missing, absl::AnyInvocable<void(size_t missing)> on_fed);
    ~Request();

    // A piece has come.
    void SetMissing(size_t missing);
    bool fed() const { return permit_.has_value(); }

   private:
    RequestFeed* const feed_;
    base::MemoryQueue::Place place_;                   // until it is fed
    std::optional<base::MemoryQueue::Permit> permit_;  // for what is missing
    Timer silence_{[this] {
      permit_->reserved.Set(0);
      feed_->LetIn();
    }};
  };

  // Both outlive the feed, and the feed its requests.
  RequestFeed(EventLoop* loop, const base::ClientMemory* memory) : loop_(loop), memory_(memory) {}
  size_t waiting() const { return queue_.waiting().size(); }

 private:
  void LetIn();
  void LookAfter(absl::Duration delay);

  EventLoop* const loop_;
  const base::ClientMemory* const memory_;
  base::MemoryQueue queue_;
  Timer timer_{[this] { LetIn(); }};
};

}  // namespace etcdd::net
