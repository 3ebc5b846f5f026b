#pragma once

// Answers on the URLs for clients and metrics while a member has no server: /livez passes, and
// every other page has status 503 and the reason. It speaks no HTTP/2 and disconnects clients of
// the JSON gateway and of /version, so all clients turn to other members. It has a thread of its
// own, since a conversion or a restore blocks the member's.
//
// Confined to one thread.

#include <future>
#include <optional>
#include <string>
#include <string_view>
#include <thread>

#include "absl/status/status.h"
#include "server/base/clock.h"
#include "server/config/config.h"
#include "server/net/event_loop.h"
#include "server/net/front_door.h"

namespace etcdd::server {

// For the few connections of probes and monitoring. Sets the limits of `memory`.
net::FrontDoorOptions SmallDoorOptions(const Config& config, base::ClientMemory* memory);
net::Http1Response AnswerWithoutServer(const net::Http1Request& request, std::string_view reason);

class ProbeServer {
 public:
  // `config` and `clock` outlive this object.
  ProbeServer(const Config* config, const base::Clock* clock) : config_(*config), clock_(clock) {}
  ~ProbeServer() { Close(); }
  ProbeServer(const ProbeServer&) = delete;
  ProbeServer& operator=(const ProbeServer&) = delete;

  // The first call binds the URLs. It only logs a failure, which the member's start will meet too.
  // systemd gets the reason as well.
  void Show(std::string_view reason);
  // Waits until Show has bound the URLs or failed to. OK if it has not tried.
  absl::Status AwaitListening();
  // The URLs are free when it returns. Show does not bind them again.
  void Close();

 private:
  void Run(std::promise<absl::Status> listening);

  const Config& config_;
  const base::Clock* const clock_;
  bool closed_ = false;
  std::optional<net::EventLoop> loop_;
  std::string reason_;  // confined to that loop
  std::shared_future<absl::Status> listening_;
  std::thread thread_;
};

}  // namespace etcdd::server
