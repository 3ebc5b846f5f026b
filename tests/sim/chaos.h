#pragma once

// Misfortunes, one after the other, drawn from the seed: what can happen to machines, disks, clocks
// and networks. It knows what it has broken and repairs all of it in Heal.
//
// Confined to the simulator's thread; runs on the world strand.

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <set>

#include "server/base/random.h"
#include "tests/sim/scheduler.h"
#include "tests/sim/sim_cluster.h"
#include "tests/sim/trace.h"

namespace etcdd::sim {

class Chaos {
 public:
  // Everything outlives the chaos. All its times are multiplied by `pace`.
  Chaos(uint64_t seed, Scheduler* scheduler, SimStrand* world, SimCluster* cluster,
        SimNetwork* network, Trace* trace, double pace);

  void Start();
  // As Heal; soon afterwards one member has a misfortune that lasts until Heal.
  void SpareAMajority();
  // Ends misfortune: all machines run, at their usual speed, with room on their disks. A stalled
  // disk takes its time.
  void Heal();
  // After Heal: machines of whom it was not known whether they belong to the cluster are started or
  // retired, by what the most advanced member says. True once nothing is left to decide.
  bool ResolveMembers();

 private:
  void Later();
  void Strike();
  SimMember* RandomRunning();
  // Also one that waits for the others or repairs its files.
  SimMember* RandomAlive();
  void StartLater(SimMember* member, absl::Duration at_most);
  // Those that are gone and for whom nobody has planned a return.
  void RestartFallen();
  // And every second from now on, as a service manager does.
  void StartAll();
  void StartIfDown(SimMember* member);
  void Crash();
  void CrashInWrite();
  void Pause();
  void SlowDisk();
  void FullDisk();
  void SmallQuota();
  void RestartWithQuota(SimMember* member, int64_t bytes);
  void DisarmAlarms();
  void SyncFails();
  void JumpClock();
  void Partition();
  void CutOneWay();
  void ResetLinks();
  void Misroute();
  void BadWeather();
  // Membership; chaos_members.cc.
  void AddMembers();
  void AddMember(SimMember* through, bool is_learner);
  void PromoteLearner();
  void RemoveMember();
  void RemoveMember(SimMember* through, const membership::Member& chosen);
  void RetireIfGone(SimMember* machine, SimMember* best);
  void MoveLeader();
  void Join(SimMember* machine, uint64_t id);
  bool IsRemoved(SimMember* machine);
  // chaos_slow.cc.
  void StallDisk();
  void LimitPuts();
  void HangName();
  void StrikeForLong();
  // Damaged files; chaos_damage.cc.
  void Damage();
  bool MayDamage(SimMember* member);
  void DisturbRepair(SimMember* member);
  bool AnyLogDamaged();
  // Mistakes of an operator; chaos_operator.cc.
  void Operate();
  void StartCopy(SimMember* original, const SimDisk::Files& older_log);
  void RollBack(SimMember* member, const SimDisk::Files& files);
  void RollBackAll(SimMember* member, const SimDisk::Files& files);
  void MountWrongDisk(SimMember* member);
  void ForceNewCluster();
  void GoOnAlone(SimMember* survivor, SimMember* returns);
  // Calls `done` again and again, until it is true.
  void Await(std::function<bool()> done);
  absl::Duration Up(absl::Duration at_most);
  void Note(SimMember* member, const char* what);

  const std::unique_ptr<base::Random> random_;
  Scheduler* const scheduler_;
  SimStrand* const world_;
  SimCluster* const cluster_;
  SimNetwork* const network_;
  Trace* const trace_;
  const double pace_;
  SimMember* kept_down_ = nullptr;
  std::set<SimMember*> undecided_;  // asked to be added, answer unknown or not yet started
  std::map<int, uint64_t> added_as_;  // ids, by machine
  std::set<uint64_t> asked_to_remove_;
  // These three are for look-ups only: their order is that of addresses.
  std::set<SimMember*> held_;               // down until the operator has finished
  std::set<SimMember*> dismissed_;          // the operator may have removed them
  std::map<SimMember*, uint64_t> removed_;  // the operator has removed them, under these ids
  bool operating_ = false;                  // no damage and no change of members meanwhile
  absl::Duration last_change_ = -absl::InfiniteDuration();  // of membership asked for
  uint64_t partition_ = 0;  // counts, so that the end of an old one does not end a new one
  bool healed_ = false;
};

}  // namespace etcdd::sim
