#pragma once

// Applies backpressure to clients that send requests faster than consensus commits them. When
// unanswered requests exceed their memory limit, the server stops reading from client sockets, and
// TCP flow control makes the clients wait.
//
// A partly received request frees its memory only if the server reads the rest. So long requests
// must not all send on at once: a part of each would fill the memory.
// - A long gRPC request gets window for its rest only when that fits, in memory and in what keeps
//   the log busy. Connections take turns.
// - When partial requests take most of the memory, a few of their connections are read at a time.
//   Each gets a time slice (a "turn") that ends when one of its requests is complete.
//
// A connection with few pending requests is read up to twice the limit, so that a modest client
// does not wait for a greedy one.
//
// A long reply leaves only if the flow-control updates of its client are read. Large Txns that wait
// for memory may wait for that reply, so its connection is then read up to three times the limit.
//
// Keepalives share their socket with the requests that wait. So a connection with leases waits only
// briefly. Then it is read on, and its session refuses the calls that do not fit.
//
// Confined to the loop.

#include <optional>
#include <vector>

#include "absl/functional/any_invocable.h"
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
// How long a connection with leases waits. The shortest lease of 2 s is renewed with 1.3 s left.
inline constexpr absl::Duration kKeepAliveDelayMax = absl::Milliseconds(500);
// Enough request bytes to keep the log and the storage busy; more would only delay other writes.
// Above it, a connection that has kLongRequestsMin long requests under way waits with the next.
inline constexpr int64_t kBusyRequestBytes = 16 << 20;
inline constexpr int kLongRequestsMin = 2;
// While others wait: the length of a time slice, and how long its client may send nothing.
inline constexpr absl::Duration kInputThrottleSlice = absl::Milliseconds(100);
inline constexpr absl::Duration kInputThrottleIdleMax = absl::Milliseconds(5);
// A long request that may send but stays silent for this long no longer blocks the next one.
inline constexpr absl::Duration kLongRequestSilence = absl::Milliseconds(200);

class InputThrottle {
 public:
  class Client {
   public:
    // Tells the client to call MayRead again.
    virtual void OnInputThrottle() = 0;
    virtual bool has_leases() const { return false; }
    virtual bool has_long_reply() const { return false; }
    // After MayRead has returned true: whether that was only because of its leases.
    bool is_overdue() const { return waits_since_ != absl::InfiniteDuration(); }

   protected:
    ~Client() = default;

   private:
    friend class InputThrottle;
    bool waits_ = false;  // in waiting_
    absl::Duration waits_since_ = absl::InfiniteDuration();
    bool has_turn_ = false;  // in turns_
    absl::Duration turn_began_;
    absl::Duration turn_ends_;  // unless it is read again by then
    uint64_t arrivals_ = 0;     // ClientMemory::arrivals before its last read
  };

  // A request that is longer than its first window, until it is complete or given up.
  class LongRequest {
   public:
    // `on_fed` runs once, now or later: all that is missing may come.
    LongRequest(InputThrottle* throttle, base::MemoryOwner* owner, size_t missing,
                absl::AnyInvocable<void(size_t missing)> on_fed);
    ~LongRequest();

    // A piece has come.
    void SetMissing(size_t missing);
    bool fed() const { return permit_.has_value(); }

   private:
    InputThrottle* const throttle_;
    base::MemoryQueue::Place place_;                   // until it is fed
    std::optional<base::MemoryQueue::Permit> permit_;  // for what is missing
    Timer silence_{[this] {
      permit_->reserved.Set(0);
      throttle_->Feed();
    }};
  };

  // `loop` and `memory` must outlive this object, and this its long requests.
  InputThrottle(EventLoop* loop, const base::ClientMemory* memory) : loop_(loop), memory_(memory) {}

  enum class Requests {
    kFew,       // they take less than kFewRequestsBytes
    kComplete,  // some are being handled; none is partly received
    kArriving,
  };
  // Returns whether a connection with such requests may be read now. If not, the client gets an
  // OnInputThrottle call later.
  bool MayRead(Requests requests, Client* client) {
    const bool caches_shrink = memory_->held() > memory_->resident_bytes_max;
    if ((caches_shrink || (IsClosed(requests) && !HasTurn(requests, client))) &&
        !HoldsUpTxns(client)) {
      const absl::Duration waited = loop_->now() - client->waits_since_;
      if (waited >= kKeepAliveDelayMax && client->has_leases()) return true;
      if (waited < kInputThrottleWaitMax) {
        Wait(client);
        return false;
      }
    }
    client->waits_since_ = absl::InfiniteDuration();
    return true;
  }
  // Call after each read. A complete request ends the client's time slice.
  void OnRead(Client* client) {
    if (client->has_turn_ && memory_->arrivals != client->arrivals_) EndTurn(client);
  }
  // Must be called before a client is destroyed.
  void Remove(Client* client);
  size_t waiting() const { return waiting_.size() + long_requests_.waiting(); }

 private:
  bool IsClosed(Requests requests) const {
    const int64_t most = memory_->RequestWindow();
    if (requests != Requests::kFew) return memory_->requests() >= most;
    // Requests that others have left unfinished count only when the pool is nearly full.
    const bool is_short = memory_->free() < memory_->reserve_bytes / 2;
    return (is_short ? memory_->requests() : memory_->unanswered.bytes()) >= 2 * most;
  }
  bool HoldsUpTxns(const Client* client) const {
    return memory_->txns_wait && client->has_long_reply() &&
           memory_->requests() < 3 * memory_->RequestWindow();
  }
  // Whether the client has or gets a time slice. There are slices only while complete requests hold
  // less than a quarter of the limit: answering them would free too little.
  bool HasTurn(Requests requests, Client* client);
  bool BeginTurn(Requests requests, Client* client);
  void EndTurn(Client* client);
  void Wait(Client* client);
  void Feed();
  void Look();
  void LookAfter(absl::Duration delay);

  EventLoop* const loop_;
  const base::ClientMemory* const memory_;
  std::vector<Client*> waiting_;
  std::vector<Client*> turns_;
  absl::Duration last_turn_ = -absl::InfiniteDuration();  // last slice for a partial request
  base::MemoryQueue long_requests_;
  Timer timer_{[this] { Look(); }};
};

}  // namespace etcdd::net
