#include "tests/sim/operator/incident.h"

#include <algorithm>

#include "mvcc/bolt/file_view.h"
#include "server/base/check.h"

namespace etcdd::sim {
namespace {

// A cluster changes its members only when they have been connected for five seconds.
constexpr absl::Duration kUntilHealthy = absl::Seconds(6);
constexpr int kAttemptsMax = 4;

void Wipe(SimMember* member) { member->disk().PutFiles({kDataDir, {}, {}, {}}); }

}  // namespace

Incident::Incident(Installation installation, uint64_t seed, bool is_verbose)
    : installation_(installation),
      layout_{"", 3, 3, false, /*has_archive=*/installation == Installation::kAuto, false},
      machines_(layout_, seed, is_verbose) {
  Found();
  if (!commands_.Await([this] { return commands_.IsWhole(); })) {
    checker_.Fail("no cluster forms", commands_.Reasons());
    return;
  }
  LivePast();
}

void Incident::Found() {
  for (SimMember* const member : all_) {
    if (installation_ == Installation::kPlain) Machines::SetList(member, "new", all_);
    if (installation_ == Installation::kKubeadm) Machines::SetList(member, "new", {member});
    if (installation_ != Installation::kKubeadm || member == all_.front()) {
      commands_.Restart(member);
    } else {
      commands_.Await([] { return false; }, kUntilHealthy);
      advice_.Add(member);
    }
  }
}

// The term rises after the snapshots, so members that are rolled back use it a second time.
void Incident::LivePast() {
  commands_.MoveLeader(all_[1]);
  Write();
  commands_.Settle();
  for (SimMember* const member : all_) disk_snapshots_[member] = member->disk().CopyFiles(kDataDir);
  ETCDD_CHECK(
      bolt::CopyView(*all_[0]->server().backend().NewView(), snapshot_file_, absl::OkStatus).ok());
  checker_.AfterSnapshots();
  commands_.MoveLeader(all_[0]);
  Write();
  commands_.Settle();
  for (SimMember* const member : all_) machines_.Stop(member);
}

std::string Incident::Play(const Combination& combination) {
  if (!checker_.failure().empty()) return checker_.failure();
  ChangeDisks(combination);
  for (const Boot& boot : combination.boots) {
    booted_.push_back(all_[boot.machine]);
    checker_.BeforeBoot(booted_.back());
    Start(booted_.back(), /*forces=*/boot.fate == DiskFate::kForced);
  }
  for (SimMember* const member : booted_) Start(member, /*forces=*/false);
  RestartEmptyClustersAlone();
  DismissStrangers();
  Recover();
  return checker_.failure();
}

void Incident::ChangeDisks(const Combination& combination) {
  std::vector<SimMember*> restored;
  std::vector<SimMember*> strangers;
  for (const Boot& boot : combination.boots) {
    SimMember* const member = all_[boot.machine];
    checker_.SetFate(member, boot.fate);
    switch (boot.fate) {
      case DiskFate::kIntact:
      case DiskFate::kForced:
        break;
      case DiskFate::kEmpty:
        Wipe(member);
        break;
      case DiskFate::kRolledBack:
        member->disk().PutFiles(disk_snapshots_[member]);
        break;
      case DiskFate::kRestored:
        restored.push_back(member);
        break;
      case DiskFate::kRestoredAlone:
        Restore({member}, {member});
        break;
      case DiskFate::kFailedOver:
        if (!commands_.RunFailover(member, /*overrules=*/false)) {
          checker_.Fail("a needless refusal of a failover", commands_.Reasons());
        }
        break;
      case DiskFate::kStranger:
        strangers.push_back(member);
        break;
    }
  }
  if (!restored.empty()) Restore(restored, all_);
  // They come last, so that a restore lists the true names.
  for (SimMember* const member : strangers) {
    Wipe(member);
    displaced_[member->index()] = member->settings();
    Machines::MakeStranger(member);
  }
  for (SimMember* const member : strangers) Machines::SetList(member, "new", strangers);
  checker_.AfterDisksChanged();
}

void Incident::Restore(const std::vector<SimMember*>& members,
                       const std::vector<SimMember*>& listed) {
  if (layout_.has_archive) {
    ETCDD_CHECK(machines_.RestoreFirstArchive(members, listed));
    return;
  }
  for (SimMember* const member : members) Machines::RestoreSnapshot(member, snapshot_file_, listed);
}

void Incident::Start(SimMember* member, bool forces) {
  if (!checker_.failure().empty()) return;
  machines_.Note("== start " + member->name());
  member->settings().flags.force_new_cluster = forces;
  commands_.Restart(member);
  member->settings().flags.force_new_cluster = false;
  commands_.Settle();
  // As a supervisor does.
  bool has_restarted = false;
  for (SimMember* const one : booted_) {
    if (one->alive()) continue;
    commands_.Restart(one);
    has_restarted = true;
  }
  if (has_restarted) commands_.Settle();
  Observe();
}

void Incident::Observe() {
  // An election may take several rounds, and a report follows it.
  for (int attempt = 1; checker_.failure().empty(); ++attempt) {
    Write();
    const std::string complaint = checker_.Complaint();
    if (complaint.empty()) return;
    if (attempt == kAttemptsMax) return checker_.Fail(complaint, commands_.Reasons());
    commands_.Settle();
  }
}

void Incident::Write() {
  checker_.StartWrites();
  commands_.Await([this] { return !checker_.AwaitsWrites(); }, kReaction);
  // The followers apply them.
  commands_.Await([] { return false; }, absl::Milliseconds(300));
}

void Incident::RestartEmptyClustersAlone() {
  const std::vector<SimMember*> warned = checker_.WarnedEmptyClusters();
  if (warned.empty() || !checker_.failure().empty()) return;
  machines_.Note("== restart the empty cluster alone");
  for (SimMember* const member : all_) machines_.Stop(member);
  for (SimMember* const member : warned) commands_.Restart(member);
  commands_.Settle();
  for (SimMember* const member : all_) {
    if (!member->alive()) commands_.Restart(member);
  }
  commands_.Settle();
  Observe();
}

// The operator gets the addresses back, with empty disks.
void Incident::DismissStrangers() {
  if (displaced_.empty() || !checker_.failure().empty()) return;
  machines_.Note("== the strangers leave");
  for (const auto& [index, settings] : displaced_) {
    SimMember* const member = all_[static_cast<size_t>(index)];
    machines_.Stop(member);
    Wipe(member);
    member->settings() = settings;
    checker_.SetFate(member, DiskFate::kEmpty);
  }
  for (SimMember* const member : all_) {
    if (!member->alive()) commands_.Restart(member);
  }
  commands_.Settle();
  Observe();
}

void Incident::Recover() {
  const auto is_whole = [this] { return commands_.IsWhole() && checker_.HaveSameKeys(); };
  for (int round = 0; !commands_.Await(is_whole, round * kReaction); ++round) {
    if (!checker_.failure().empty()) return;
    if (round == kAdviceRoundsMax) {
      return checker_.Fail("the advice leads nowhere", commands_.Reasons());
    }
    machines_.Note("== advice");
    // "Two clusters run" of the guide: the operator compares the keys, and stops the other side.
    const std::vector<SimMember*> unwanted = checker_.UnwantedServers();
    for (SimMember* const member : unwanted) machines_.Stop(member);
    const std::vector<SimMember*> preferred = checker_.ByWorth();
    if (!unwanted.empty()) {
      if (!preferred.front()->running()) commands_.Restart(preferred.front());
      commands_.Settle();
    }
    advice_.FollowAll(preferred);
    commands_.Settle();
  }
  Write();
  checker_.AfterRecovery();
}

}  // namespace etcdd::sim
