#pragma once

// Copies bytes both ways between two connections, until both have sent EOF. A half-close is
// forwarded, so a client that has finished sending still receives the reply.
//
// It buffers at most kRelayedBytesMax in each direction, and does not read from the sender until
// the receiver has taken the buffer.
//
// Confined to the loop.

#include <cstddef>
#include <functional>
#include <memory>

#include "server/net/byte_stream.h"
#include "server/net/event_loop.h"
#include "server/net/output_buffer.h"
#include "server/net/receive_buffer.h"

namespace etcdd::proxy {

inline constexpr size_t kRelayedBytesMax = 64 << 10;
// Pieces that one direction passes on in a turn before other connections get theirs.
inline constexpr int kRelayedPiecesPerTurnMax = 8;

class Relay final : private net::TurnHook {
 public:
  // Both connections are over; the owner destroys the relay, but not within this call.
  using OnOver = std::function<void(Relay* relay)>;

  // `loop` and `buffer` (scratch of the loop) must outlive the relay.
  Relay(net::EventLoop* loop, const net::ReceiveBuffer* buffer, OnOver on_over,
        std::unique_ptr<net::ByteStream> client, std::unique_ptr<net::ByteStream> server);
  ~Relay();
  Relay(const Relay&) = delete;
  Relay& operator=(const Relay&) = delete;

 private:
  struct End final : net::IoHandler {
    End(Relay* r, std::unique_ptr<net::ByteStream> s) : relay(r), stream(std::move(s)) {}
    void OnReady(uint32_t events) override;
    Relay* const relay;
    const std::unique_ptr<net::ByteStream> stream;
  };
  struct Direction {
    End* from;
    End* to;
    net::OutputBuffer kept;      // `to` has not taken it yet
    bool ended = false;          // `from` sends nothing more
    bool end_passed_on = false;  // and `to` knows
  };
  enum class Outcome { kWaits, kHasMore, kBroken };

  void OnTurn() override;
  Outcome PassOn(Direction* direction);
  void Close();

  net::EventLoop* const loop_;
  const net::ReceiveBuffer* const buffer_;
  const OnOver on_over_;
  End client_;
  End server_;
  Direction up_{&client_, &server_, {}};
  Direction down_{&server_, &client_, {}};
  bool over_ = false;
};

}  // namespace etcdd::proxy
