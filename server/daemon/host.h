#pragma once

// The real machine under a start or a repair: the loop, the peers' sockets and the stop signals.
// It stays the side towards other members while the server runs: the listeners of
// --listen-peer-urls, the transport, and questions over HTTP.
//
// Confined to the loop, or to its thread before Run.

#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "server/base/file_system.h"
#include "server/base/metrics.h"
#include "server/base/strand.h"
#include "server/config/config.h"
#include "server/daemon/probe_server.h"
#include "server/daemon/threads.h"
#include "server/http/peer_pages.h"
#include "server/membership/peer_client.h"
#include "server/net/dialer.h"
#include "server/net/event_loop.h"
#include "server/net/front_door.h"
#include "server/net/tls/caller_names.h"
#include "server/net/tls/tls_context.h"
#include "server/os/detached.h"
#include "server/start/host.h"
#include "server/transport/http_peer_client.h"
#include "server/transport/peer_http.h"
#include "server/transport/transport.h"

namespace etcdd::server {

class EtcdServer;

class DaemonHost final : public Host {
 public:
  // All outlive this object.
  struct Parts {
    base::FileSystem* fs = nullptr;
    const base::Clock* clock = nullptr;
    net::EventLoop* loop = nullptr;
    base::Metrics* metrics = nullptr;
    int* stop_signal = nullptr;  // the one that asked the process to stop; 0: none has
    ProbeServer* probes = nullptr;
    net::IoThreads* io_threads = nullptr;  // may be null
  };
  explicit DaemonHost(const Parts& parts);

  base::FileSystem& fs() override { return *parts_.fs; }
  Location Locate(const std::string& path) override;
  const base::Clock& clock() override { return *parts_.clock; }
  base::Random& random() override { return *random_; }
  bool Wait(absl::Duration duration) override;
  // Also reads what peer URLs need of TLS.
  absl::Status Listen(const Config& config) override;
  // Others hear `text` until Connect, whatever they ask, and so do probes.
  void RefuseWith(membership::Activity activity, std::string_view text) override;
  uint64_t TakeCallingCluster() override { return std::exchange(calling_cluster_, 0); }
  void Send(std::vector<std::string> urls, PeerRequest request, absl::Duration timeout,
            PeerClient::Done done) override;
  bool AwaitAnswer(absl::FunctionRef<bool()> has_arrived) override;
  Port ProbePort(const std::vector<std::string>& urls, absl::Duration timeout) override;
  bool SameUrls(const std::vector<std::string>& a, const std::vector<std::string>& b) override;
  void Connect(Identity self) override;
  consensus::Transport* transport() override { return &*transport_; }
  PeerClient* peer_client() override { return &client_; }
  void Receive(consensus::TransportEvents* events) override;
  // Requires: the loop has ended.
  void Disconnect() override;

  // Makes a call that may hang, such as a look-up, while the loop turns. The call owns all that it
  // uses. Cancelled: the process is to stop.
  template <typename Value>
  absl::StatusOr<Value> Await(absl::AnyInvocable<absl::StatusOr<Value>()> call) {
    return os::DetachedCall<absl::StatusOr<Value>>(std::move(call)).AwaitWhile([this] {
      return Wait(absl::Milliseconds(1));
    });
  }

  // Serves the others from now on, in place of Receive. `server` lives until Disconnect.
  void Serve(EtcdServer* server);
  // Returns a client for one member that shares no connection. It must not outlive this object.
  std::unique_ptr<PeerClient> NewPeerClient(uint64_t member_id);
  // The conditions of the peers' certificates. Requires: Listen has succeeded.
  void Report(base::Conditions* out);
  // The first half of Disconnect.
  void JoinThreads();

 private:
  void ServePages(std::shared_ptr<net::Http1Exchange> exchange);

  const Parts parts_;
  // Images on their way to and from peers.
  std::unique_ptr<base::Strand> images_ = NewPatientStrand("etcdd-images");
  net::CallerNames caller_names_;
  transport::StreamTimeouts timeouts_;
  membership::Activity activity_ = membership::Activity::kUntold;
  std::string starting_text_ = "this member is starting";
  uint64_t calling_cluster_ = 0;
  // The last member that has dialled while no server ran, and when.
  std::optional<membership::PeerIdentity> early_caller_;
  absl::Duration early_call_at_;
  const std::unique_ptr<base::Random> random_ = base::NewSystemRandom();
  std::unique_ptr<net::TlsServerContext> listen_tls_;  // null: plain
  std::unique_ptr<net::TlsClientContext> dial_tls_;
  net::Dialer dialer_;
  transport::HttpPeerClient client_;
  std::optional<transport::Transport> transport_;
  std::optional<transport::PeerHttp> raft_pages_;
  std::optional<http::PeerPages> pages_;
  net::Http1Handler pages_handler_ = [this](auto exchange) { ServePages(std::move(exchange)); };
  net::Http1Handler handler_;
  net::Http1BodyPolicy body_policy_;
  base::ClientMemory door_memory_;  // apart: clients cannot take it
  std::optional<net::FrontDoor> door_;
};

}  // namespace etcdd::server
