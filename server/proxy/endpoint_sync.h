#pragma once

// --endpoints-auto-sync-interval: the proxy follows the cluster's members, whichever it was told of
// at its start.
//
// Confined to the loop.

#include <string>

#include "absl/time/time.h"
#include "server/net/timer_queue.h"
#include "server/proxy/upstream.h"

namespace etcdd::proxy {

class EndpointSync {
 public:
  // `upstream` must outlive it.
  EndpointSync(Upstream* upstream, absl::Duration interval);

 private:
  void Ask();
  void OnMembers(const std::string& reply);

  Upstream* const upstream_;
  const absl::Duration interval_;
  net::Timer timer_;
  bool has_warned_ = false;
};

}  // namespace etcdd::proxy
