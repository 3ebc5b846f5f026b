#include "tests/sim/auto/sites.h"

#include <algorithm>
#include <iterator>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "server/datadir/failover_record.h"
#include "server/member/status/overview.h"

namespace etcdd::sim {
namespace {

constexpr int kSiteAccidents = 8;
constexpr int kSiteVoters = 3;  // the first machines; the standbys follow
constexpr int64_t kFailoverBump = 100'000;
constexpr absl::Duration kSiteRecoveryMax = absl::Seconds(120);
// A transfer is kept for 300 s, and each earlier one may have doubled that.
constexpr absl::Duration kPreferredLeaderMax = absl::Seconds(3000);

class SiteAccidents {
 public:
  explicit SiteAccidents(Fleet* fleet) : fleet_(*fleet), random_(fleet->random()) {}

  void Play() {
    Found();
    using Accident = void (SiteAccidents::*)();
    constexpr Accident kAll[] = {
        &SiteAccidents::Crash,      &SiteAccidents::Isolate,       &SiteAccidents::CutLink,
        &SiteAccidents::Mend,       &SiteAccidents::StallDisk,     &SiteAccidents::LoseDisk,
        &SiteAccidents::MoveLeader, &SiteAccidents::UnmountVoters, &SiteAccidents::LosePackets};
    for (int i = 0; i < kSiteAccidents && fleet_.failures().empty(); ++i) {
      Wait(OneIn(2) ? 2 : 20);
      (this->*kAll[random_.Uniform(std::size(kAll))])();
    }
    if (OneIn(3)) LeaveRefusedFlag();
    if (OneIn(2) && Settle()) FailOverAndBack();
    if (Settle()) CheckLeaderSettles();
    if (Settle()) fleet_.CheckWrites();
    if (size_ > kSiteVoters + 1) ForceBothStandbys();
  }

 private:
  bool OneIn(uint64_t count) { return random_.Uniform(count) == 0; }
  void Wait(int seconds_max) { fleet_.RunFor(UpTo(absl::Seconds(seconds_max), random_)); }
  Machine& Any(int count) {
    return fleet_.machine(static_cast<int>(random_.Uniform(static_cast<uint64_t>(count))));
  }
  static server::Config& Flags(Machine& machine) { return machine.member->settings().flags; }

  bool Await(const std::string& what, const std::function<bool()>& done) {
    if (!fleet_.RunUntil(kSiteRecoveryMax, done)) fleet_.Fail("waited in vain for " + what);
    return fleet_.failures().empty();
  }

  void Found() {
    fleet_.network().set_round_trip(absl::Milliseconds(OneIn(2) ? 0 : 40));
    const bool lists_standbys = OneIn(2);
    for (int index = 0; index < size_; ++index) {
      Machine& one = fleet_.machine(index);
      one.is_wanted = index < kSiteVoters;
      one.is_standby = Flags(one).standby = !one.is_wanted;
      Flags(one).leader_priority = random_.Uniform(3);
      Flags(one).force_bump_revisions = kFailoverBump;
      fleet_.SetList(&one, lists_standbys || one.is_standby ? size_ : kSiteVoters);
      one.is_started = lists_standbys || one.is_wanted;
    }
    Await("a cluster", [this] { return fleet_.has_served(); });
    for (int index = 0; index < size_; ++index) fleet_.machine(index).is_started = true;
  }

  void Mend() {
    fleet_.network().RestoreAll();
    fleet_.network().set_weather({});
  }

  bool Settle() {
    Mend();
    return Await("full strength", [this] {
      for (int index = 0; index < size_; ++index) {
        if (fleet_.machine(index).member->disk().stalled()) return false;
      }
      return fleet_.IsAtFullStrength() && fleet_.Leader() != nullptr;
    });
  }

  // Also lets the last election end.
  bool Calm() {
    Settle();
    fleet_.RunFor(absl::Seconds(5));
    return Settle();
  }

  void Crash() {
    Machine& one = Any(size_);
    fleet_.Note("crash", &one);
    fleet_.Crash(&one, OneIn(2) ? CrashKind::kKill : CrashKind::kPowerOff);
  }

  void CutOff(const Machine& machine) {
    for (int other = 0; other < size_; ++other) {
      if (other == machine.member->index()) continue;
      fleet_.network().Cut(machine.member->index(), other, true);
      fleet_.network().Cut(other, machine.member->index(), true);
    }
  }

  void Isolate() {
    const Machine& one = Any(size_);
    fleet_.Note("partition", &one);
    CutOff(one);
  }

