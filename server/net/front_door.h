#pragma once

// The front door: listeners on any number of URLs, their connections, and the protocols spoken on
// them. gRPC requests go to the dispatcher, all others to the HTTP handler, whether they come over
// HTTP/1.1 or HTTP/2.
//
//   FrontDoor door(&loop, options);
//   ETCDD_RETURN_IF_ERROR(door.Listen("http://127.0.0.1:2379"));
//   ... door.Drain(absl::Seconds(5), [] { ... });
//
// A connection for which there is no room is accepted all the same, as a newcomer
// (connection_memory.h): a health check passes, and a stream gets a refusal that says why. When
// newcomers have filled their share, a handshake that has had its time is closed for the next, or
// else the newcomer that has been silent longest. Until then the next waits in the backlog.
//
// Confined to the loop (or its thread before Run). Destroy it outside of a turn, or from a posted
// task, never from a handler.

#include <cstddef>
#include <list>
#include <memory>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "absl/time/time.h"
#include "server/net/connection.h"
#include "server/net/event_loop.h"
#include "server/net/io_threads.h"
#include "server/net/limits.h"
#include "server/net/listener.h"
#include "server/net/threaded_stream.h"
#include "server/net/tls/handshake_threads.h"
#include "server/net/tls/tls_context.h"

namespace etcdd::net {

struct FrontDoorOptions {
  Http2Options http2;
  // Used where a listener brings no HTTP handler of its own; may be null: refused.
  Http1Options http1;
  size_t connections_max = kConnectionsMaxDefault;
  bool reuse_port = false;  // SO_REUSEPORT: others may listen on the same addresses
  // Where the requests and replies of all its clients are counted; must outlive the front door.
  // Null: it has counters of its own.
  base::ClientMemory* client_memory = nullptr;
  // Who helps with sockets and TLS when the loop is busy; null: nobody. Started, and must outlive
  // the front door.
  IoThreads* io_threads = nullptr;
  bool for_peers = false;  // StreamGroup::peers
};

// What one URL serves.
struct ListenOptions {
  bool grpc = true;
  bool pages = true;   // requests that are not gRPC
  bool http2 = true;   // false: HTTP/1.1 alone is spoken
  Http1Handler* http1_handler = nullptr;  // instead of FrontDoorOptions::http1.handler
  // For https and unixs URLs, which need one; others ignore it. Must outlive the front door.
  TlsServerContext* tls = nullptr;
};

class FrontDoor final : private Listener::Owner, private Connection::Owner, private TurnHook {
 public:
  FrontDoor(EventLoop* loop, FrontDoorOptions options);
  ~FrontDoor();
  FrontDoor(const FrontDoor&) = delete;
  FrontDoor& operator=(const FrontDoor&) = delete;

  // Starts listening. An address that is listened on already with TLS takes plain connections as
  // well, and the other way round, if both serve the same. Errors: the URL, TLS without a context,
  // or the bind (text in Listener::Open). After a failed bind, only the destructor may follow.
  absl::Status Listen(std::string_view url, const ListenOptions& options = {});
  // While held, connections wait in the kernel's queue and none is accepted: addresses can be bound
  // before the server behind them is ready. Not held at first.
  void HoldConnections(bool hold);
  // Addresses in order of Listen, with the ports the kernel chose.
  std::vector<std::string> addresses() const;
  size_t connections() const { return connections_.size(); }

  // Stops listening, lets running unary calls finish for up to `wait_max`, closes all connections,
  // then calls `done` (not from within Drain).
  void Drain(absl::Duration wait_max, absl::AnyInvocable<void()> done);

 private:
  struct Port {
    Http1Options http1;
    Http2Options http2;
    Services services;
    TlsServerContext* tls = nullptr;  // nullptr: plain
    bool plain_too = false;           // the client's first byte tells
    std::unique_ptr<Listener> listener;
  };

  struct Newcomer {
    Connection* connection = nullptr;
    absl::Duration since;  // its accept, or the end of its handshake
  };
  struct Accepted {
    std::unique_ptr<Connection> connection;
    std::list<Newcomer>* line = nullptr;  // null: it is in none
    std::list<Newcomer>::iterator place;
  };

  bool MayAccept() override;
  bool IsFull() const;
  // Who has to make way for another connection now. Null: nobody. Newcomers get their places on
  // the way.
  Connection* NextToMakeWay();
  // Puts it at the end of `line`, or into none.
  void Queue(Accepted* accepted, std::list<Newcomer>* line);
  void OnNewcomerHeard(Connection* connection) override;
  void OnAccepted(Listener* listener, int fd, std::string peer) override;
  void OnConnectionClosed(Connection* connection) override;
  void OnTurn() override;
  void CloseAll();

  EventLoop* const loop_;
  const FrontDoorOptions options_;
  LoopShared shared_;
  const StreamGroup streams_;
  // Null without TLS. Each door has its own, so peers and probes never queue behind clients.
  std::unique_ptr<HandshakeThreads> handshake_threads_;
  bool holding_ = false;
  // Ports stay (connections point to their services); Drain drops only the listeners.
  std::vector<std::unique_ptr<Port>> ports_;
  std::unordered_map<Connection*, Accepted> connections_;
  std::list<Newcomer> handshakes_;  // oldest first
  std::list<Newcomer> newcomers_;   // the others, longest silent first; some may have a place
  std::vector<std::unique_ptr<Connection>> closed_;  // destroyed at the next turn
  absl::AnyInvocable<void()> drained_;
  Timer drain_timer_;
  Timer newcomer_timer_;  // until one of them may be closed
};

}  // namespace etcdd::net
