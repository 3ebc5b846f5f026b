#pragma once

// `etcd gateway`: passes TCP connections on to the members of a cluster. Bytes are not looked at,
// so TLS, users and all versions of the API work through it.
//
// A server that cannot be reached gets no connection while another works, until a try, once every
// `retry_delay`, has shown that it is back.
//
// Confined to the loop (or its thread before Run).

#include <cstddef>
#include <memory>
#include <string>
#include <unordered_map>
#include <vector>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "server/base/random.h"
#include "server/net/dialer.h"
#include "server/net/event_loop.h"
#include "server/net/listener.h"
#include "server/net/timer_queue.h"
#include "server/proxy/endpoint_choice.h"
#include "server/proxy/relay.h"

namespace etcdd::proxy {

// A server that neither accepts nor refuses a connection within this time counts as unreachable.
inline constexpr absl::Duration kDialWaitMax = absl::Seconds(5);

struct GatewayOptions {
  std::string listen_address;  // "host:port"
  std::vector<Endpoint> endpoints;
  absl::Duration retry_delay = absl::Minutes(1);
  size_t connections_max = 10'000;  // of clients; more wait in the kernel's queue
};

class Gateway final : private net::Listener::Owner, private net::TurnHook {
 public:
  // `dialer` (which names the loop) and `random` must outlive the gateway.
  Gateway(net::Dialer* dialer, base::Random* random, GatewayOptions options);
  ~Gateway();
  Gateway(const Gateway&) = delete;
  Gateway& operator=(const Gateway&) = delete;

  // Binds the address and takes connections from then on.
  absl::Status Listen();
  // With the port that the kernel chose. Requires: Listen was OK.
  const std::string& address() const { return listener_->address(); }
  size_t connections() const { return waiting_.size() + relays_.size(); }

 private:
  // A client whose server is still being dialled.
  struct Waiting {
    std::unique_ptr<net::ByteStream> client;
    std::unique_ptr<net::Dialer::Attempt> attempt;
    size_t endpoint = 0;
    std::vector<bool> tried;  // by endpoint
  };

  bool MayAccept() override { return connections() < options_.connections_max; }
  void OnAccepted(net::Listener* listener, int fd, std::string peer) override;
  void OnRelayOver(Relay* relay);
  void OnTurn() override;

  std::unique_ptr<net::Dialer::Attempt> Dial(size_t endpoint, net::Dialer::Done done);
  void Connect(uint64_t id);
  void OnDialled(uint64_t id, net::Dialer::Result result);
  void SetWorking(size_t endpoint, const absl::Status& status);
  void OnRetryTimer();

  net::EventLoop& loop() const { return dialer_->loop(); }

  net::Dialer* const dialer_;
  const GatewayOptions options_;
  EndpointChoice choice_;
  std::unique_ptr<net::Listener> listener_;
  uint64_t last_id_ = 0;
  std::unordered_map<uint64_t, Waiting> waiting_;
  std::unordered_map<Relay*, std::unique_ptr<Relay>> relays_;
  std::vector<std::unique_ptr<Relay>> over_;                    // destroyed at the next turn
  std::vector<std::unique_ptr<net::Dialer::Attempt>> retries_;  // by endpoint
  net::Timer retry_timer_;
};

}  // namespace etcdd::proxy
