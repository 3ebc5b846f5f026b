// An operator who copies directories, puts old ones back, mounts the wrong disk, and forces a new
// cluster. Removals are in chaos_members.cc.

#include <algorithm>
#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "server/config/data_dir.h"
#include "server/datadir/owner.h"
#include "tests/sim/chaos.h"

namespace etcdd::sim {
namespace {

// Between two copies of one directory, and until a mistake is noticed.
constexpr absl::Duration kMomentMax = absl::Seconds(4);
constexpr absl::Duration kCopyRunsMax = absl::Seconds(20);
constexpr absl::Duration kLookInterval = absl::Milliseconds(100);
constexpr int kLooksMax = 40;

std::string WalDir() { return server::DataDir(kDataDir).WalDir(); }

// Its files can be read, and are those of a member that has served.
bool IsPlain(SimMember* member) {
  SimDisk& disk = member->disk();
  return member->ready() && !disk.troubled() && !disk.log_damaged() && !disk.storage_damaged() &&
         !member->has_damage_note() && disk.Exists(server::OwnerPath(server::DataDir(kDataDir)));
}

}  // namespace

void Chaos::Operate() {
  const uint64_t kind = random_->Uniform(16);
  if (kind == 0) return ForceNewCluster();
  SimMember* const member = RandomRunning();
  if (member == nullptr || operating_ || !IsPlain(member)) return;
  if (kind < 4) return MountWrongDisk(member);
  world_->PostAfter(
      Up(kMomentMax),
      [this, member, kind, id = member->id(), voters = member->server().cluster().Voters(),
       log = member->disk().CopyFiles(WalDir()), all = member->disk().CopyFiles(kDataDir)] {
        if (healed_ || operating_ || !IsPlain(member) || member->id() != id) return;
        if (kind < 10) return StartCopy(member, log);
        if (!MayDamage(member) || member->server().cluster().Voters() != voters) return;
        kind < 12 ? RollBack(member, log) : RollBackAll(member, all);
      });
}

// --- Copies --------------------------------------------------------------------------------------

void Chaos::StartCopy(SimMember* original, const SimDisk::Files& older_log) {
  SimMember* const copy = cluster_->AddCopy(original);
  if (random_->Uniform(2) == 0) {
    copy->settings().flags.initial_advertise_peer_urls =
        original->settings().flags.initial_advertise_peer_urls;
  }
  switch (random_->Uniform(5)) {
    case 0:
      copy->disk().BreakStorage();
      break;
    case 1:
      copy->disk().FlipLogByte();
      break;
    case 2:
      break;
    default:
      copy->disk().PutFiles(older_log);
  }
  Note(original, "is copied");
  if (random_->Uniform(2) == 0) {
    Note(original, "is away while its copy runs");
    cluster_->Crash(original, CrashKind::kKill);
    StartLater(original, kCopyRunsMax / 2);
  }
  copy->Start();
  world_->PostAfter(Up(kCopyRunsMax), [copy] {
    if (copy->alive()) copy->Crash(CrashKind::kKill);
  });
}

// --- Old files -----------------------------------------------------------------------------------

void Chaos::RollBack(SimMember* member, const SimDisk::Files& files) {
  if (member->alive()) cluster_->Crash(member, CrashKind::kKill);
  Note(member, files.dir == kDataDir ? "directory rolled back" : "log rolled back");
  member->disk().PutFiles(files);
  member->disk().MarkLogDamaged();
  StartLater(member, kMomentMax);
  // A new leader knows nothing of what the member had, and sends it again.
  Await([member, id = member->id()] {
    if (member->id() != id || member->retired() || !member->disk().log_damaged()) return true;
    if (member->ready()) member->disk().ForgetDamage(/*of_log_too=*/true);
    return false;
  });
}

// Nothing in the directory shows that it is old, so the member votes as if it had forgotten
// nothing. That is safe only if all others have what it acknowledged, and know who won its vote.
void Chaos::RollBackAll(SimMember* member, const SimDisk::Files& files) {
  const raft::NodeStatus had = member->server().RaftStatus();
  cluster_->Crash(member, CrashKind::kKill);
  operating_ = true;
  held_ = {member};
  Await([this, member, files, had, looks = 0]() mutable {
    const bool safe = std::ranges::all_of(cluster_->Active(), [&](SimMember* other) {
      return other == member || (other->ready() && other->server().has_leader() &&
                                 other->server().raft_term() >= had.hard_state.term &&
                                 other->server().applied_index() >= had.last_index);
    });
    if (!safe && ++looks < kLooksMax) return false;
    operating_ = false;
    held_.clear();
    safe && !healed_ ? RollBack(member, files) : StartIfDown(member);
    return true;
  });
}

// The log of another member, an empty mount point, or nothing at all.
void Chaos::MountWrongDisk(SimMember* member) {
  SimMember* const other = RandomRunning();
  const bool swapped = other != member && IsPlain(other) && random_->Uniform(3) != 0;
  SimDisk::Files wrong{WalDir(), {}, {}, {}};
  if (swapped) wrong = other->disk().CopyFiles(WalDir());
  if (!swapped && random_->Uniform(2) == 0) wrong.dirs = {WalDir()};
  cluster_->Crash(member, CrashKind::kKill);
  Note(member, swapped ? "has the log of another" : "has no disk for its log");
  operating_ = true;
  SimDisk::Files own = member->disk().CopyFiles(WalDir());
  member->disk().PutFiles(wrong);
  member->disk().set_mislaid(true);
  const uint64_t life = member->life();
  cluster_->Start(member);
  world_->PostAfter(Up(kMomentMax), [this, member, own = std::move(own), wrong, life] {
    if (member->alive()) cluster_->Crash(member, CrashKind::kKill);
    member->disk().Repair();
    member->disk().KillProcess();
    if (member->life() != life || member->disk().CopyFiles(WalDir()) != wrong ||
        member->has_damage_note()) {
      cluster_->Fail(
          absl::StrCat(member->name(), " has used or changed a disk that is not its own"));
    }
    member->disk().PutFiles(own);
    member->disk().set_mislaid(false);
    operating_ = false;
    StartIfDown(member);
  });
}

// --- --force-new-cluster -------------------------------------------------------------------------

// As docs/membership.md says: all are stopped, and the one that has most goes on.
void Chaos::ForceNewCluster() {
  SimMember* const survivor = cluster_->Leader();
  if (survivor == nullptr || operating_ || !IsPlain(survivor) || dismissed_.contains(survivor)) {
    return;
  }
  SimMember* returns = nullptr;
  for (SimMember* const other : cluster_->Active()) {
    if (other == survivor) continue;
    const bool agrees = other->ready() &&
                        other->server().cluster().Voters() == survivor->server().cluster().Voters();
    if (other->disk().log_damaged() || (agrees && returns == nullptr)) returns = other;
    if (other->alive()) cluster_->Crash(other, CrashKind::kKill);
    held_.insert(other);
  }
  operating_ = true;
  world_->PostAfter(absl::Milliseconds(500) * pace_, [this, survivor, returns] {
    if (!healed_ && IsPlain(survivor) && cluster_->KnowsAll(survivor)) {
      survivor->disk().MakeAllDurable();
      return GoOnAlone(survivor, returns);
    }
    operating_ = false;
    for (SimMember* const other : cluster_->Active()) {
      if (held_.erase(other) > 0) StartIfDown(other);
    }
  });
}

// One of the others, `returns`, is booted again by mistake. Two would be a cluster of their own.
void Chaos::GoOnAlone(SimMember* survivor, SimMember* returns) {
  Note(survivor, "is forced to be alone");
  for (SimMember* const other : cluster_->Active()) {
    if (other == survivor) continue;
    dismissed_.insert(other);
    undecided_.erase(other);
    if (other != returns) other->Retire();
  }
  cluster_->Crash(survivor, CrashKind::kKill);
  survivor->settings().flags.force_new_cluster = true;
  cluster_->Start(survivor);
  Await([this, survivor, returns] {
    if (!survivor->ready()) return false;
    survivor->settings().flags.force_new_cluster = false;
    cluster_->Crash(survivor, CrashKind::kKill);
    cluster_->Start(survivor);
    operating_ = false;
    held_.clear();
    if (returns == nullptr) return true;
    removed_[returns] = returns->id();
    StartIfDown(returns);
    world_->PostAfter(kCopyRunsMax * pace_, [this, returns] {
      if (returns->alive()) cluster_->Crash(returns, CrashKind::kKill);
      returns->Retire();
    });
    return true;
  });
}

void Chaos::Await(std::function<bool()> done) {
  world_->PostAfter(kLookInterval * pace_, [this, done = std::move(done)]() mutable {
    if (!done()) Await(std::move(done));
  });
}

}  // namespace etcdd::sim
