#pragma once

// Judges the members' diagnosis (server/member/status/overview.h) in every seed: a member whose
// requests keep failing must show a condition, and a cluster that is whole must show none.
// No fault of these seeds makes members diverge, so none may say that.
// diagnosis_scenarios_test.cc checks that the condition names the cause.
//
// Confined to the simulator's thread; runs on the world strand.

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "absl/time/time.h"
#include "tests/sim/history.h"
#include "tests/sim/sim_cluster.h"

namespace etcdd::sim {

// Election timeouts: for a member's round, its pause before it, and its wait for the others.
inline constexpr int kTimeoutsToDiagnose = 8;

// As "name member-id", those of the member's last round. Conditions that follow from the flags or
// clocks that the seed has drawn are left out.
std::vector<std::string> ConditionsOfFaults(SimMember& member);

class DiagnosisChecker {
 public:
  // Everything outlives the checker.
  DiagnosisChecker(const Scheduler* scheduler, SimStrand* world, SimCluster* cluster)
      : scheduler_(scheduler), world_(world), cluster_(cluster) {}

  // Looks now and after each `interval`.
  void Start(absl::Duration interval);
  // Texts of what is wrong. `judged` counts the times in which a member's requests kept failing.
  std::vector<std::string> Check(const History& history, int64_t* judged) const;

 private:
  struct Sample {
    absl::Duration time;
    uint64_t life = 0;
    absl::Duration limit;  // kTimeoutsToDiagnose
    bool says_all_is_well = false;
    bool says_members_diverged = false;
  };

  const Scheduler* const scheduler_;
  SimStrand* const world_;
  SimCluster* const cluster_;
  std::map<int, std::vector<Sample>> samples_;  // by member
};

}  // namespace etcdd::sim