  void CutLink() {
    const int from = Any(size_).member->index();
    const int to = Any(size_).member->index();
    fleet_.Note("cut link");
    if (from != to) fleet_.network().Cut(from, to, true);
  }

  void LosePackets() {
    fleet_.Note("lost packets");
    fleet_.network().set_weather({.lost_per_mille = 10});
  }

  void StallDisk() {
    Machine& one = Any(size_);
    fleet_.Note("stalled disk", &one);
    one.member->disk().Stall(UpTo(absl::Seconds(10), random_));
  }

  // Returns what the disk has held.
  SimDisk::Files Exchange(Machine& machine, const SimDisk::Files& files = {kDataDir, {}, {}, {}}) {
    fleet_.Crash(&machine, CrashKind::kKill);
    SimDisk& disk = machine.member->disk();
    disk.Repair();
    disk.KillProcess();
    SimDisk::Files held = disk.CopyFiles(kDataDir);
    disk.PutFiles(files);
    return held;
  }

  void LoseDisk() {
    if (!Calm()) return;
    Machine& one = Any(size_);
    fleet_.Note(one.is_standby ? "a standby loses its disk or log" : "wiped disk", &one);
    fleet_.LoseMember(&one);
    if (one.is_standby && OneIn(2)) return one.member->disk().LoseLogEnd();
    Exchange(one);
  }

  void UnmountVoters() {
    if (!Calm()) return;
    fleet_.Note("only the standbys have data");
    std::vector<std::pair<Machine*, SimDisk::Files>> held;
    for (Machine* const one : fleet_.Wanted()) held.emplace_back(one, Exchange(*one));
    Wait(15);
    for (const auto& [one, files] : held) Exchange(*one, files);
  }

  void MoveLeader() {
    if (!Calm()) return;
    SimMember* const from = fleet_.Leader();
    SimMember* const to = Any(kSiteVoters).member.get();
    if (from == to || PriorityOf(to) > PriorityOf(from)) return;
    const uint64_t term = from->server().raft_term();
    from->strand().Post(
        [from, id = to->id()] { from->server().leadership().Move(id, [](auto, auto) {}); });
    fleet_.RunFor(absl::Seconds(1));
    if (fleet_.Leader() != to || to->server().raft_term() != term + 1) return;
    fleet_.Note("move-leader");
    fleet_.RunFor(absl::Seconds(25));
    if (fleet_.Leader() != to) fleet_.Fail("a priority undoes move-leader");
  }

  // The standby must stay a learner, which the fleet checks.
  void LeaveRefusedFlag() {
    if (!Calm()) return;
    fleet_.Note("a refused failover leaves its flag");
    fleet_.Crash(&standby_, CrashKind::kKill);
    Flags(standby_).force_new_cluster = true;
    Settle();
    RestartCutOff();
    fleet_.Crash(&standby_, CrashKind::kKill);
    Flags(standby_).force_new_cluster = false;
  }

  void RestartCutOff() {
    CutOff(standby_);
    fleet_.Crash(&standby_, CrashKind::kPowerOff);
    fleet_.RunFor(absl::Seconds(15));
  }

  // The old site keeps its quorum and its clients. Nobody fences it.
  void FailOverAndBack() {
    if (!Calm()) return;
    fleet_.Note("failover");
    std::set<std::string> promised = fleet_.acknowledged();
    const absl::Duration since = standby_.member->clock().Monotonic();
    Await("a small lag", [&] {
      const double lag = standby_.member->server().overview().Own({}).standby_lag_seconds();
      return lag >= 0 && absl::Seconds(lag) < standby_.member->clock().Monotonic() - since;
    });
    CutOff(standby_);
    std::vector<Machine*> old;
    for (int index = 0; index < size_; ++index) {
      if (index != kSiteVoters) old.push_back(&fleet_.machine(index));
    }
    for (Machine* const one : old) {
      one->is_apart = true;
      fleet_.AllowRemoval(one->member->id());
    }
    Wait(10);
    fleet_.Crash(&standby_, OneIn(2) ? CrashKind::kKill : CrashKind::kPowerOff);
    fleet_.ExpectOnly(std::move(promised));
    fleet_.ExpectRevision(kFailoverBump);
    standby_.is_standby = false;
    standby_.is_wanted = true;
    Flags(standby_).force_new_cluster = true;
    if (OneIn(2)) standby_.member->disk().LosePowerAfter(random_.Uniform(120));
    Await("the failover", [this] { return standby_.member->ready(); });
    if (!standby_.member->disk().without_power()) standby_.member->disk().Repair();
    Wait(5);
    Mend();
    Wait(10);
    for (Machine* const one : old) {
      fleet_.LoseMember(one);
      Exchange(*one);
      fleet_.SetList(one, size_);
      one->is_apart = false;
    }
    if (!Calm()) return;
    if (OneIn(2)) RestartCutOff();  // the flag is still there, and must remove nobody
    if (!Calm()) return;
    fleet_.LoseMember(&standby_);
    Exchange(standby_);
    Flags(standby_).force_new_cluster = false;
    standby_.is_standby = true;
    standby_.is_wanted = false;
  }

