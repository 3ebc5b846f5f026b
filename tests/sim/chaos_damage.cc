// Damaged files, within what docs/damage.md promises to repair, and misfortunes in the repair.

#include <algorithm>
#include <vector>

#include "tests/sim/chaos.h"

namespace etcdd::sim {
namespace {

constexpr absl::Duration kDamagedDownMax = absl::Seconds(3);
// A repair and the start behind it change the disk about so often.
constexpr uint64_t kRepairWrites = 40;

}  // namespace

bool Chaos::AnyLogDamaged() {
  return std::ranges::any_of(cluster_->Active(), [](SimMember* member) {
    return member->disk().log_damaged() || member->has_damage_note();
  });
}

// One member at a time. The others keep a majority without it, and it knows who they are.
bool Chaos::MayDamage(SimMember* member) {
  if (operating_ || !member->ready() || member->disk().troubled() || AnyLogDamaged()) return false;
  for (SimMember* const other : cluster_->Active()) {
    if (other->disk().storage_damaged()) return false;
  }
  const membership::Cluster& known = member->server().cluster();
  std::vector<uint64_t> voters = known.Voters();
  for (SimMember* const other : cluster_->Active()) {
    if (other->ready() && other->server().cluster().Voters() != voters) return false;
  }
  std::erase_if(voters, [&](uint64_t id) {
    return asked_to_remove_.contains(id) || known.member(id)->name.empty();
  });
  return voters.size() >= 3 && !asked_to_remove_.contains(known.local_member_id());
}

void Chaos::Damage() {
  SimMember* const member = RandomRunning();
  if (member == nullptr || !MayDamage(member)) return;
  SimDisk& disk = member->disk();
  const uint64_t kind = random_->Uniform(12);
  if (kind < 3) {
    Note(member, "storage rots");
    return disk.RotStorage(1 + random_->Uniform(4));
  }
  if (kind < 5) {
    Note(member, "log damaged while running");
    return disk.FlipLogByte();
  }
  // Not a power failure: it may set back the file that tells how far the log was synced.
  const bool of_log = kind >= 8;
  const bool kill = of_log || random_->Uniform(2) == 0;
  cluster_->Crash(member, kill ? CrashKind::kKill : CrashKind::kPowerOff);
  if (!of_log || kind == 8) {
    Note(member, "storage damaged");
    disk.BreakStorage();
  }
  if (of_log) {
    Note(member, "log damaged");
    random_->Uniform(2) == 0 ? disk.FlipLogByte() : disk.LoseLogEnd();
  }
  StartLater(member, kDamagedDownMax);
}

void Chaos::DisturbRepair(SimMember* member) {
  if (healed_) return;
  const uint64_t kind = random_->Uniform(5);
  if (kind == 0) {
    Note(member, "power will go in a repair");
    member->disk().LosePowerAfter(random_->Uniform(kRepairWrites));
  } else if (kind == 1) {
    world_->PostAfter(Up(absl::Milliseconds(100)), [this, member] {
      if (healed_ || !member->alive()) return;
      if (!member->running()) Note(member, "killed in a repair");
      cluster_->Crash(member, random_->Uniform(2) == 0 ? CrashKind::kKill : CrashKind::kPowerOff);
      StartLater(member, kDamagedDownMax);
    });
  } else if (kind == 2 && member->disk().log_damaged()) {
    // Before the repair's own changes, between them, or behind them.
    world_->PostAfter(Up(absl::Milliseconds(30)), [this, member] {
      if (healed_) return;
      if (random_->Uniform(4) == 0) return ForceNewCluster();
      SimMember* const through = RandomRunning();
      if (through == nullptr) return;
      for (const membership::Member& listed : through->server().cluster().members()) {
        if (listed.peer_urls != member->peer_urls()) continue;
        Note(member, "is to be removed in a repair");
        RemoveMember(through, listed);
      }
    });
  }
}

}  // namespace etcdd::sim
