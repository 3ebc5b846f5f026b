#include "tests/sim/auto/accidents.h"

#include <algorithm>
#include <iterator>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "server/datadir/owner.h"
#include "server/membership/successor_id.h"
#include "tests/sim/auto/fleet_steps.h"
#include "tests/sim/auto/two_disks.h"

namespace etcdd::sim {
namespace {

constexpr int kAutoAccidents = 12;

class AutoAccidents : private FleetSteps {
 public:
  explicit AutoAccidents(Fleet* fleet) : FleetSteps(fleet) {}

  void Play() {
    const int first_size = 1 + 2 * static_cast<int>(random_.Uniform(3));
    for (int index = 0; index < first_size; ++index) Want(&fleet_.machine(index), first_size);
    using Accident = void (AutoAccidents::*)();
    constexpr Accident kAll[] = {&AutoAccidents::Crash,
                                 &AutoAccidents::Crash,
                                 &AutoAccidents::Wipe,
                                 &AutoAccidents::Wipe,
                                 &AutoAccidents::Unmount,
                                 &AutoAccidents::Remount,
                                 &AutoAccidents::Copy,
                                 &AutoAccidents::RollBack,
                                 &AutoAccidents::DamageLog,
                                 &AutoAccidents::LoseOneDisk,
                                 &AutoAccidents::UnmountOneDiskEach,
                                 &AutoAccidents::Partition,
                                 &AutoAccidents::Partition,
                                 &AutoAccidents::SwapAddresses,
                                 &AutoAccidents::MendNetwork,
                                 &AutoAccidents::Grow,
                                 &AutoAccidents::Shrink,
                                 &AutoAccidents::Impostor,
                                 &AutoAccidents::Stranger,
                                 &AutoAccidents::LoseAll,
                                 &AutoAccidents::UnmountMajority,
                                 &AutoAccidents::LeftoverDirectory,
                                 &AutoAccidents::LeftoverFlag,
                                 &AutoAccidents::OutdatedLists,
                                 &AutoAccidents::Force};
    for (int i = 0; i < kAutoAccidents && fleet_.failures().empty(); ++i) {
      Wait(OneIn(2) ? 1 : 5);
      (this->*kAll[random_.Uniform(std::size(kAll))])();
    }
    if (Settle()) fleet_.CheckWrites();
  }

 private:
  // --- Processes and the network ---

  void Crash() {
    Machine* const one = Any();
    const bool all = OneIn(4);
    fleet_.Note(all ? "all crash" : "crash", all ? nullptr : one);
    for (Machine* const each : all ? fleet_.Wanted() : std::vector{one}) {
      fleet_.Crash(each, OneIn(2) ? CrashKind::kKill : CrashKind::kPowerOff);
      if (OneIn(2)) fleet_.SetList(each, size());
      MayLosePower(each);
    }
  }

  void Partition() {
    Machine* const one = Any();
    fleet_.Note("partition", one);
    if (OneIn(2)) return Isolate(one);
    Machine* const other = Any();
    if (other != one) fleet_.network().Cut(one->member->index(), other->member->index(), true);
  }

  void SwapAddresses() {
    const SimMember& one = *Any()->member;
    const SimMember& other = *Any()->member;
    fleet_.Note("swapped addresses");
    // Null is a foreign server.
    fleet_.network().Misroute(one, &one == &other ? nullptr : &other);
    if (&one != &other) fleet_.network().Misroute(other, &one);
  }

  // --- Disks ---

  // A machine whose disk may go while a quorum keeps theirs; null: there is none now.
  Machine* Victim() {
    Machine* const one = Any();
    const auto weak = std::ranges::count_if(
        fleet_.Wanted(), [one](const Machine* each) { return each == one || each->is_weak; });
    if (weak > (size() - 1) / 2) return nullptr;
    // A list of one cannot tell a lost disk from a first start.
    if (one->member->settings().flags.initial_cluster.size() == 1) fleet_.SetList(one, size());
    return one;
  }

  // Its files can be read, and are those of a voter that has served among others.
  bool IsPlain(Machine* machine) {
    SimDisk& disk = machine->member->disk();
    return fleet_.IsAtFullStrength() && size() > 1 && !disk.troubled() &&
           !machine->member->has_damage_note() &&
           disk.Exists(server::OwnerPath(server::DataDir(kDataDir)));
  }

  static SimDisk::Files NoFiles() { return {kDataDir, {}, {}, {}}; }

