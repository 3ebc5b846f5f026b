#pragma once

// Applies backpressure to clients that send requests faster than consensus commits them. When
// unanswered requests exceed their memory limit, the server stops reading from client sockets, and
// TCP flow control makes the clients wait.
//
// A partly received request frees its memory only if the server reads the rest. So when such
// requests take most of the memory, a few of their connections are read at a time. Each gets a time
// slice (a "turn") that ends when one of its requests is complete. A connection without pending
// requests is read up to twice the limit, so that small health checks get through.
//
// Confined to the loop.

#include <vector>

#include "absl/time/time.h"
#include "server/base/client_memory.h"
#include "server/net/event_loop.h"
#include "server/net/timer_queue.h"

namespace etcdd::net {

// How often throttled connections are checked again.
inline constexpr absl::Duration kInputThrottleInterval = absl::Milliseconds(1);
// After this wait a connection is read once regardless of memory. Its socket may hold what the
// others wait for, such as a flow-control update that lets a reply leave.
inline constexpr absl::Duration kInputThrottleWaitMax = absl::Seconds(5);
// While others wait: the length of a time slice, and how long its client may send nothing.
inline constexpr absl::Duration kInputThrottleSlice = absl::Milliseconds(100);
inline constexpr absl::Duration kInputThrottleIdleMax = absl::Milliseconds(5);

class InputThrottle {
 public:
  class Client {
   public:
    // Tells the client to call MayRead again.
    virtual void OnInputThrottle() = 0;

   protected:
    ~Client() = default;

   private:
    friend class InputThrottle;
    bool waits_ = false;  // in waiting_
    bool may_read_ = false;
    absl::Duration waits_since_ = absl::InfiniteDuration();
    bool has_turn_ = false;  // in turns_
    absl::Duration turn_began_;
    absl::Duration turn_ends_;  // unless it is read again by then
    uint64_t arrivals_ = 0;     // ClientMemory::arrivals before its last read
  };

  // `loop` and `memory` must outlive this object.
  InputThrottle(EventLoop* loop, const base::ClientMemory* memory);

  enum class Requests {
    kNone,
    kComplete,  // some are being handled; none is partly received
    kArriving,
  };
  // Returns whether a connection with such requests may be read now. If not, the client gets an
  // OnInputThrottle call later.
  bool MayRead(Requests requests, Client* client) {
    if (IsClosed(requests) && !client->may_read_ && !HasTurn(requests, client)) {
      Wait(client);
      return false;
    }
    client->may_read_ = false;
    client->waits_since_ = absl::InfiniteDuration();
    return true;
  }
  // Call after each read. A complete request ends the client's time slice.
  void OnRead(Client* client) {
    if (client->has_turn_ && memory_->arrivals != client->arrivals_) EndTurn(client);
  }
  // Must be called before a client is destroyed.
  void Remove(Client* client);
  size_t waiting() const { return waiting_.size(); }

 private:
  bool IsClosed(Requests requests) const {
    const int64_t most = memory_->requests_bytes_max;
    return memory_->requests() >= (requests == Requests::kNone ? 2 * most : most);
  }
  // Whether the client has or gets a time slice. There are slices only while complete requests hold
  // less than a quarter of the limit: answering them would free too little.
  bool HasTurn(Requests requests, Client* client);
  bool BeginTurn(Requests requests, Client* client);
  void EndTurn(Client* client);
  void Wait(Client* client);
  void Look();

  EventLoop* const loop_;
  const base::ClientMemory* const memory_;
  std::vector<Client*> waiting_;
  std::vector<Client*> turns_;
  absl::Duration last_turn_ = -absl::InfiniteDuration();  // last slice for a partial request
  Timer timer_;
};

}  // namespace etcdd::net
