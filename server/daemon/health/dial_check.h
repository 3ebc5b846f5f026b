#pragma once

// Checks that this member can open a new connection to each peer. Open connections outlive a new
// firewall rule, a changed DNS name or an expired certificate, and hide them until a restart. The
// result is only for the health report.
//
// Confined to the loop.

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <utility>

#include "absl/time/time.h"
#include "proto/overview.pb.h"
#include "server/base/clock.h"
#include "server/membership/cluster.h"
#include "server/membership/peer_client.h"

namespace etcdd::server {

class DialCheck {
 public:
  // Returns a client without connections, for questions to this member.
  using NewClient = std::function<std::unique_ptr<PeerClient>(uint64_t member_id)>;

  // `clock` outlives this object.
  DialCheck(NewClient new_client, const base::Clock* clock, absl::Duration timeout)
      : new_client_(std::move(new_client)), clock_(*clock), timeout_(timeout) {}

  // Makes all checks due.
  void CheckAgain();
  // Adds the last results to the links that work, and begins the checks that are due.
  void AddVitals(const membership::Cluster& cluster, v1::Vitals* vitals);

 private:
  struct Check {
    std::unique_ptr<PeerClient> client;  // its destruction gives up the question
    bool is_running = false;
    absl::Duration due = -absl::InfiniteDuration();
    absl::Time began = absl::InfinitePast();  // of the last one that has ended
    std::string error;
  };

  void Begin(const membership::Member& peer, Check* check);

  const NewClient new_client_;
  const base::Clock& clock_;
  const absl::Duration timeout_;
  std::map<uint64_t, Check> checks_;  // by member
};

}  // namespace etcdd::server
