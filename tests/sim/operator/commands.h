#pragma once

// The operator's commands and waits. Each tells the observer, and a wait ends at its first failure.
//
// Confined to the simulator's thread.

#include <functional>
#include <string>

#include "absl/time/time.h"
#include "tests/sim/operator/machines.h"
#include "tests/sim/operator/observer.h"

namespace etcdd::sim {

// For an election, an upload, or a member to hear of another cluster.
inline constexpr absl::Duration kReaction = absl::Seconds(3);
inline constexpr absl::Duration kPatience = absl::Seconds(20);

class Commands {
 public:
  // Both outlive this object.
  Commands(Machines* machines, Observer* observer) : machines_(*machines), observer_(*observer) {}

  // False: the time is over, or a check has failed.
  bool Await(const std::function<bool()>& done, absl::Duration at_most = kPatience);
  // Gives the members time to react.
  void Settle();

  void Restart(SimMember* member);
  // Stops the member, and sets its data aside.
  void Empty(SimMember* member);
  // Stops the member, and runs `etcddutl failover`. Returns whether that has written a failover.
  bool RunFailover(SimMember* member, bool overrules);
  // Returns whether the member has answered with success. Requires: it runs.
  bool Ask(SimMember* member, const char* method, const std::string& request);
  // Requires: a member leads.
  void MoveLeader(SimMember* to);

  // The first member that leads; null: none does.
  SimMember* Leader() const;
  // Whether all members serve in one cluster.
  bool IsWhole() const;
  // The state, the message and the conditions of each member.
  std::string Reasons() const;

 private:
  Machines& machines_;
  Observer& observer_;
};

}  // namespace etcdd::sim