  // In half of the runs, each has written its failover while the other was down, as
  // `etcddutl failover` on one after the other does.
  void ForceBothStandbys() {
    if (!Calm()) return;
    fleet_.Note("two standbys are forced");
    for (int index = 0; index < size_; ++index) {
      Machine& one = fleet_.machine(index);
      fleet_.Crash(&one, CrashKind::kKill);
      one.is_started = false;
      one.is_apart = true;
    }
    const std::vector<Machine*> both = {&standby_, &fleet_.machine(kSiteVoters + 1)};
    const bool writes_first = OneIn(2);
    for (Machine* const one : both) {
      Flags(*one).force_new_cluster = true;
      if (!writes_first) continue;
      // A voter that is cut off does not refuse connections, so the claim takes some seconds.
      Machine& voter = fleet_.machine(0);
      CutOff(voter);
      if (!voter.member->alive()) voter.member->Start();
      one->member->Start();
      Await("a written failover", [one] {
        const auto record =
            server::ReadFailoverRecord(one->member->disk(), server::DataDir(kDataDir));
        return record.ok() && record->has_value() &&
               (*record)->stage == server::FailoverRecord::Stage::kWritten;
      });
      fleet_.Crash(one, CrashKind::kPowerOff);
    }
    // The voter may have a write that neither failover has seen, and both would rightly give up.
    if (writes_first) fleet_.Crash(&fleet_.machine(0), CrashKind::kKill);
    Mend();
    SimMember& first = *both[0]->member;
    first.Start();
    if (OneIn(2)) Wait(7);
    const bool is_paused =
        OneIn(3) && Await("the first forced standby", [&first] { return first.running(); });
    if (is_paused) first.SetPaused(true);
    both[1]->member->Start();
    if (is_paused) {
      fleet_.Note("the first forced standby is paused while the second starts");
      Wait(4);
      first.SetPaused(false);
    }
    const auto leaders = [&both] {
      return std::ranges::count_if(both, [](Machine* one) {
        return one->member->running() && one->member->server().is_leader();
      });
    };
    Await("a forced standby", [&] { return leaders() > 0; });
    if (fleet_.RunUntil(absl::Seconds(15), [&] { return leaders() > 1; }))
      fleet_.Fail("two forced standbys serve");
  }

  static uint64_t PriorityOf(SimMember* member) { return member->settings().flags.leader_priority; }

  // Without faults, the leadership moves only to a higher priority, and then stays.
  void CheckLeaderSettles() {
    if (!Calm()) return;
    uint64_t highest = 0;
    for (Machine* const one : fleet_.Wanted()) {
      highest = std::max(highest, Flags(*one).leader_priority);
    }
    SimMember* last = fleet_.Leader();
    const bool arrives = fleet_.RunUntil(kPreferredLeaderMax, [&] {
      SimMember* const leader = fleet_.Leader();
      if (leader != nullptr && leader != last) {
        fleet_.Note("a higher priority takes over at the end");
        if (PriorityOf(leader) <= PriorityOf(last)) fleet_.Fail("the leader changes needlessly");
        last = leader;
      }
      return PriorityOf(last) == highest;
    });
    if (!arrives) return fleet_.Fail("the highest priority does not get the leadership");
    const uint64_t term = last->server().raft_term();
    fleet_.RunFor(absl::Seconds(OneIn(10) ? 400 : 45));
    if (fleet_.Leader() != last || last->server().raft_term() != term) {
      fleet_.Fail("the leader changes after the faults have ended");
    }
  }

  Fleet& fleet_;
  base::Random& random_;
  const int size_ = kSiteVoters + (OneIn(3) ? 2 : 1);
  Machine& standby_ = fleet_.machine(kSiteVoters);
};

}  // namespace

void PlaySites(Fleet& fleet) { SiteAccidents(&fleet).Play(); }

}  // namespace etcdd::sim
