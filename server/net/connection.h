#pragma once

// One accepted connection: owns the byte stream, finds out from the first bytes which protocol the
// client speaks, then moves bytes between the stream and that protocol's session. Output of a turn
// leaves in one write at its end.
//
// Confined to the loop. Closing may happen at any point of a turn except inside the session's
// Receive and Produce; requests that want it then post it.

#include <cstddef>
#include <memory>
#include <string>
#include <string_view>

#include "server/net/byte_stream.h"
#include "server/net/event_loop.h"
#include "server/net/http1/http1_session.h"
#include "server/net/http2/http2_session.h"
#include "server/net/input_throttle.h"
#include "server/net/protocol_session.h"
#include "server/net/push_queue.h"
#include "server/net/receive_buffer.h"
#include "server/net/timer_queue.h"

namespace etcdd::net {

// What the connections of one loop share.
struct LoopShared {
  // `m` may be null, and outlives this otherwise.
  explicit LoopShared(EventLoop* l, base::ClientMemory* m = nullptr)
      : loop(l),
        memory(m != nullptr ? m : &own_memory),
        pushes(l),
        input_throttle(l, memory) {}

  EventLoop* const loop;
  base::ClientMemory own_memory;
  base::ClientMemory* const memory;
  ReceiveBuffer receive_buffer;
  OutputBuffer output;  // empty between flushes
  OutputPool outputs;
  PushQueue pushes;
  InputThrottle input_throttle;
};

// What a listener serves; a null pointer means that the protocol is refused there.
struct Services {
  const Http2Options* http2 = nullptr;
  const Http1Options* http1 = nullptr;
};

class Connection final : private SessionHost,
                         private IoHandler,
                         private PushQueue::Client,
                         private InputThrottle::Client {
 public:
  class Owner {
   public:
    // The connection is closed; the owner destroys it, but not within this call.
    virtual void OnConnectionClosed(Connection* connection) = 0;
    // A newcomer has ended its handshake, or has sent something after it.
    virtual void OnNewcomerHeard(Connection* connection) = 0;

   protected:
    ~Owner() = default;
  };

  // `shared`, `services` and `owner` must outlive the connection.
  Connection(LoopShared* shared, const Services* services, Owner* owner,
             std::unique_ptr<ByteStream> stream, std::string peer);
  ~Connection();
  Connection(const Connection&) = delete;
  Connection& operator=(const Connection&) = delete;

  // Ends it after what runs (see ProtocolSession::Drain).
  void Drain();
  // Ends it now. Requires: not inside the session.
  void Close();
  // The same because others need its memory, or else its descriptor.
  void MakeWay(bool for_memory);
  // Whether any byte has come, be it still in the kernel. True where the socket cannot tell.
  bool ClientHasSpoken() const;
  // Whether it has a place among the connections that stay, or gets one now.
  bool Settle() { return !shaking_hands_ && memory_.Settle(); }

 private:
  struct Hook final : TurnHook {
    Hook(Connection* c, void (Connection::*m)()) : connection(c), method(m) {}
    void OnTurn() override { (connection->*method)(); }
    Connection* const connection;
    void (Connection::*const method)();
  };

  EventLoop& loop() override { return *shared_->loop; }
  void WantFlush() override;
  void WantPush() override;
  bool is_turn_of_pushes() const override { return writing_pushes_; }
  void WantInput() override;
  const std::shared_ptr<const RemotePeer>& peer() const override { return peer_; }
  ConnectionMemory& open_memory() override { return memory_; }
  void OnInputThrottle() override { WantInput(); }
  bool has_leases() const override { return session_->has_leases(); }
  bool has_long_reply() const override { return !memory_.owner()->long_replies.empty(); }
  bool reads_for_keepalives() const override { return is_overdue(); }
  void OnReady(uint32_t events) override;

  void ReadInput();
  // The handshake is over: from here on the connection is like any other.
  void OnHandshakeDone();
  // Counts what the connection itself takes.
  void CountItself();
  void OnTimeout();
  void Process(std::string_view bytes);
  // Makes the session as soon as the first bytes tell which; false when the connection was ended.
  bool ChooseProtocol();
  void Flush();
  size_t WritePushes() override;
  IoResult Write(OutputBuffer* output);
  // What the socket did not take counts among what clients leave unread (+1), or no longer (-1).
  void CountUnsent(int change);
  // The same for what the stream has taken and not sent.
  void CountOutputOfStream();
  // The stream has sent nothing of that for long.
  void OnStalled();
  // The last byte was written: waits a moment for the client to read it.
  void Linger();

  LoopShared* const shared_;
  const Services* const services_;
  Owner* const owner_;
  ConnectionMemory memory_;
  base::MemoryAccount own_bytes_{&memory_};
  base::MemoryAccount input_in_stream_{&memory_};
  base::MemoryAccount unsent_in_stream_;
  std::unique_ptr<ByteStream> stream_;  // nullptr once closed
  std::shared_ptr<const RemotePeer> peer_;  // replaced once, when a handshake told the name
  std::unique_ptr<ProtocolSession> session_;
  std::string first_bytes_;  // until the protocol is known
  std::unique_ptr<OutputBuffer> unsent_;  // what the socket did not take
  bool shaking_hands_ = false;  // the stream is not ready
  bool hung_up_ = false;     // the client has shut its side: read on until the end shows
  bool paused_ = false;      // reading waits for the session, or for other clients' requests
  bool ending_ = false;      // the session is finished, its last bytes are on their way
  bool lingering_ = false;
  bool draining_ = false;
  bool writing_pushes_ = false;
  size_t written_ = 0;       // by the last Flush
  Hook flush_hook_;
  Hook read_hook_;
  Timer timer_;  // handshake, protocol choice, then linger
  Timer stall_timer_;
};

}  // namespace etcdd::net
