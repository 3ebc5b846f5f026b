#pragma once

// What a member does by itself while it serves: it gives up old history and compares its data with
// that of the others.
//
//   DaemonUpkeep upkeep(parts, config);
//   upkeep.CheckAtStart();                 // if --feature-gates InitialCorruptCheck says so
//   upkeep.Start();                        // once clients are served
//
// Confined to the loop, or to its thread before Run.

#include "absl/status/status.h"
#include "server/base/clock.h"
#include "server/config/config.h"
#include "server/membership/peer_client.h"
#include "server/net/event_loop.h"
#include "server/upkeep/auto_compactor.h"
#include "server/upkeep/corruption_checker.h"

namespace etcdd::server {

class LocalMember;
class Maintenance;

class DaemonUpkeep {
 public:
  // All outlive this object.
  struct Parts {
    net::EventLoop* loop = nullptr;
    const base::Clock* clock = nullptr;
    PeerClient* peers = nullptr;
    LocalMember* server = nullptr;
    Maintenance* maintenance = nullptr;
  };
  DaemonUpkeep(const Parts& parts, const Config& config);

  // Turns the loop until the others' hashes are there. An error: this member must not serve.
  absl::Status CheckAtStart();
  void Start();
  void Stop();

 private:
  const Parts parts_;
  AutoCompactor auto_compactor_;
  CorruptionChecker corruption_checker_;
};

}  // namespace etcdd::server
