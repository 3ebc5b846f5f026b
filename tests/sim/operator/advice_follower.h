#pragma once

// Takes the steps of the remedies (server/health/advice.h) that members and commands print, and of
// those that doctor has for two clusters or a lost quorum.
//
// Confined to the simulator's thread.

#include <optional>
#include <vector>

#include "server/health/advice.h"
#include "server/membership/member.h"
#include "tests/sim/operator/commands.h"
#include "tests/sim/operator/machines.h"
#include "tests/sim/operator/observer.h"

namespace etcdd::sim {

// After so many calls of FollowAll, the cluster must be whole.
inline constexpr int kAdviceRoundsMax = 8;

class AdviceFollower {
 public:
  // All outlive this object.
  AdviceFollower(Machines* machines, Commands* commands, Observer* observer)
      : machines_(*machines), commands_(*commands), observer_(*observer) {}

  // One round. `preferred` has all members; where there is a choice, the data of an earlier one is
  // kept. Returns false if there was nothing to do.
  bool FollowAll(const std::vector<SimMember*>& preferred);
  // Adds a member without data to the cluster that runs, and starts it. False: a step has failed.
  bool Add(SimMember* member);

 private:
  // The settings with which the member has printed the remedy; nullopt: it has not.
  std::optional<server::Setup> Printed(SimMember* member, server::Remedy remedy) const;
  // Ends at the first step that fails.
  bool Follow(SimMember* member, server::Remedy remedy, const server::Setup& setup);
  bool TakeStep(SimMember* member, server::RemedyStep step, const server::Setup& setup);
  // Of the cluster that is kept; null: no member leads.
  SimMember* Leader() const;
  // Under which that cluster lists the member's URLs.
  std::optional<uint64_t> ListedId(const SimMember* member) const;
  bool RemoveFromCluster(SimMember* member);
  bool AddToCluster(SimMember* member);
  bool Promote(SimMember* member);
  void TakeVariables(SimMember* member);
  bool JoinAllTo(SimMember* kept);
  bool ListMembersIfTold(SimMember* member);
  bool RegainQuorum();

  Machines& machines_;
  Commands& commands_;
  Observer& observer_;
  std::vector<SimMember*> preferred_ = machines_.all();
  std::vector<membership::Member> listed_;  // before the last `member add`
};

}  // namespace etcdd::sim
