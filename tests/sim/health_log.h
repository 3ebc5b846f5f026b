#pragma once

// Looks at the cluster a few times in each election timeout, and writes down when it has a healthy
// majority and what that majority has done: the material of progress_checker.h.
//
// A member is healthy if it runs, is not paused, has a sound disk, its usual quota and a name that
// resolves. A disk that is slow for good is sound. Healthy voters are a healthy majority if
// - they are more than half of the voters, agree on who the voters are, and reach each other;
// - the weather is calm, however long the round trip is;
// - each other member is heard by all of them or by none, and hears all or none: raft cannot serve
//   a member whom only its leader fails to reach;
// - none of the others leads in spite of a lesser misfortune, such as a disk that is slow for a
//   while. A leader that is paused, cut off or has a stalled disk is no excuse.
//
// Confined to the simulator's thread; runs on the world strand.

#include <cstdint>
#include <vector>

#include "absl/time/time.h"
#include "tests/sim/progress_checker.h"
#include "tests/sim/sim_cluster.h"

namespace etcdd::sim {

class HealthLog {
 public:
  // Everything outlives the log.
  HealthLog(const Scheduler* scheduler, SimStrand* world, SimCluster* cluster,
            const SimNetwork* network)
      : scheduler_(scheduler), world_(world), cluster_(cluster), network_(network) {}

  // Looks now and after each `interval`.
  void Start(absl::Duration interval);

  // None is empty.
  const std::vector<Stretch>& stretches() const { return stretches_; }

 private:
  void Look();
  bool IsHealthy(SimMember& member) const;
  // Empty: there is none.
  std::vector<SimMember*> FindMajority() const;
  bool IsExcused(const std::vector<SimMember*>& majority) const;
  // Differs once a misfortune has begun or ended.
  std::vector<uint64_t> Circumstances(const std::vector<SimMember*>& majority) const;

  const Scheduler* const scheduler_;
  SimStrand* const world_;
  SimCluster* const cluster_;
  const SimNetwork* const network_;
  std::vector<uint64_t> circumstances_;  // of the stretch that goes on; empty: none does
  std::vector<Stretch> stretches_;
};

}  // namespace etcdd::sim
