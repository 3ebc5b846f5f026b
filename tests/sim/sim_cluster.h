#pragma once

// The simulated machines, the members on them and what is observed of all of them at once.
//
// Confined to the simulator's thread.

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "server/base/random.h"
#include "tests/sim/scheduler.h"
#include "tests/sim/sim_member.h"
#include "tests/sim/trace.h"

namespace etcdd::sim {

class SimCluster {
 public:
  struct World {
    Scheduler* scheduler = nullptr;
    SimStrand* strand = nullptr;
    SimNetwork* network = nullptr;
    Trace* trace = nullptr;
    std::function<void(std::string)> fail;
    // Each member draws flags of its own, and often others for its next start.
    bool mixed_flags = false;
    // Changes what was drawn for a member, each time; may be empty.
    std::function<void(MemberSettings*)> adjust;
    std::function<void(SimMember*, const etcdserverpb::WatchResponse&)> on_recorded;
  };
  // Draws the members' settings from the seed. Everything in `world` outlives the cluster.
  SimCluster(World world, int members, uint64_t seed);
  ~SimCluster();

  // Starts a member that has no process. If the process ends by itself, that is a failure of the
  // run, unless its disk is full or failing, it was removed, or it cannot join the others yet.
  void Start(SimMember* member);
  void Crash(SimMember* member, CrashKind kind);
  // After each task: at most one leader per term, and the same members at the same index.
  void Observe(SimStrand* strand);

  // A new machine, empty and not running. Once added to the cluster, it joins when it is started.
  SimMember* AddMachine();
  // A machine with the files and flags of `original`, not running. It has an address of its own and
  // is not among members(). It is killed as soon as it serves: it would be a second such member.
  SimMember* AddCopy(SimMember* original);
  // `removed` is told whenever a member has stopped since it is none any more.
  void OnRemoval(std::function<void(SimMember*)> removed) { on_removal_ = std::move(removed); }
  // Members found a second cluster, whose terms and indexes begin anew.
  void ForgetLeaders() {
    leaders_.clear();
    states_.clear();
  }
  void Fail(std::string text) const { world_.fail(std::move(text)); }
  // `start` is told whenever a member begins a repair, within its process.
  void OnRepair(std::function<void(SimMember*)> start) { on_repair_ = std::move(start); }

  const std::vector<std::unique_ptr<SimMember>>& members() const { return members_; }
  // Those that are not retired.
  std::vector<SimMember*> Active() const;
  SimMember& member(int index) { return *members_[static_cast<size_t>(index)]; }
  // The member that leads in the highest term; nullptr: none does.
  SimMember* Leader();
  // The running member that has applied most; nullptr: none runs.
  SimMember* MostAdvanced();
  // It has applied all that any member has applied or may know as committed, and seen every leader.
  bool KnowsAll(SimMember* member) const;

 private:
  // Of one member, as of its last task.
  struct Seen {
    bool led = false;
    uint64_t applied = 0;
  };

  MemberSettings DrawSettings(int index);
  // As an operator: --initial-cluster lists who is in the cluster at present.
  void ListMembersFor(SimMember* member);
  void CompareAtIndex(SimMember* member);
  // `what` is also a probe.
  void Note(SimMember* member, const std::string& what, const std::string& detail = "");
  void OnRunning(SimMember* member);
  void OnDamage(SimMember* member, const server::Damage& damage);
  void OnRepaired(SimMember* member, Repaired what);
  void OnExit(SimMember* member, const absl::Status& status);

  const World world_;
  const std::unique_ptr<base::Random> random_;
  std::vector<std::unique_ptr<SimMember>> members_;
  std::vector<std::unique_ptr<SimMember>> copies_;
  MemberSettings common_;
  std::function<void(SimMember*)> on_repair_;
  std::function<void(SimMember*)> on_removal_;
  std::map<uint64_t, int> leaders_;  // by term
  std::map<int, Seen> seen_;         // by member
  // By log index: who applied it first, and what that member had then.
  std::map<uint64_t, std::pair<int, std::string>> states_;
};

}  // namespace etcdd::sim
