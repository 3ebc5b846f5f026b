#pragma once

// The problem: requests wait for consensus, and clients send them faster than it goes. When those
// that are not answered take more memory than all may together, clients are read no further, and
// their own sockets tell them to wait.
//
// Requests that are half there are no reason to wait for: they end only when they are read on. When
// they alone take the memory, a few clients that have some are read at a time, each until a request
// of it is whole. A connection without requests is read until twice as much is held: a health check
// is small.
//
// Confined to the loop.

#include <vector>

#include "absl/time/time.h"
#include "server/base/client_memory.h"
#include "server/net/event_loop.h"
#include "server/net/timer_queue.h"

namespace etcdd::net {

// How often it is looked at whether those who wait may go on.
inline constexpr absl::Duration kInputThrottleInterval = absl::Milliseconds(1);
// After so long a connection is read once in any case: what all wait for may be in its socket, such
// as room for a reply.
inline constexpr absl::Duration kInputThrottleWaitMax = absl::Seconds(5);
// How long a client is read while others wait, and how long it may send nothing meanwhile.
inline constexpr absl::Duration kInputThrottleSlice = absl::Milliseconds(100);
inline constexpr absl::Duration kInputThrottleIdleMax = absl::Milliseconds(5);

class InputThrottle {
 public:
  class Client {
   public:
    // It may ask again.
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
    absl::Duration turn_ends_;  // unless it is read before
    uint64_t arrivals_ = 0;     // before it was read
  };

  // Both outlive the gate.
  InputThrottle(EventLoop* loop, const base::ClientMemory* memory);

  enum class Requests {
    kNone,
    kComplete,  // some are being handled, none is half there
    kArriving,
  };
  // Whether to read a connection that has such requests now. If not, the client is told when to ask
  // again.
  bool MayRead(Requests requests, Client* client) {
    if (IsClosed(requests) && !client->may_read_ && !HasTurn(requests, client)) {
      Wait(client);
      return false;
    }
    client->may_read_ = false;
    client->waits_since_ = absl::InfiniteDuration();
    return true;
  }
  // After a read: once a request of the client is whole, the next client has its turn.
  void OnRead(Client* client) {
    if (client->has_turn_ && memory_->arrivals != client->arrivals_) EndTurn(client);
  }
  // Part of destroying a client.
  void Remove(Client* client);
  size_t waiting() const { return waiting_.size(); }

 private:
  bool IsClosed(Requests requests) const {
    const int64_t most = memory_->requests_bytes_max;
    return memory_->requests() >= (requests == Requests::kNone ? 2 * most : most);
  }
  // While the gate is closed and there is little that will be answered.
  bool HasTurn(Requests requests, Client* client);
  bool BeginTurn(Requests requests, Client* client);
  void EndTurn(Client* client);
  void Wait(Client* client);
  void Look();

  EventLoop* const loop_;
  const base::ClientMemory* const memory_;
  std::vector<Client*> waiting_;
  std::vector<Client*> turns_;
  absl::Duration last_turn_ = -absl::InfiniteDuration();  // of a client with half a request
  Timer timer_;
};

}  // namespace etcdd::net
