#pragma once

// Says whether this member can serve its clients, and why not (serving_rules.h). The probes, the
// client port, open streams, the choice of a leader and `doctor` all ask here, for voters and
// standbys.
//
// Confined to the loop.

#include <cstdint>
#include <functional>
#include <utility>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "server/base/clock.h"
#include "server/member/member_core.h"
#include "server/member/status/serving_rules.h"

namespace etcdd::server {

class Serving {
 public:
  // The pointers outlive this object.
  struct Parts {
    const base::Clock* clock = nullptr;
    const MemberCore* member = nullptr;
    // This class adds `is_stuck` for a member that does not follow the leader.
    std::function<ServingFacts()> facts;
    std::function<uint64_t()> applied_index;
    // As the leader last reported; 0: unknown.
    std::function<uint64_t()> leaders_applied_index;
  };
  Serving(Parts parts, absl::Duration election_timeout)
      : parts_(std::move(parts)), election_timeout_(election_timeout) {}

  // OK, or the error that tells a client of this obstacle.
  absl::Status Check(Obstacle obstacle) const { return CheckObstacle(Facts(), obstacle); }
  bool Has(Obstacle obstacle) const { return !Check(obstacle).ok(); }
  // The first that the member has. Each request asks, so a member that has a leader finds a new
  // one only at its next tick.
  Obstacle obstacle() const;
  bool follows_cluster() const { return FollowsCluster(obstacle()); }
  // Whether etcd would take no connection in this state.
  bool is_closed() const;

  void OnTick();
  // Makes kStarting last while the process prepares more, such as the root user.
  void SetPreparing(bool is_preparing);
  // `move` runs now and then during an outage, when open streams should go to another member.
  void OnOutage(std::function<void()> move) { move_streams_ = std::move(move); }

 private:
  ServingFacts Facts() const;

  const Parts parts_;
  const absl::Duration election_timeout_;
  std::function<void()> move_streams_;
  bool is_preparing_ = false;
  // As of the last tick.
  Obstacle obstacle_ = Obstacle::kStarting;
  Outage outage_;
  uint64_t applied_index_ = 0;
  absl::Duration behind_since_ = absl::InfiniteDuration();  // with that applied index
};

}  // namespace etcdd::server
