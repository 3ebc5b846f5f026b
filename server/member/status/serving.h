#pragma once

// Says whether this member can serve its clients, and why not. The probes, the client port, open
// streams, the choice of a leader and `doctor` all ask here, for voters and standbys.
//
// Confined to the loop.

#include <cstdint>
#include <functional>
#include <utility>

#include "absl/status/status.h"
#include "absl/time/time.h"

namespace etcdd::server {

class LocalMember;
struct Components;

// If a member has several, the first decides what clients get.
enum class Obstacle : uint8_t {
  kStarting,  // it has not joined its cluster yet
  kCorrupt,   // it is a standby whose data differs from that of the voters
  kNoLeader,  // it cannot reach a quorum, or an election takes long
  kDiskFull,  // and the cluster goes on without it
  kBehind,    // it has stopped applying what the others commit
  // With these two the member is not ready, but it takes requests.
  kDiskStalled,  // another member may be no faster
  kStandbyFull,  // its quota or its memory
  kNone
};

class Serving {
 public:
  // Both outlive this object.
  Serving(const LocalMember* member, const Components* own) : member_(*member), own_(*own) {}

  // OK, or the error that tells a client of this obstacle.
  absl::Status Check(Obstacle obstacle) const;
  bool Has(Obstacle obstacle) const { return !Check(obstacle).ok(); }
  // The first that the member has. Each request asks, so a member that has a leader finds a new
  // one only at its next tick.
  Obstacle obstacle() const;
  // Whether a write or a linearizable read can end here.
  bool follows_cluster() const { return obstacle() > Obstacle::kBehind; }
  // How long it has not followed the cluster.
  absl::Duration Outage() const;

  void OnTick();
  // Makes kStarting last while the process prepares more, such as the root user.
  void SetPreparing(bool is_preparing);
  // `move` runs now and then during an outage, when open streams should go to another member.
  void OnOutage(std::function<void()> move) { move_streams_ = std::move(move); }

 private:
  Obstacle Find() const;
  bool IsStuck() const;
  absl::Status CheckProgress() const;
  absl::Status CheckStandbySpace() const;
  void WatchProgress(absl::Duration now);

  const LocalMember& member_;
  const Components& own_;
  std::function<void()> move_streams_;
  Obstacle last_ = Obstacle::kStarting;
  Obstacle logged_ = Obstacle::kNone;
  bool is_preparing_ = false;
  uint64_t applied_index_ = 0;  // at the last tick
  // These are infinite while the member follows the cluster.
  absl::Duration stuck_since_ = absl::InfiniteDuration();
  absl::Duration outage_since_ = absl::InfiniteDuration();
  absl::Duration next_move_ = absl::InfiniteDuration();
};

}  // namespace etcdd::server