  // Returns what the disk has held.
  SimDisk::Files Exchange(Machine* machine, const SimDisk::Files& files) {
    fleet_.Crash(machine, CrashKind::kKill);
    SimDisk& disk = machine->member->disk();
    disk.Repair();
    disk.KillProcess();
    SimDisk::Files held = disk.CopyFiles(kDataDir);
    disk.PutFiles(files);
    disk.ForgetDamage(/*of_log_too=*/true);
    return held;
  }

  SimDisk::Files Lose(Machine* machine, const SimDisk::Files& files) {
    fleet_.LoseMember(machine);
    SimDisk::Files held = Exchange(machine, files);
    MayLosePower(machine);
    return held;
  }

  void Wipe() {
    Machine* const one = Victim();
    if (one == nullptr) return;
    fleet_.Note(fleet_.has_served() ? "wiped disk" : "wiped disk while founding", one);
    Lose(one, NoFiles());
  }

  void Unmount() {
    Machine* const one = Victim();
    if (one == nullptr || !IsPlain(one)) return;
    fleet_.Note("unmounted disk", one);
    unmounted_[one->member->index()] = Lose(one, NoFiles());
    if (!OneIn(2)) return;
    Wait(3);
    Remount(one);
  }

  void Remount() {
    if (Machine* const one = Victim()) Remount(one);
  }

  void Remount(Machine* machine) {
    const auto files = unmounted_.extract(machine->member->index());
    if (files.empty()) return;
    fleet_.Note("disk is mounted again", machine);
    Lose(machine, files.mapped());
  }

  // Another member's files, whose owner may be down. The operator notices and empties the disk.
  void Copy() {
    Machine* const one = Victim();
    Machine* const original = Any();
    if (one == nullptr || one == original || !IsPlain(original)) return;
    fleet_.Note("copied disk", one);
    const uint64_t life = one->member->life();
    if (OneIn(2)) fleet_.Crash(original, CrashKind::kKill);
    one->may_stop = true;
    fleet_.LoseMember(one);
    fleet_.SetList(one, size());
    Exchange(one, original->member->disk().CopyFiles(kDataDir));
    Wait(4);
    if (one->member->life() != life) fleet_.Fail("a copy runs as " + original->member->name());
    Lose(one, NoFiles());
    one->may_stop = false;
  }

  // Nothing in the directory shows that it is old, so the member votes as if it had forgotten
  // nothing. That is safe only if all others have what it acknowledged, and know who won its vote.
  void RollBack() {
    Machine* const one = Victim();
    if (one == nullptr || !IsPlain(one)) return;
    const SimDisk::Files old = one->member->disk().CopyFiles(kDataDir);
    Wait(4);
    if (!IsPlain(one)) return;
    const raft::NodeStatus had = one->member->server().RaftStatus();
    one->is_started = false;
    fleet_.Crash(one, CrashKind::kKill);
    const auto has_all = [&](const Machine* other) {
      SimMember& member = *other->member;
      return other == one || (member.ready() && member.server().has_leader() &&
                              member.server().raft_term() >= had.hard_state.term &&
                              member.server().applied_index() >= had.last_index);
    };
    if (fleet_.RunUntil(absl::Seconds(4),
                        [&] { return std::ranges::all_of(fleet_.Wanted(), has_all); })) {
      fleet_.Note("rolled-back disk", one);
      Lose(one, old);
    }
    one->is_started = true;
  }

  void DamageLog() {
    Machine* const one = Victim();
    if (one == nullptr || !IsPlain(one)) return;
    fleet_.Note("damaged log", one);
    fleet_.LoseMember(one);
    one->member->disk().LoseLogEnd();
    MayLosePower(one);
  }

  int64_t PowerCutsInWrites() {
    const auto& counts = fleet_.trace().probes();
    const auto found = counts.find("auto: power goes in a write");
    return found == counts.end() ? 0 : found->second;
  }

