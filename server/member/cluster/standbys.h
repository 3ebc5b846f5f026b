#pragma once

// --standby: which learners are standbys, and the lag and the health of this member if it is one.
//
// A standby repeats a linearizable read. When one ends, the standby has every write that was
// acknowledged before that read began. So the lag needs no clock of another member, and it grows
// while the standby is cut off.
//
// Confined to the loop.

#include <cstdint>
#include <optional>
#include <set>
#include <vector>

#include "absl/time/time.h"
#include "proto/overview.pb.h"
#include "server/base/lifetime.h"
#include "server/health/facts.h"

namespace etcdd::server {

class LocalMember;

class Standbys {
 public:
  // Both outlive this object. `facts` are those of the last round.
  Standbys(LocalMember* member, const ClusterFacts* facts);

  void OnTick();
  // The learners that were standbys when they last answered this process.
  std::vector<uint64_t> Ids() const;
  void AddVitals(v1::Vitals* vitals) const;

  // Records whether this standby's hash at `revision` differs from that of most voters. The
  // comparison at the highest revision counts.
  void OnHashCompared(int64_t revision, bool differs);
  bool is_corrupt() const;

 private:
  // Infinite until it has caught up once.
  absl::Duration Lag() const;
  void MeasureLag();

  LocalMember& member_;
  const ClusterFacts& facts_;
  std::set<uint64_t> ids_;
  std::optional<absl::Duration> complete_until_;
  absl::Duration next_read_ = -absl::InfiniteDuration();  // infinite while one is under way
  bool has_warned_ = false;
  int64_t compared_revision_ = 0;  // only grows
  bool differs_ = false;           // at that revision
  base::Lifetime lifetime_;
};

}  // namespace etcdd::server
