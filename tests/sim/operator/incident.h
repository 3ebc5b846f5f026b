#pragma once

// Plays a combination: stops a cluster, changes its disks, boots the machines while clients write,
// restarts each, and then follows the printed advice until all members serve.
//
// Confined to the simulator's thread.

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "tests/mvcc/mem_backend.h"
#include "tests/sim/operator/advice_follower.h"
#include "tests/sim/operator/combination.h"
#include "tests/sim/operator/commands.h"
#include "tests/sim/operator/incident_checker.h"
#include "tests/sim/operator/machines.h"

namespace etcdd::sim {

class Incident {
 public:
  // Plays the cluster's past, and stops all members.
  Incident(Installation installation, uint64_t seed, bool is_verbose);

  Installation installation() const { return installation_; }
  // Returns the first failure as "KIND: details"; empty: none. Requires: it is the first call.
  std::string Play(const Combination& combination);

 private:
  void Found();
  void LivePast();
  void ChangeDisks(const Combination& combination);
  void Restore(const std::vector<SimMember*>& members, const std::vector<SimMember*>& listed);
  void Start(SimMember* member, bool forces);
  // Gives the members time, lets clients write to each, and checks.
  void Observe();
  void Write();
  void RestartEmptyClustersAlone();
  void DismissStrangers();
  void Recover();

  const Installation installation_;
  const Layout layout_;
  Machines machines_;
  const std::vector<SimMember*>& all_ = machines_.all();
  IncidentChecker checker_{&machines_};
  Commands commands_{&machines_, &checker_};
  AdviceFollower advice_{&machines_, &commands_, &checker_};
  // Both are older than the last writes.
  std::map<const SimMember*, SimDisk::Files> disk_snapshots_;
  mvcc::MemBackend snapshot_file_;
  std::vector<SimMember*> booted_;
  std::map<int, MemberSettings> displaced_;  // by the machine that a stranger has taken
};

}  // namespace etcdd::sim