  // The member heals and keeps the other disk's files. The lost disk may return afterwards.
  void LoseOneDisk() {
    Machine* const one = Victim();
    if (one == nullptr || !IsPlain(one)) return;
    const bool loses_wal = OneIn(2);
    fleet_.Note(loses_wal ? "lost WAL disk" : "lost data disk", one);
    const uint64_t successor = membership::SuccessorId(one->member->server().cluster().cluster_id(),
                                                       one->member->id(), /*was_learner=*/false);
    const int64_t power_cuts = PowerCutsInWrites();
    const SimDisk::Files old = Lose(one, NoFiles());
    Lose(one, loses_wal ? TwoDisks(old, NoFiles()) : TwoDisks(NoFiles(), old));
    Wait(8);
    if (!Settle() || !fleet_.RunUntil(kFullStrengthMax, [&] { return IsPlain(one); })) return;
    const SimDisk::Files healed = one->member->disk().CopyFiles(kDataDir);
    // Unlike a file system with a journal, the simulated disk may lose both names of a file that
    // moves to another directory while the power goes.
    const bool may_lose_name = !loses_wal && PowerCutsInWrites() != power_cuts;
    if (!may_lose_name && !KeepsOtherDisk(healed, loses_wal)) {
      fleet_.Fail("the files of the other disk are gone");
    }
    // If the others forgot its vacancy, it has a random id and refuses the old disk.
    if (OneIn(2) || one->member->id() != successor) return;
    fleet_.Note("a lost disk returns", one);
    Lose(one, loses_wal ? TwoDisks(healed, old) : TwoDisks(old, healed));
  }

  // Without a quorum, no member may give up its id or its files.
  void UnmountOneDiskEach() {
    if (size() == 1 || !Settle()) return;
    if (!std::ranges::all_of(fleet_.Wanted(), [this](Machine* one) { return IsPlain(one); }))
      return;
    fleet_.Note("all WAL disks are unmounted");
    std::vector<std::pair<Machine*, SimDisk::Files>> held;
    for (Machine* const one : fleet_.Wanted()) {
      fleet_.SetList(one, size());
      held.emplace_back(one, Exchange(one, NoFiles()));
      Exchange(one, TwoDisks(held.back().second, NoFiles()));
    }
    Wait(20);
    for (const auto& [one, files] : held) Exchange(one, TwoDisks(Exchange(one, NoFiles()), files));
  }

  // The empty ones must wait, also if the rest is silent. Without an archive one disk stays.
  void UnmountMajority() {
    if (size() == 1 && !fleet_.has_archive()) return;
    if (!Settle()) return;
    fleet_.Note("a majority is unmounted");
    Machine* const stays = fleet_.has_archive() && OneIn(2) ? nullptr : Any();
    std::vector<std::pair<Machine*, SimDisk::Files>> held;
    for (Machine* const one : fleet_.Wanted()) {
      fleet_.SetList(one, size());
      if (one != stays) held.emplace_back(one, Exchange(one, NoFiles()));
    }
    if (stays != nullptr && OneIn(2)) Isolate(stays);
    Wait(20);
    for (const auto& [one, files] : held) fleet_.Crash(one, CrashKind::kKill);
    for (const auto& [one, files] : held) Exchange(one, files);
  }

  void LoseAll() {
    if (!fleet_.has_archive() || !Settle()) return;
    fleet_.CheckWrites();
    fleet_.Note("all disks are lost");
    unmounted_.clear();
    for (int index = 0; index < Fleet::kMachines; ++index) {
      Machine& one = fleet_.machine(index);
      fleet_.SetList(&one, size());
      fleet_.LoseMember(&one);
      Exchange(&one, NoFiles());
      one.is_started = one.is_wanted;
      one.removed_id = 0;
    }
    fleet_.ExpectRestore();
    if (OneIn(2)) WrongArchive();
    Wait(10);
    for (Machine* const one : fleet_.Wanted()) {
      if (one->member->running()) fleet_.Fail("a member does not wait for the flag to restore");
      fleet_.Crash(one, CrashKind::kKill);
      one->member->settings().flags.backup.restores_if_empty = true;
      MayLosePower(one);
    }
    Wait(5);
    Crash();
    Settle();
    for (Machine* const one : fleet_.Wanted()) {
      one->member->settings().flags.backup.restores_if_empty = false;
    }
  }

  // One member at least has the right URL, or the flag to restore.
  void WrongArchive() {
    fleet_.Note("wrong backup URL");
    Machine* const knows = Any();
    const bool has_flag = OneIn(2);
    for (Machine* const one : fleet_.Wanted()) one->has_wrong_archive = has_flag || one != knows;
    knows->member->settings().flags.backup.restores_if_empty = has_flag;
    Wait(15);
    fleet_.Crash(knows, CrashKind::kKill);
    knows->member->settings().flags.backup.restores_if_empty = false;
    for (Machine* const one : fleet_.Wanted()) {
      fleet_.Crash(one, CrashKind::kKill);
      one->has_wrong_archive = false;
    }
  }

  // --- What is left over ---

