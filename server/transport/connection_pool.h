#pragma once

// A pool of connections to one URL, each used by one request at a time. Only a few may be new at
// once, so requests in a burst wait for an idle one. Slow responses make the pool grow, so a
// distant member or one hung request does not delay the others for long.
//
// Confined to the dialer's loop.

#include <cstddef>
#include <deque>
#include <memory>
#include <vector>

#include "absl/time/time.h"
#include "server/membership/peer_identity.h"
#include "server/net/dialer.h"
#include "server/net/http1/http1_client.h"
#include "server/net/timer_queue.h"

namespace etcdd::transport {

inline constexpr size_t kPoolConnectionsMax = 256;
// Connections that are younger than kPoolConnectionNewFor.
inline constexpr size_t kPoolNewConnectionsMax = 8;
inline constexpr absl::Duration kPoolConnectionNewFor = absl::Milliseconds(100);
// Long before a router on the way forgets the connection.
inline constexpr absl::Duration kPoolIdleMax = absl::Seconds(10);

class ConnectionPool {
 public:
  class Borrower {
   public:
    // `client` is idle. Unless it is connected(), nobody has used it before.
    virtual void OnConnection(std::shared_ptr<net::Http1Client> client) = 0;

   protected:
    ~Borrower() = default;
  };
  // The other side may close a used connection just as a request leaves on it.
  enum class Wanted { kAny, kUnused };

  // `dialer` must outlive the pool, and the pool its borrowers.
  ConnectionPool(net::Dialer* dialer, net::DialTarget target);

  // Borrowers are served in order, perhaps within this call. One that is destroyed gives up.
  void Borrow(std::weak_ptr<Borrower> borrower, Wanted wanted);
  // The connection is kept if it is idle and still connected.
  void GiveBack(const std::shared_ptr<net::Http1Client>& client);
  // Who is at the other end of a borrowed connection, if its answers do not say so. All zero on a
  // new connection. The reference is valid until the next call of the pool.
  membership::PeerIdentity& PeerOf(const std::shared_ptr<net::Http1Client>& client);
  // For when one has gone silent or leads to somebody else: the others may do the same.
  void CloseIdle();

 private:
  struct Connection {
    std::shared_ptr<net::Http1Client> client;
    absl::Duration made;
    absl::Duration idle_since;  // infinite while it is lent
    membership::PeerIdentity peer = {};
    bool is_lent() const { return idle_since == absl::InfiniteDuration(); }
  };
  struct Waiter {
    std::weak_ptr<Borrower> borrower;
    Wanted wanted;
  };

  // Null: there is none at the moment.
  std::shared_ptr<net::Http1Client> Take(Wanted wanted);
  void Serve();
  absl::Duration now() const { return dialer_->loop().now(); }

  net::Dialer* const dialer_;
  const net::DialTarget target_;
  std::vector<Connection> connections_;  // oldest first
  std::deque<Waiter> waiters_;
  net::Timer timer_;
};

}  // namespace etcdd::transport
