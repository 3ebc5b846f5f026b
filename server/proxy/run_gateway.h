#pragma once

// Runs `etcd gateway start` until the process ends.

#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "server/proxy/srv_endpoints.h"

namespace etcdd::proxy {

struct GatewayCommand {
  std::string listen_address;          // "host:port"
  std::vector<std::string> endpoints;  // "host:port" or URLs; not used where `srv` names a domain
  SrvQuestion srv;
  absl::Duration retry_delay;
};

// Returns an error when it cannot start. Else it runs until a signal asks for its end, and the
// process ends by that signal; only the first process of a container returns, with OK.
absl::Status RunGateway(const GatewayCommand& command);

}  // namespace etcdd::proxy
