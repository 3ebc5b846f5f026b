#pragma once

// What a connection and the protocol spoken on it want of each other. A connection moves bytes and
// owns the socket; a session turns bytes into requests and replies into bytes. Sessions know no
// socket, so tests drive them in memory.
//
// Confined to one loop.

#include <memory>
#include <string_view>

#include "server/base/client_memory.h"
#include "server/net/connection_memory.h"
#include "server/net/event_loop.h"
#include "server/net/input_throttle.h"
#include "server/net/output_buffer.h"
#include "server/net/remote_peer.h"

namespace etcdd::net {

// The connection as its session sees it.
class SessionHost {
 public:
  virtual EventLoop& loop() = 0;
  // Asks for a call of Produce at the end of this turn.
  virtual void WantFlush() = 0;
  // The same for pushes and long replies: a little later if there are many of them (push_queue.h).
  virtual void WantPush() { WantFlush(); }
  // Whether this call of Produce is that turn. Else a session that has long replies leaves them and
  // asks for it.
  virtual bool is_turn_of_pushes() const { return true; }
  // The session's wants_input() turned true again.
  virtual void WantInput() = 0;
  // Whether the input is read only for its keepalives (input_throttle.h).
  virtual bool reads_for_keepalives() const { return false; }
  virtual const std::shared_ptr<const RemotePeer>& peer() const = 0;
  // Where the session counts what its client makes it hold.
  virtual ConnectionMemory& open_memory() = 0;
  base::ClientMemory& client_memory() { return open_memory().all(); }
  base::MemoryOwner* memory_owner() { return open_memory().owner(); }

 protected:
  ~SessionHost() = default;
};

class ProtocolSession {
 public:
  virtual ~ProtocolSession() = default;
  // Takes received bytes. The session says through finished() when it has had enough.
  virtual void Receive(std::string_view bytes) = 0;
  // Appends bytes to send, about kWriteBytesMax at most; nothing appended means nothing to send.
  virtual void Produce(OutputBuffer* out) = 0;
  // Tells whether the last output is stuck in the socket, that is, whether the client reads. Said
  // again after each part that the socket has taken.
  virtual void SetOutputBlocked(bool blocked) = 0;
  // False while more input would only grow memory.
  virtual bool wants_input() const = 0;
  virtual InputThrottle::Requests requests() const = 0;
  // Whether the client has renewed a lease on this connection.
  virtual bool has_leases() const { return false; }
  // The client sends no more; may be called again. False: the connection is to be closed at once.
  virtual bool OnEndOfInput() { return false; }
  // True when the connection is to be closed once everything produced has been written.
  virtual bool finished() const = 0;
  // The client is given up: what it has not taken is not for it any more.
  virtual bool failed() const { return false; }
  // The connection has gone; ends all requests. Nothing else is called afterwards.
  virtual void OnConnectionLost() = 0;
  // The connection is about to be closed: tells the client why, if the protocol has a way.
  virtual void SayWhyClosed(const absl::Status&) {}
  // Finishes what runs, takes nothing new; then finished().
  virtual void Drain() = 0;
};

}  // namespace etcdd::net
