#pragma once

// Asks the leader to promote this learner, after a repair or with `auto`. A standby never asks.
//
// Confined to the loop.

#include <string>

#include "server/base/condition.h"
#include "server/base/lifetime.h"
#include "server/base/strand.h"
#include "server/config/config.h"
#include "server/lifecycle/damage_report.h"
#include "server/lifecycle/run_parts.h"

namespace etcdd::server {

class LocalMember;
class Members;
class Overview;

class Promotion {
 public:
  // All outlive this object.
  struct Parts {
    const Config* config = nullptr;
    const RunParts* run = nullptr;
    LocalMember* member = nullptr;
    Members* members = nullptr;
    Overview* overview = nullptr;
    DamageReport* damage = nullptr;  // a repair ends when the member has its role again
  };
  explicit Promotion(const Parts& parts) : parts_(parts) {}

  // Requires: the server is ready.
  void Start();
  void Report(base::Conditions* out) const;

 private:
  // Asks the leader to promote this learner. With `auto`, if the cluster has one voter and
  // --initial-cluster lists a possible third, it first waits for such a member to answer, because
  // two voters cannot survive a failure.
  void AskForVote();
  void AskLeader();
  void AskForVoteLater(std::string reason);
  // Removes the repair's note on the background strand, and runs `then` there.
  void EndRepair(base::Task then);

  const Parts parts_;
  std::string delay_;  // why this learner has no vote yet; empty: it does not wait
  base::Lifetime lifetime_;
};

}  // namespace etcdd::server