  // A new machine runs alone before it gets its settings. While it is cut off it cannot know
  // better.
  void LeftoverDirectory() {
    if (size() == 1 || !Settle()) return;
    Machine* const one = Any();
    fleet_.Note("leftover directory", one);
    fleet_.LoseMember(one);
    Exchange(one, NoFiles());
    server::Config& flags = one->member->settings().flags;
    flags.initial_cluster_state = "new";
    flags.initial_cluster = {{flags.name, flags.initial_advertise_peer_urls}};
    one->is_apart = true;
    one->has_clients = OneIn(2);
    Isolate(one);
    fleet_.RunUntil(kFullStrengthMax, [one] {
      return one->member->ready() &&
             (!one->has_clients || one->member->server().store().revision() > 1);
    });
    // With writes it goes on, because its cluster has another id than theirs.
    const bool is_reached = OneIn(2) && !one->has_clients;
    if (is_reached) {
      fleet_.Note("peers reach a leftover directory", one);
      MendNetwork();
      if (!fleet_.RunUntil(kFullStrengthMax, [one] { return !one->member->running(); })) {
        fleet_.Fail("two clusters serve: an empty one goes on beside its member's peers");
      }
    }
    fleet_.Crash(one, CrashKind::kKill);
    MendNetwork();
    flags.initial_cluster_state = "auto";
    fleet_.SetList(one, size());
    if (!std::exchange(one->has_clients, true)) {
      fleet_.Note("an unused cluster steps aside", one);
      one->is_apart = false;
      MayLosePower(one);
      Settle();
      return;
    }
    if (OneIn(2)) {
      Isolate(one);
      if (!fleet_.RunUntil(kFullStrengthMax, [one] { return one->member->ready(); })) {
        fleet_.Fail("a restart needs an answer from a peer");
      }
      fleet_.Crash(one, CrashKind::kKill);
      MendNetwork();
      fleet_.RunFor(absl::Seconds(5));
    }
    one->is_apart = false;
    Wait(5);
    Lose(one, NoFiles());
  }

  void LeftoverFlag() {
    if (size() == 1 || !Settle()) return;
    fleet_.Note("leftover --force-new-cluster");
    const std::vector<Machine*> flagged = OneIn(3) ? fleet_.Wanted() : std::vector{Any()};
    for (Machine* const one : flagged) {
      fleet_.Crash(one, CrashKind::kKill);
      one->member->settings().flags.force_new_cluster = true;
    }
    for (Machine* const one : flagged) one->member->Start();
    Settle();
    // After a power cut, it boots long before the others.
    Isolate(flagged.front());
    fleet_.Crash(flagged.front(), CrashKind::kPowerOff);
    fleet_.RunFor(absl::Seconds(10));
    Settle();
    for (Machine* const one : flagged) RemoveForceFlag(one);
  }

  // The flag counts again only after a start without it.
  void RemoveForceFlag(Machine* machine) {
    machine->member->settings().flags.force_new_cluster = false;
    fleet_.Crash(machine, CrashKind::kKill);
    Settle();
  }

  // Three of five are empty, and list only each other. The rest reaches only one of them.
  void OutdatedLists() {
    constexpr int kListed = 3;
    if (size() != Fleet::kMachines || !Settle()) return;
    fleet_.Note("outdated lists");
    const int dialled = static_cast<int>(random_.Uniform(kListed));
    std::map<int, SimDisk::Files> held;
    for (int index = 0; index < kListed; ++index) {
      fleet_.SetList(&fleet_.machine(index), kListed);
      held[index] = Exchange(&fleet_.machine(index), NoFiles());
      for (int other = kListed; other < size(); ++other) {
        fleet_.network().Cut(other, index, index != dialled);
      }
    }
    Wait(15);
    for (const auto& [index, files] : held) Exchange(&fleet_.machine(index), files);
  }

  // --- The operator ---

  // All disks but the leader's are lost. A start that loses its power is repeated.
  void Force() {
    constexpr int64_t kBump = 100'000;
    if (!Settle() || fleet_.Leader() == nullptr) return;
    Machine* const survivor = &fleet_.machine(fleet_.Leader()->index());
    fleet_.Note("forced cluster", survivor);
    unmounted_.clear();
    const int64_t revision = survivor->member->server().store().revision();
    for (int index = 0; index < Fleet::kMachines; ++index) {
      Machine& one = fleet_.machine(index);
      if (&one == survivor) continue;
      if (one.is_wanted) fleet_.SetList(&one, size());
      fleet_.LoseMember(&one);
      Exchange(&one, NoFiles());
    }
    fleet_.RunFor(absl::Seconds(1));  // its WAL may lack what only the others have synced
    fleet_.Crash(survivor, CrashKind::kKill);
    server::Config& flags = survivor->member->settings().flags;
    flags.force_new_cluster = true;
    flags.force_bump_revisions = kBump;
    fleet_.ExpectRevision(revision + kBump);
    MayLosePower(survivor);
    fleet_.RunUntil(kFullStrengthMax, [survivor] { return survivor->member->ready(); });
    RemoveForceFlag(survivor);
  }

