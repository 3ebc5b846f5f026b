#include "tests/sim/sim_cluster.h"

#include <algorithm>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "tests/sim/member_flags.h"

namespace etcdd::sim {
namespace {

constexpr int kFirstCopy = 100;  // index

server::InitialMember Listed(SimMember& member) {
  return {member.name(), member.settings().flags.initial_advertise_peer_urls};
}

bool Says(const absl::Status& status, const char* text) {
  return absl::StrContains(status.message(), text);
}

// The member asked one that does not answer or that lags. Its next start may succeed.
bool CannotJoinYet(const absl::Status& status) {
  return Says(status, "cannot fetch cluster info") || Says(status, "error validating peerURLs") ||
         Says(status, "is above --max-learners") ||
         Says(status, "incompatible with current running cluster");
}

}  // namespace

SimCluster::SimCluster(World world, int members, uint64_t seed)
    : world_(std::move(world)),
      random_(base::NewSeededRandom(seed)),
      common_(DrawCommonSettings(*random_)) {
  std::vector<server::InitialMember> all;
  for (int i = 0; i < members; ++i) all.push_back(Listed(*AddMachine()));
  for (const auto& member : members_) {
    member->settings().flags.initial_cluster = all;
    member->settings().flags.initial_cluster_state = "new";
  }
}

SimCluster::~SimCluster() = default;

SimMember* SimCluster::AddMachine() {
  SimMember::World world;
  world.scheduler = world_.scheduler;
  world.strand = world_.strand;
  world.network = world_.network;
  world.on_recorded = world_.on_recorded;
  world.on_running = [this](SimMember* member) { OnRunning(member); };
  world.on_damage = [this](SimMember* member, const auto& damage) { OnDamage(member, damage); };
  world.on_repaired = [this](SimMember* member, Repaired what) { OnRepaired(member, what); };
  world.on_exit = [this](SimMember* member, const absl::Status& status) { OnExit(member, status); };
  members_.push_back(std::make_unique<SimMember>(
      std::move(world), DrawSettings(static_cast<int>(members_.size())), random_->Next()));
  return members_.back().get();
}

SimMember* SimCluster::AddCopy(SimMember* original) {
  SimMember::World world;
  world.scheduler = world_.scheduler;
  world.strand = world_.strand;
  world.network = world_.network;
  world.on_recorded = [](SimMember*, const auto&) {};
  world.on_running = [this](SimMember* copy) {
    Note(copy, "copy serves");
    world_.strand->Post([copy] {
      if (copy->alive()) copy->Crash(CrashKind::kKill);
    });
  };
  world.on_damage = [this](SimMember* copy, const auto& damage) {
    Note(copy, "copy finds damage", damage.found);
  };
  world.on_repaired = [this](SimMember* copy, Repaired what) {
    if (what == Repaired::kLog) Fail(absl::StrCat("a copy has taken the place of ", copy->name()));
  };
  world.on_exit = [this](SimMember* copy, const absl::Status& status) {
    Note(copy, Says(status, "is a copy") ? "copy is refused" : "copy stops", status.ToString());
  };
  MemberSettings settings = original->settings();
  settings.index = kFirstCopy + static_cast<int>(copies_.size());
  SimMember* const copy =
      copies_.emplace_back(std::make_unique<SimMember>(world, settings, random_->Next())).get();
  copy->settings().flags.name = original->name();
  copy->disk().PutFiles(original->disk().CopyFiles(kDataDir));
  return copy;
}

std::vector<SimMember*> SimCluster::Active() const {
  std::vector<SimMember*> active;
  for (const auto& member : members_) {
    if (!member->retired()) active.push_back(member.get());
  }
  return active;
}

MemberSettings SimCluster::DrawSettings(int index) {
  MemberSettings settings = common_;
  settings.index = index;
  settings.flags.initial_cluster_state = "existing";
  DrawSizes(*random_, &settings);
  if (world_.mixed_flags) DrawFlags(*random_, &settings.flags);
  settings.drift_ppm = static_cast<int64_t>(random_->Uniform(2 * kClockDriftPpmMax + 1)) -
                       kClockDriftPpmMax;
  if (world_.adjust) world_.adjust(&settings);
  return settings;
}

void SimCluster::ListMembersFor(SimMember* member) {
  server::Config& flags = member->settings().flags;
  const bool joins = flags.initial_cluster_state == "existing";
  if (!joins && member->life() == 0) return;
  flags.initial_cluster = {Listed(*member)};
  SimMember* const best = MostAdvanced();
  const auto records =
      best == nullptr ? std::vector<membership::Member>() : best->server().cluster().members();
  for (const auto& other : members_) {
    const auto is_other = [&](const auto& one) { return one.peer_urls == other->peer_urls(); };
    const bool listed =
        records.empty() ? !other->retired() : std::ranges::any_of(records, is_other);
    if (listed && other.get() != member) flags.initial_cluster.push_back(Listed(*other));
  }
  if (best != nullptr && member->life() == 0) {
    flags.learners_max = std::max<uint64_t>(flags.learners_max,
                                            best->server().cluster().Learners().size());
  }
}

void SimCluster::Start(SimMember* member) {
  if (world_.mixed_flags && member->life() > 0 && random_->Uniform(2) == 0) {
    DrawSizes(*random_, &member->settings());
    DrawFlags(*random_, &member->settings().flags);
    if (world_.adjust) world_.adjust(&member->settings());
    Note(member, "restart with other flags");
  }
  ListMembersFor(member);
  Note(member, member->has_damage_note() ? "start within a repair" : "start");
  member->Start();
}

void SimCluster::Crash(SimMember* member, CrashKind kind) {
  Note(member, kind == CrashKind::kKill ? "kill" : "power off");
  if (member->running() && member->server().is_leader()) world_.trace->Count("leader crashed");
  for (const auto& other : members()) {
    if (kind == CrashKind::kKill) world_.network->Reset(member->index(), other->index());
  }
  member->Crash(kind);
}

void SimCluster::Note(SimMember* member, const std::string& what, const std::string& detail) {
  world_.trace->Add(world_.scheduler->Now(),
                    absl::StrCat(member->name(), ": ", what, detail.empty() ? "" : ": ", detail));
  world_.trace->Count(what);
}

void SimCluster::OnRunning(SimMember* member) {
  Note(member, "runs", absl::StrCat(member->server().identity().member_id));
  if (member->started_from_storage()) world_.trace->Count("restart from its storage");
  if (member->cut_torn_tail()) world_.trace->Count("torn WAL tail");
  seen_[member->index()] = {};
}

// A repair of whole files does harm: it costs a copy of all data, or a vote.
void SimCluster::OnDamage(SimMember* member, const server::Damage& damage) {
  const bool of_log = damage.part == server::DamagedPart::kLog;
  Note(member,
       absl::StrCat(of_log ? "log" : "storage", " found damaged ",
                    damage.found_while_running ? "while running" : "at a start"),
       damage.found);
  if (damage.new_id != 0) world_.trace->Count("repair goes on with its new id");
  const SimDisk& disk = member->disk();
  const bool planted = of_log ? disk.log_damaged() || disk.mislaid() : disk.storage_damaged();
  if (!planted && damage.new_id == 0) {
    world_.fail(absl::StrCat(member->name(), " takes whole files for damaged: ", damage.found));
  }
  if (on_repair_) on_repair_(member);
}

void SimCluster::OnRepaired(SimMember* member, Repaired what) {
  switch (what) {
    case Repaired::kStorageFromLog: Note(member, "storage made anew"); break;
    case Repaired::kStorageFromOther: Note(member, "storage healed"); break;
    case Repaired::kLog: Note(member, "log healed"); break;
  }
  if (what == Repaired::kLog && !member->disk().log_damaged()) {
    world_.fail(absl::StrCat(member->name(), " has given up a log that was whole"));
  }
  member->disk().ForgetDamage(/*of_log_too=*/what == Repaired::kLog);
}

void SimCluster::OnExit(SimMember* member, const absl::Status& status) {
  const bool troubled = member->disk().troubled();
  if (troubled) {
    member->disk().PowerOff();
  } else {
    member->disk().KillProcess();
  }
  // Another member may know more, or know more later. Addresses may lead to members again.
  if (member->disk().log_damaged() &&
      (Says(status, "It is not repaired") || Says(status, "ID mismatch"))) {
    return Note(member, "repair refused", status.ToString());
  }
  if (status.ok() || Says(status, "permanently removed")) {
    Note(member, "member stopped after its removal");
    if (on_removal_) on_removal_(member);
    return member->Retire();
  }
  if (member->life() == 0 && CannotJoinYet(status)) {
    return Note(member, "join refused", status.ToString());
  }
  Note(member, "member stopped itself", status.ToString());
  if (!troubled) {
    world_.fail(absl::StrCat(member->name(), " stops on a good disk: ", status.ToString()));
  }
}

// At once, because an image may hide the difference before the run ends.
void SimCluster::CompareAtIndex(SimMember* member) {
  server::EtcdServer& server = member->server();
  const uint64_t index = server.applied_index();
  if (std::exchange(seen_[member->index()].applied, index) == index) return;
  const std::vector<uint64_t> learners = server.cluster().Learners();
  const std::string state =
      absl::StrCat(server.cluster().Voters().size(), " voters, ", learners.size(),
                   " learners, revision ", server.store().revision(), ", auth revision ",
                   server.auth().revision());
  const auto [first, added] = states_.try_emplace(index, member->index(), state);
  if (added && learners.size() > 1) world_.trace->Count("entry applied beside several learners");
  if (first->second.second == state) return;
  world_.fail(absl::StrCat("members differ at index ", index, ": m", first->second.first, " has ",
                           first->second.second, "; ", member->name(), " has ", state));
}

void SimCluster::Observe(SimStrand* strand) {
  for (const auto& member : members_) {
    if (!member->running() || &member->strand() != strand) continue;
    const bool leads = member->server().is_leader();
    bool& led = seen_[member->index()].led;
    if (leads && !led) {
      const uint64_t term = member->server().raft_term();
      world_.trace->Add(world_.scheduler->Now(),
                        absl::StrCat(member->name(), " leads in term ", term));
      world_.trace->Count("leader elected");
      const auto [found, added] = leaders_.emplace(term, member->index());
      if (!added && found->second != member->index()) {
        world_.fail(absl::StrCat("two leaders in term ", term, ": ", member->name(), " and m",
                                 found->second));
      }
    }
    led = leads;
    if (!member->server().stopped()) CompareAtIndex(member.get());
    return;
  }
}

SimMember* SimCluster::Leader() {
  SimMember* leader = nullptr;
  uint64_t highest = 0;
  for (const auto& member : members_) {
    if (!member->running() || !member->server().is_leader()) continue;
    const uint64_t term = member->server().raft_term();
    if (term > highest) {
      highest = term;
      leader = member.get();
    }
  }
  return leader;
}

bool SimCluster::KnowsAll(SimMember* member) const {
  const server::LocalMember& local = member->server();
  return local.applied_index() == local.committed_index() &&
         local.applied_index() >= states_.rbegin()->first &&
         leaders_.rbegin()->second == member->index();
}

SimMember* SimCluster::MostAdvanced() {
  SimMember* best = nullptr;
  for (SimMember* const member : Active()) {
    if (!member->running()) continue;
    if (best == nullptr || member->server().applied_index() > best->server().applied_index()) {
      best = member;
    }
  }
  return best;
}

}  // namespace etcdd::sim
