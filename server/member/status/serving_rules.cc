#include "server/member/status/serving_rules.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "server/base/api_error.h"
#include "server/base/check.h"

namespace etcdd::server {
namespace {

absl::Status NotCarriedOut(const char* cause) {
  return absl::UnavailableError(absl::StrCat(
      "etcdserver: ", cause, ", so the request was not carried out; retry through another member"));
}

// Under the alarm all members refuse puts, and clients need a member for their deletes. A member
// that is stuck can apply no delete, and may have missed the end of the alarm.
bool StaysForDeletes(const ServingFacts& facts) {
  return (facts.has_no_space_alarm || facts.needs_no_space_alarm) && !facts.is_stuck;
}

// A member that is only slow keeps its clients.
absl::Status CheckProgress(const ServingFacts& facts) {
  if (facts.waits_for_wal) return NotCarriedOut("this member's disk is stalled");
  if (facts.disk_is_full ? facts.is_stuck : facts.disk_awaits_space && !facts.is_leader) {
    return NotCarriedOut("this member's disk is full");
  }
  return facts.is_stuck ? NotCarriedOut("this member is behind the leader") : absl::OkStatus();
}

absl::Status CheckStandbySpace(const ServingFacts& facts) {
  if (!facts.is_standby || StaysForDeletes(facts)) return absl::OkStatus();
  if (facts.quota_is_reached) {
    return absl::UnavailableError("this standby has reached its --quota-backend-bytes");
  }
  if (facts.memory_is_full) {
    return absl::UnavailableError("keys and leases fill the memory of this standby");
  }
  return absl::OkStatus();
}

}  // namespace

absl::Status CheckObstacle(const ServingFacts& facts, Obstacle obstacle) {
  using base::ErrorId;
  switch (obstacle) {
    case Obstacle::kStarting:
      if (facts.is_ready) break;
      return base::ApiError(facts.has_leader ? ErrorId::kTimeout : ErrorId::kNoLeader);
    case Obstacle::kCorrupt:
      if (!facts.is_corrupt) break;
      return absl::UnavailableError("this standby holds other data than the voters");
    case Obstacle::kNoLeader:
      if (!facts.lacks_leader) break;
      return base::ApiError(ErrorId::kNoLeader);
    case Obstacle::kDiskFull:
      if (!facts.disk_is_full || StaysForDeletes(facts)) break;
      return NotCarriedOut(facts.is_standby ? "the disk of this standby is full"
                                            : "this member's disk is full");
    case Obstacle::kBehind:
      return CheckProgress(facts);
    case Obstacle::kDiskStalled:
      if (!facts.disk_stall.has_value()) break;
      return absl::UnavailableError(*facts.disk_stall);
    case Obstacle::kStandbyFull:
      return CheckStandbySpace(facts);
    case Obstacle::kNone:
      break;
  }
  return absl::OkStatus();
}

Obstacle FirstObstacle(const ServingFacts& facts) {
  auto first = Obstacle::kStarting;
  while (first != Obstacle::kNone && CheckObstacle(facts, first).ok()) {
    first = static_cast<Obstacle>(static_cast<int>(first) + 1);
  }
  // Clients never stay with a member that can apply nothing.
  ETCDD_CHECK(!FollowsCluster(first) || !(facts.is_stuck || facts.waits_for_wal));
  return first;
}

OutageStep NextOutage(const Outage& before, Obstacle first, absl::Duration now,
                      absl::Duration election_timeout) {
  ETCDD_CHECK(before.announced == Obstacle::kNone || before.since <= before.announced_at);
  if (first == Obstacle::kStarting || FollowsCluster(first)) return {};
  Outage outage = before;
  outage.since = std::min(before.since, now);
  // With a full disk etcd exits, and its clients move at once.
  const bool is_lasting =
      first == Obstacle::kDiskFull || now - outage.since >= kPauseTimeoutsMax * election_timeout;
  // A stream may have begun in a moment without the obstacle, so the move is repeated.
  const bool is_due = first != before.announced || now - before.announced_at >= election_timeout;
  if (!is_lasting || !is_due) return {.outage = outage};
  outage.announced = first;
  outage.announced_at = now;
  return {.outage = outage, .moves_streams = true};
}

}  // namespace etcdd::server
