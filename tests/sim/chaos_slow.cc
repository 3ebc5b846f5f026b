// Disks that stall, names that hang, and the one misfortune that outlasts the others.

#include <vector>

#include "tests/sim/chaos.h"

namespace etcdd::sim {
namespace {

constexpr absl::Duration kStallMax = absl::Seconds(6);
constexpr absl::Duration kLongStall = absl::Minutes(1);
constexpr absl::Duration kHangMax = absl::Seconds(10);
// After the end of the other misfortunes, so that the lasting one often strikes a whole cluster.
constexpr absl::Duration kRecoveryMax = absl::Seconds(5);

}  // namespace

void Chaos::StallDisk() {
  SimMember* const member = RandomRunning();
  if (member == nullptr) return;
  if (random_->Uniform(2) == 0) {
    Note(member, "flushes stall");
    return member->disk().StallFlushes(Up(kStallMax));
  }
  Note(member, "disk stalls");
  member->disk().Stall(Up(kStallMax));
}

void Chaos::LimitPuts() {
  SimMember* const member = RandomRunning();
  if (member == nullptr) return;
  if (random_->Uniform(2) == 0) {
    Note(member, "puts are slowed");
    member->disk().Limit(100 + random_->Uniform(2000), UINT64_MAX);
  } else {
    Note(member, "disk is short of space");
    member->disk().Limit(UINT64_MAX, random_->Uniform(6 << 20));
  }
  world_->PostAfter(Up(kHangMax), [this, member] {
    if (!healed_) member->disk().Limit(UINT64_MAX, UINT64_MAX);
  });
}

void Chaos::HangName() {
  const std::vector<SimMember*> members = cluster_->Active();
  SimMember* const member = members[random_->Uniform(members.size())];
  Note(member, "name hangs");
  network_->SetNameHangs(*member, /*hangs=*/true);
  world_->PostAfter(Up(kHangMax), [this, member] {
    if (!healed_) network_->SetNameHangs(*member, /*hangs=*/false);
  });
}

void Chaos::SpareAMajority() {
  Heal();
  world_->PostAfter(Up(kRecoveryMax), [this] { StrikeForLong(); });
}

void Chaos::StrikeForLong() {
  SimMember* const member = random_->Uniform(2) == 0 ? cluster_->Leader() : RandomRunning();
  if (member == nullptr) return;
  const uint64_t kind = random_->Uniform(8);
  if (kind < 3) {
    Note(member, "disk stalls for a minute");
    member->disk().Stall(kLongStall * pace_);
  } else if (kind < 5) {
    Note(member, "is gone, and its name hangs");
    cluster_->Crash(member, CrashKind::kKill);
    network_->SetNameHangs(*member, /*hangs=*/true);
    kept_down_ = member;
    // The new process has no address for it.
    if (SimMember* const other = RandomRunning()) cluster_->Crash(other, CrashKind::kKill);
  } else if (kind < 6) {
    Note(member, "paused");
    member->SetPaused(true);
  } else if (kind < 7) {
    Note(member, "is cut off");
    for (const auto& other : cluster_->members()) {
      if (other.get() == member) continue;
      network_->Cut(member->index(), other->index(), /*cut=*/true);
      network_->Cut(other->index(), member->index(), /*cut=*/true);
    }
  } else {
    MoveLeader();
  }
}

}  // namespace etcdd::sim
