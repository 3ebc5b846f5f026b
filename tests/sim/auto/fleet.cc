#include "tests/sim/auto/fleet.h"

#include <algorithm>
#include <cstdio>
#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/backup/restore.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "tests/sim/convergence.h"
#include "tests/sim/member_flags.h"

namespace etcdd::sim {
namespace {

constexpr absl::Duration kFleetTick = absl::Milliseconds(100);
// What the simulated archive holds: no keys, and this revision.
constexpr int64_t kRestoredRevision = 1'000'000;

bool Lists(SimMember* member, const std::vector<std::string>& urls) {
  return std::ranges::any_of(member->server().cluster().members(),
                             [&](const membership::Member& one) { return one.HasAnyOf(urls); });
}

}  // namespace

Fleet::Fleet(uint64_t seed, bool is_verbose)
    : scheduler_(seed),
      network_(&scheduler_, &world_, &trace_, random().Next()),
      has_archive_(random().Uniform(2) == 0) {
  if (is_verbose) trace_.set_printer([](const std::string& line) { std::puts(line.c_str()); });
  MemberSettings common = DrawCommonSettings(random());
  common.flags.pre_vote = true;
  common.flags.initial_cluster_state = "auto";
  common.flags.learners_max = random().Uniform(2) == 0 ? 1 : kMachines;
  if (random().Uniform(2) == 0) common.flags.join_secret = "sixteen bytes or more";
  if (seed % 2 == 0) common.flags.peer_tls.secrets = {"the new peer secret"};
  for (int index = 0; index <= kMachines; ++index) machines_.push_back(MakeMachine(index, common));
  Tick();
}

Fleet::~Fleet() {
  for (Machine& one : machines_) Crash(&one, CrashKind::kKill);
}

Machine Fleet::MakeMachine(int index, MemberSettings settings) {
  settings.index = index;
  // The cluster is in the middle of a rotation.
  std::vector<std::string>& secrets = settings.flags.peer_tls.secrets;
  if (!secrets.empty() && index % 2 == 0) secrets.insert(secrets.begin(), "the old peer secret");
  DrawSizes(random(), &settings);
  settings.read_archive = [this, index] {
    const bool is_filled =
        has_archive_ && (has_served() || is_restored_) && !machine(index).has_wrong_archive;
    return is_filled ? absl::AlreadyExistsError("a backup") : absl::OkStatus();
  };
  settings.restore = [this, index](const server::BootstrapOptions& cluster) {
    return Restore(machine(index).member.get(), cluster);
  };
  SimMember::World world;
  world.scheduler = &scheduler_;
  world.strand = &world_;
  world.network = &network_;
  world.on_running = [this](SimMember* member) {
    run_ids_.insert(member->id());
    trace_.Add(scheduler_.Now(),
               absl::StrCat(member->name(), " runs as ", base::LogId(member->id()), " of ",
                            base::LogId(member->server().identity().cluster_id)));
  };
  world.on_damage = [this](SimMember* member, const server::Damage& damage) {
    trace_.Add(scheduler_.Now(), absl::StrCat(member->name(), " finds damage: ", damage.found));
  };
  world.on_repaired = [](SimMember* member, Repaired) { member->disk().ForgetDamage(true); };
  world.on_exit = [this](SimMember* member, const absl::Status& status) { OnExit(member, status); };
  world.on_recorded = [](SimMember*, const etcdserverpb::WatchResponse&) {};
  return {std::make_unique<SimMember>(std::move(world), std::move(settings), random().Next())};
}

absl::Status Fleet::Restore(SimMember* member, const server::BootstrapOptions& cluster) {
  Note("a member restores", &machine(member->index()));
  backup::RestoreOptions options;
  options.name = cluster.name;
  options.peer_urls = cluster.peer_urls;
  options.others = cluster.others;
  options.member_id = cluster.member_id;
  options.bump_revisions = kRestoredRevision;
  backup::Offline offline;
  offline.fs = &member->disk();
  offline.clock = &member->clock();
  return backup::RestoreWith(
      offline, server::DataDir(kDataDir),
      [&](const std::string& path, backup::MakeMember make_member) -> absl::Status {
        ETCDD_ASSIGN_OR_RETURN(const auto backend, member->disk().OpenBackend(path));
        ETCDD_RETURN_IF_ERROR(make_member(options, *backend));
        return backend->Flush();
      });
}

void Fleet::Fail(const std::string& text) {
  if (failures_.empty()) failures_.push_back(text);
}

void Fleet::Note(const std::string& what, const Machine* machine) {
  trace_.Add(scheduler_.Now(),
             absl::StrCat("== ", what, machine == nullptr ? "" : ": " + machine->member->name()));
  trace_.Count("auto: " + what);
}

std::vector<Machine*> Fleet::Wanted() {
  std::vector<Machine*> wanted;
  for (Machine& one : machines_) {
    if (one.is_wanted) wanted.push_back(&one);
  }
  return wanted;
}

void Fleet::SetList(Machine* machine, int size) {
  auto& list = machine->member->settings().flags.initial_cluster;
  list.clear();
  for (int index = 0; index < size; ++index) {
    const server::Config& flags = this->machine(index).member->settings().flags;
    list.push_back({flags.name, flags.initial_advertise_peer_urls});
  }
}

// After a partition, a former leader may not know yet of its successor and of that one's writes.
SimMember* Fleet::Leader() {
  SimMember* leader = nullptr;
  for (const Machine& one : machines_) {
    if (!one.member->ready() || !one.member->server().is_leader()) continue;
    if (leader == nullptr || one.member->server().raft_term() > leader->server().raft_term()) {
      leader = one.member.get();
    }
  }
  return leader;
}

void Fleet::RunFor(absl::Duration duration) {
  RunUntil(duration, [] { return false; });
}

bool Fleet::RunUntil(absl::Duration at_most, const std::function<bool()>& done) {
  const absl::Duration end = scheduler_.Now() + at_most;
  while (failures_.empty() && !done()) {
    if (scheduler_.Now() >= end) return false;
    scheduler_.RunUntil(std::min(end, scheduler_.Now() + kFleetTick));
  }
  return failures_.empty();
}

void Fleet::Crash(Machine* machine, CrashKind kind) {
  if (machine->member->alive()) machine->member->Crash(kind);
}

void Fleet::LoseMember(Machine* machine) {
  Crash(machine, CrashKind::kKill);
  machine->is_weak = true;
  AllowRemoval(machine->member->id());
}

void Fleet::ExpectRestore() {
  cluster_id_ = 0;
  is_restored_ = true;
  revision_min_ = 0;
  acknowledged_.clear();
}

void Fleet::OnExit(SimMember* member, const absl::Status& status) {
  trace_.Add(scheduler_.Now(), absl::StrCat(member->name(), " stops: ", status.ToString()));
  if (member->disk().without_power()) {
    trace_.Count(member->life() == 0 ? "auto: power goes before the first run"
                                     : "auto: power goes in a write");
    return member->disk().PowerOff();
  }
  member->disk().KillProcess();
  if (machine(member->index()).may_stop) return trace_.Count("auto: a copy is refused");
  Fail(absl::StrCat(member->name(), " stops on a good disk: ", status.ToString()));
}

void Fleet::Tick() {
  world_.PostAfter(kFleetTick, [this] { Tick(); });
  for (Machine& one : machines_) {
    SimMember* const member = one.member.get();
    if (member->alive() && member->disk().without_power()) Crash(&one, CrashKind::kPowerOff);
    if (one.is_started && !member->alive() && random().Uniform(8) == 0) member->Start();
    if (member->running() && !one.is_apart) CheckMember(member);
    if (one.is_weak && one.is_wanted && IsKnownAsVoter(one)) one.is_weak = false;
  }
  if (random().Uniform(3) == 0) Write();
  if (random().Uniform(10) == 0) Read();
}

// A voter that has not applied the promotion may refuse its vote, and still count on a lost one.
bool Fleet::IsKnownAsVoter(const Machine& machine) {
  if (machine.is_apart || !machine.member->ready() || machine.member->server().is_learner())
    return false;
  return std::ranges::all_of(Wanted(), [&](const Machine* other) {
    return other->is_weak ||
           (other->member->running() &&
            std::ranges::count(other->member->server().cluster().Voters(), machine.member->id()));
  });
}

void Fleet::CheckMember(SimMember* member) {
  const membership::Cluster& cluster = member->server().cluster();
  if (member->ready()) {
    if (cluster_id_ == 0) cluster_id_ = cluster.cluster_id();
    if (cluster.cluster_id() != cluster_id_) Fail("two clusters serve; one on " + member->name());
    // Founders that crash before they save the id choose another one while they serve.
    if (member->server().is_learner() && !BootstrapIdOf(*member).known()) {
      Fail(member->name() + " has joined without a bootstrap id");
    }
    if (member->server().store().revision() < revision_min_)
      Fail(member->name() + " lacks the bump");
    if (is_restored_ && member->server().store().revision() < kRestoredRevision) {
      Fail(member->name() + " serves an empty store in place of the lost one");
    }
  }
  for (const uint64_t id : cluster.removed_ids()) {
    if (run_ids_.contains(id) && !lost_ids_.contains(id)) {
      Fail("a healthy member is removed: " + base::LogId(id));
    }
  }
  for (const Machine& one : machines_) {
    if (one.is_standby && one.member.get() == member && member->ready() &&
        !member->server().is_learner()) {
      Fail("a standby votes: " + member->name());
    }
    const bool is_out = one.is_stranger || cluster.IsRemoved(one.removed_id);
    if (!is_out || !Lists(member, one.member->peer_urls())) continue;
    Fail(absl::StrCat(one.is_stranger ? "a stranger" : "a removed member",
                      " is added: ", one.member->name()));
  }
}

void Fleet::Write() {
  const Machine& one = machine(static_cast<int>(random().Uniform(kMachines)));
  SimMember& member = *one.member;
  if (!member.ready() || !one.has_clients) return;
  etcdserverpb::PutRequest put;
  put.set_key(absl::StrCat("k", ++writes_));
  if (one.is_apart) written_apart_.insert(put.key());
  RequestOptions options;
  options.method = "/etcdserverpb.KV/Put";
  options.message = put.SerializeAsString();
  options.on_end = [this, &one, key = put.key(),
                    cluster_id = member.server().identity().cluster_id](const absl::Status& status,
                                                                        const Position&) {
    if (!status.ok() || cluster_id != cluster_id_ || one.is_apart) return;
    acknowledged_.insert(key);
    last_acknowledged_ = key;
  };
  member.requests().Start(std::move(options));
}

void Fleet::Read() {
  const Machine& one = machine(static_cast<int>(random().Uniform(kMachines)));
  if (!one.member->ready() || one.is_apart || !acknowledged_.contains(last_acknowledged_)) return;
  etcdserverpb::RangeRequest range;
  range.set_key(last_acknowledged_);
  RequestOptions options;
  options.method = "/etcdserverpb.KV/Range";
  options.message = range.SerializeAsString();
  options.on_message = [this, key = range.key()](const std::string& message, const Position&) {
    etcdserverpb::RangeResponse response;
    response.ParseFromString(message);
    if (response.kvs().empty()) Fail("an acknowledged write is lost to a read: " + key);
    trace_.Count("auto: checked reads");
  };
  one.member->requests().Start(std::move(options));
}

bool Fleet::IsAtFullStrength() {
  const std::vector<Machine*> wanted = Wanted();
  std::vector<uint64_t> standbys;
  for (const Machine& one : machines_) {
    if (!one.is_standby) continue;
    if (!one.member->ready()) return false;
    standbys.push_back(one.member->id());
  }
  std::ranges::sort(standbys);
  return has_served() && std::ranges::all_of(wanted, [&](const Machine* one) {
           if (one->is_weak || !one->member->ready()) return false;
           if (one->member->disk().without_power()) return false;
           const membership::Cluster& cluster = one->member->server().cluster();
           return cluster.Learners() == standbys && cluster.Voters().size() == wanted.size();
         });
}

void Fleet::CheckWrites() {
  for (const Machine* one : Wanted()) {
    std::set<std::string> missing = acknowledged_;
    etcdserverpb::RangeRequest range;
    range.set_key("k");
    range.set_range_end("l");
    // A read that fails is repeated.
    for (int tries = 0; tries < 5 && !missing.empty() && one->member->ready(); ++tries) {
      const auto response = std::make_shared<std::optional<etcdserverpb::RangeResponse>>();
      RequestOptions options;
      options.method = "/etcdserverpb.KV/Range";
      options.message = range.SerializeAsString();
      options.on_message = [response](const std::string& message, const Position&) {
        response->emplace().ParseFromString(message);
      };
      one->member->requests().Start(std::move(options));
      if (!RunUntil(absl::Seconds(5), [&] { return response->has_value(); })) continue;
      for (const mvccpb::KeyValue& pair : (*response)->kvs()) {
        missing.erase(pair.key());
        if (written_apart_.contains(pair.key())) Fail("two histories have merged: " + pair.key());
      }
    }
    if (missing.empty()) continue;
    Fail(absl::StrCat("an acknowledged write is lost on ", one->member->name(), ": ",
                      *missing.begin()));
  }
  trace_.Count("auto: acknowledged writes", static_cast<int64_t>(acknowledged_.size()));
}

}  // namespace etcdd::sim