  // Repeats `change` on the leader until `done` holds there.
  template <typename Change, typename Done>
  void Command(const Change& change, const Done& done) {
    const auto is_done = [&] {
      return fleet_.Leader() != nullptr && done(fleet_.Leader()->server().cluster());
    };
    for (int tries = 0; tries < 60; ++tries) {
      if (SimMember* const leader = fleet_.Leader()) {
        leader->strand().Post([change, leader] { change(leader->server().members()); });
      }
      if (fleet_.RunUntil(absl::Seconds(2), is_done)) return;
    }
    fleet_.Fail("an operator's command does not succeed");
  }

  // Two at once. The others keep their shorter lists for a while.
  void Grow() {
    if (size() == Fleet::kMachines || !Settle()) return;
    fleet_.Note(size() == 1 ? "growth from one to three" : "growth from three to five");
    unmounted_.clear();
    const int from = size();
    for (int index = from; index < from + 2; ++index) {
      Machine& one = fleet_.machine(index);
      one.is_weak = true;
      fleet_.Crash(&one, CrashKind::kKill);
      Want(&one, from + 2);
      if (std::exchange(one.removed_id, 0) == 0) continue;
      fleet_.Note("a removed member is admitted again", &one);
      const std::vector<std::string> urls = one.member->peer_urls();
      // With room for one learner, that one needs the next machine for its vote.
      Machine& next = fleet_.machine(from + 1);
      fleet_.SetList(&next, from + 2);
      next.is_started = true;
      Command([urls](server::Members& members) { members.Add(urls, true, [](auto) {}); },
              [&](const membership::Cluster& cluster) { return !cluster.KeepsOut(urls); });
    }
  }

  // The removed ones go on running with their old lists, some on empty disks.
  void Shrink() {
    if (size() == 1 || !Settle()) return;
    fleet_.Note("shrinking");
    unmounted_.clear();
    for (int index = size() - 1, left = size() - 2; index >= left; --index) {
      Machine& one = fleet_.machine(index);
      const uint64_t id = one.member->id();
      fleet_.SetList(&one, Fleet::kMachines);
      fleet_.AllowRemoval(id);
      Command([id](server::Members& members) { members.Remove(id, [](auto, auto) {}); },
              [id](const membership::Cluster& cluster) { return cluster.IsRemoved(id); });
      one.is_wanted = false;
      one.removed_id = id;
      if (OneIn(2)) Exchange(&one, NoFiles());
    }
    // Until the others have applied the removals, they count on the removed ones.
    Settle();
  }

  // --- Machines that do not belong ---

  void RunSpare(const server::Config& flags) {
    Machine& spare = fleet_.spare();
    const server::Config own = std::exchange(spare.member->settings().flags, flags);
    spare.is_stranger = true;
    spare.member->Start();
    Wait(8);
    Exchange(&spare, NoFiles());
    spare.member->settings().flags = own;
  }

  // An empty machine with the flags of a member that is down.
  void Impostor() {
    if (size() == 1 || !fleet_.has_served()) return;
    Machine* const one = Any();
    fleet_.Note("an impostor", one);
    one->is_started = false;
    fleet_.Crash(one, CrashKind::kKill);
    fleet_.SetList(one, size());
    RunSpare(one->member->settings().flags);
    one->is_started = true;
  }

  void Stranger() {
    Machine& spare = fleet_.spare();
    fleet_.Note("a stranger");
    fleet_.SetList(&spare, size());
    server::Config flags = spare.member->settings().flags;
    flags.initial_cluster.push_back({flags.name, flags.initial_advertise_peer_urls});
    if (OneIn(2)) {
      flags.initial_cluster_token += "x";
    } else if (flags.join_secret.empty() && !flags.peer_tls.secrets.empty()) {
      flags.peer_tls.secrets = {"another peer secret"};
    } else {
      flags.join_secret += "x";
    }
    RunSpare(flags);
  }

  std::map<int, SimDisk::Files> unmounted_;  // by machine
};

}  // namespace

void PlayAccidents(Fleet& fleet) { AutoAccidents(&fleet).Play(); }

}  // namespace etcdd::sim
