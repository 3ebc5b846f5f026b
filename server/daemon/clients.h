#pragma once

// What a member shows to clients and to monitoring: the listeners of their URLs, and the services
// and pages behind them. Bound before the member is ready (SRV-001), served once it is.
// Until then connections wait in the kernel, so clients turn to other members. A member that finds
// no leader lets them in earlier: it tells what it holds, and sends other callers away.
//
//   listen: Listen -> Open (there is a server) -> Serve (it is ready) -> Drain -> Close
//
// Confined to the loop, or to its thread before it runs.

#include <cstddef>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "absl/time/time.h"
#include "server/base/clock.h"
#include "server/base/file_system.h"
#include "server/config/config.h"
#include "server/daemon/probe_server.h"
#include "server/http/client_site.h"
#include "server/http/console/site.h"
#include "server/http/pages.h"
#include "server/net/event_loop.h"
#include "server/net/front_door.h"
#include "server/net/health_service.h"
#include "server/net/io_threads.h"
#include "server/os/process_metrics.h"
#include "server/rpc/dispatch.h"

namespace etcdd::server {

class EtcdServer;

class DaemonClients {
 public:
  // All outlive it; `encoder` makes JSON of long replies. `io_threads` may be null.
  DaemonClients(net::EventLoop* loop, const base::Clock* clock, base::Executor* encoder,
                net::IoThreads* io_threads)
      : loop_(loop), clock_(clock), encoder_(encoder), io_threads_(io_threads), process_(loop) {}

  // Binds all URLs for clients and monitoring; clients may have `connections_max` connections.
  // `memory`, where what they hold is counted, outlives this object.
  absl::Status Listen(base::FileSystem* fs, const Config& config, size_t connections_max,
                      base::ClientMemory* memory);
  // Makes what is served. Monitoring is answered as soon as the loop runs: that a member finds no
  // quorum is worth knowing. `server` and `services` must live until Close.
  void Open(EtcdServer* server, rpc::ServiceDispatcher* services);
  // The member is ready: clients are let in.
  void Serve();
  // No new connections; running requests get `wait_max` to end. Then calls `done`.
  void Drain(absl::Duration wait_max, absl::AnyInvocable<void()> done);
  void Close();
  // The conditions of the certificate and of the limit of connections.
  void Report(base::Conditions* out);

 private:
  absl::Status ListenOn(const Url& url, const net::ListenOptions& options);
  absl::Status ListenForMonitoring();
  void LetInIfNoLeaderComes(EtcdServer* server);
  bool IsForConsole(const net::Http1Request& request) const {
    return console_.has_value() && console::Site::Owns(request);
  }
  // Gives the exchange to `serve`; one for the metrics after /proc has been read.
  void ServePage(std::shared_ptr<net::Http1Exchange> exchange, net::Http1Handler* serve);

  net::EventLoop* const loop_;
  const base::Clock* const clock_;
  base::Executor* const encoder_;
  net::IoThreads* const io_threads_;
  base::ClientMemory* memory_ = nullptr;
  size_t connections_max_ = 0;
  os::ProcessSampler process_;
  rpc::ServiceDispatcher* services_ = nullptr;
  base::TimerId leader_check_ = 0;
  Config config_;
  net::HealthService health_;
  std::optional<http::ClientSite> site_;
  std::optional<console::Site> console_;
  std::optional<http::Pages> monitoring_pages_;
  // Clients are not served before the pages are there.
  net::Http1Handler serve_site_ = [this](auto exchange) {
    if (IsForConsole(exchange->request())) return console_->Serve(std::move(exchange));
    site_->Serve(std::move(exchange));
  };
  net::Http1Handler handler_ = [this](auto each) { ServePage(std::move(each), &serve_site_); };
  net::Http1BodyPolicy body_policy_ = [this](const net::Http1Request& head) {
    return IsForConsole(head) ? console_->BodyRule(head) : site_->BodyRule(head);
  };
  net::Http1Handler monitoring_handler_ = [this](auto exchange) {
    ServePage(std::move(exchange), &serve_monitoring_);
  };
  net::Http1Handler serve_monitoring_ = [this](auto exchange) {
    // While the others are asked who they are, the loop turns already.
    if (monitoring_pages_.has_value()) return monitoring_pages_->Serve(std::move(exchange));
    exchange->Respond(AnswerWithoutServer(exchange->request(), "this member is starting"));
  };
  // Stands in for the services: the listeners exist before them.
  class LateDispatcher final : public rpc::Dispatcher {
   public:
    void Set(rpc::Dispatcher* next) { next_ = next; }
    MethodKind Classify(std::string_view method) const override { return next_->Classify(method); }
    Connections connections() const override { return next_->connections(); }
    void Dispatch(std::shared_ptr<rpc::Call> call) override { next_->Dispatch(std::move(call)); }
    void Dispatch(std::shared_ptr<rpc::Stream> stream) override {
      next_->Dispatch(std::move(stream));
    }

   private:
    rpc::Dispatcher* next_ = nullptr;
  };
  LateDispatcher late_dispatcher_;
  std::unique_ptr<net::TlsServerContext> tls_;  // outlives the doors
  std::optional<net::FrontDoor> door_;
  // What is said of each URL once clients are let in.
  struct Served {
    bool tls;
    std::string traffic;
    std::string address;
  };
  std::vector<Served> served_;
  base::ClientMemory monitoring_memory_;  // apart: clients cannot take it
  std::optional<net::FrontDoor> monitoring_door_;
};

}  // namespace etcdd::server
