#pragma once

// A client that renews many leases on one stream, as etcd's does. Twice a second it sends a
// keepalive for each lease that is due, also if an earlier one is unanswered. It opens the stream
// again when it ends, and gives a lease up after a TTL without an answer.
//
// Confined to the simulator's thread; runs on the world strand.

#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "absl/time/time.h"
#include "server/base/lifetime.h"
#include "tests/sim/simulation.h"

namespace etcdd::sim {

class KeepAliveClient {
 public:
  // Renews until it is destroyed. An answer out of order fails `sim`, which outlives it.
  KeepAliveClient(Simulation* sim, SimMember* through, const std::vector<int64_t>& leases,
                  absl::Duration ttl, Caller caller);
  ~KeepAliveClient();

  // The leases that it has not given up.
  size_t held() const { return leases_.size(); }
  int64_t renewed() const { return renewed_; }
  // Why its streams ended.
  const std::vector<std::string>& errors() const { return errors_; }

 private:
  struct Times {
    absl::Duration due;
    absl::Duration deadline;
  };

  void Tick();
  void Send(int64_t lease);
  void OnAnswer(const std::string& message);
  void OnEnd(std::string error);

  Simulation* const sim_;
  SimMember* const through_;
  const Caller caller_;
  std::map<int64_t, Times> leases_;
  std::shared_ptr<SimRequest> stream_;
  std::deque<int64_t> unanswered_;
  int64_t renewed_ = 0;
  std::vector<std::string> errors_;
  base::Lifetime lifetime_;
};

}  // namespace etcdd::sim
