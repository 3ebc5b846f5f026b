#pragma once

// Decides whether a member can serve its clients, and when their open streams must end. Serving
// (serving.h) gathers the facts and carries the decisions out.
//
// Pure functions.

#include <cstdint>
#include <optional>
#include <string>

#include "absl/status/status.h"
#include "absl/time/time.h"

namespace etcdd::server {

// If a member has several, the first decides what clients get.
enum class Obstacle : uint8_t {
  kStarting,  // it has not joined its cluster yet
  kCorrupt,   // it is a standby whose data differs from that of the voters
  kNoLeader,  // it cannot reach a quorum, or an election takes long
  kDiskFull,  // it cannot store the next entry, and the cluster goes on without it
  kBehind,    // it has stopped applying what the others commit
  // With these two the member is not ready, but it takes requests.
  kDiskStalled,  // another member may be no faster
  kStandbyFull,  // its quota or its memory
  kNone
};

// Whether a member with this first obstacle can complete a write or a linearizable read.
constexpr bool FollowsCluster(Obstacle first) { return first > Obstacle::kBehind; }

// The defaults describe a healthy follower.
struct ServingFacts {
  bool is_ready = true;
  bool has_leader = true;
  bool lacks_leader = false;  // it is cut off, or the first try of an election has failed
  bool is_leader = false;
  bool is_standby = false;
  bool is_corrupt = false;  // only a standby can be
  // For a while it has applied nothing, although its leader has applied more. Or its memtables
  // are full, and their flush does not fit.
  bool is_stuck = false;
  bool waits_for_wal = false;  // it cannot apply committed entries until its WAL has them
  std::optional<std::string> disk_stall = std::nullopt;  // what is stalled, as a sentence
  bool disk_is_full = false;
  bool disk_awaits_space = false;     // it takes no puts, and is full soon unless it frees space
  bool needs_no_space_alarm = false;  // its disk is full, and the cluster needs it for a quorum
  bool has_no_space_alarm = false;
  bool quota_is_reached = false;  // these two matter only for a standby
  bool memory_is_full = false;
};

// OK, or the error that tells a client of this obstacle.
absl::Status CheckObstacle(const ServingFacts& facts, Obstacle obstacle);
Obstacle FirstObstacle(const ServingFacts& facts);

// A time in which a member that was ready does not follow the cluster.
struct Outage {
  absl::Duration since = absl::InfiniteDuration();  // infinite: there is none
  // The obstacle for which clients were last told to leave, and when; kNone: they were not.
  Obstacle announced = Obstacle::kNone;
  absl::Duration announced_at = -absl::InfiniteDuration();
};

struct OutageStep {
  Outage outage;
  bool moves_streams = false;  // open streams that only another member can serve end now
};

// What follows from the member's first obstacle at this tick.
OutageStep NextOutage(const Outage& before, Obstacle first, absl::Duration now,
                      absl::Duration election_timeout);

// In election timeouts. A shorter pause is not worth a move to another member.
inline constexpr int kPauseTimeoutsMax = 2;

}  // namespace etcdd::server
