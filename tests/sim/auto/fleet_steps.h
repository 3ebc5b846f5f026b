#pragma once

// The small steps of which the accidents are made, with their random choices.

#include <cstdint>
#include <iterator>

#include "tests/sim/auto/fleet.h"

namespace etcdd::sim {

inline constexpr absl::Duration kFullStrengthMax = absl::Seconds(120);
// More than a founding, a join or a restore takes.
inline constexpr uint64_t kWritesToPowerLossMax = 120;

class FleetSteps {
 public:
  explicit FleetSteps(Fleet* fleet) : fleet_(*fleet), random_(fleet->random()) {}

  bool OneIn(uint64_t count) { return random_.Uniform(count) == 0; }
  void Wait(int seconds_max) { fleet_.RunFor(UpTo(absl::Seconds(seconds_max), random_)); }
  int size() { return static_cast<int>(fleet_.Wanted().size()); }
  Machine* Any() { return fleet_.Wanted()[random_.Uniform(fleet_.Wanted().size())]; }

  void Want(Machine* machine, int list_size) {
    fleet_.SetList(machine, list_size);
    machine->is_wanted = true;
    machine->is_started = true;
    MayLosePower(machine);
  }

  // So each step of a start meets a crash in some seed.
  void MayLosePower(Machine* machine) {
    if (machine->member->alive() || !OneIn(2)) return;
    machine->member->disk().LosePowerAfter(random_.Uniform(kWritesToPowerLossMax));
  }

  // Mends everything. The cluster must return to full strength.
  bool Settle() {
    MendNetwork();
    for (Machine* const one : fleet_.Wanted()) {
      if (!one->member->disk().without_power()) one->member->disk().Repair();
      // A founder waits until all have the same list.
      if (!fleet_.has_served() && Differs(one)) Roll(one);
    }
    if (fleet_.RunUntil(kFullStrengthMax, [this] { return fleet_.IsAtFullStrength(); }))
      return true;
    fleet_.Fail("the cluster does not return to full strength");
    return false;
  }

  bool Differs(Machine* machine) {
    return std::ssize(machine->member->settings().flags.initial_cluster) != size();
  }

  void Roll(Machine* machine) {
    fleet_.SetList(machine, size());
    fleet_.Crash(machine, CrashKind::kKill);
  }

  void Isolate(const Machine* machine) {
    for (int other = 0; other <= Fleet::kMachines; ++other) {
      if (other == machine->member->index()) continue;
      fleet_.network().Cut(machine->member->index(), other, true);
      fleet_.network().Cut(other, machine->member->index(), true);
    }
  }

  void MendNetwork() {
    fleet_.network().RestoreAll();
    fleet_.network().RestoreRoutes();
  }

 protected:
  Fleet& fleet_;
  base::Random& random_;
};

}  // namespace etcdd::sim
