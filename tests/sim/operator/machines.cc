#include "tests/sim/operator/machines.h"

#include <cstdio>
#include <optional>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "mvcc/bolt/file_view.h"
#include "server/backup/archive/local_record.h"
#include "server/backup/replay/next_revision.h"
#include "server/backup/replay/recovery_plan.h"
#include "server/backup/replay/restore_member.h"
#include "server/backup/replay/timeline_order.h"
#include "server/base/check.h"
#include "server/base/status_macros.h"
#include "server/datadir/set_aside.h"
#include "server/lifecycle/failover/command.h"
#include "server/lifecycle/run_parts.h"
#include "server/member/status/overview.h"
#include "tests/sim/backup/sim_archiver.h"
#include "tests/sim/convergence.h"

namespace etcdd::sim {
namespace {

constexpr uint64_t kUsualBump = 1'000'000'000;
constexpr uint64_t kSegmentBytes = 16 << 10;

server::ArchiveReader ReaderOf(objects::MemoryBucket* bucket) {
  return [bucket](const server::HistoryQuery& query) {
    const auto store = bucket->Open();
    const archive::Catalog catalog = *archive::ReadCatalog(*store);
    return replay::WithTerms(*store, catalog, replay::FindHistory(catalog, query));
  };
}

backup::Offline OfflineOf(SimMember* member) {
  backup::Offline offline;
  offline.fs = &member->disk();
  offline.clock = &member->clock();
  return offline;
}

backup::RestoreOptions RestoreOptionsOf(SimMember* member, const std::vector<SimMember*>& listed) {
  backup::RestoreOptions options;
  options.name = member->name();
  options.peer_urls = member->peer_urls();
  options.cluster_token = member->settings().flags.initial_cluster_token;
  for (const SimMember* const other : listed) {
    if (other != member) options.others.push_back({0, other->name(), other->peer_urls(), {}});
  }
  return options;
}

}  // namespace

uint64_t HistoryOf(SimMember* member) {
  if (!member->running()) return 0;
  const membership::BootstrapId id = BootstrapIdOf(*member);
  return id.known() ? id.value : 0;
}

bool Leads(SimMember* member) {
  return member->ready() && !member->paused() && member->server().is_leader();
}

bool Holds(SimMember* member, const std::string& key) {
  const mvcc::Store& store = member->server().store();
  const auto record = store.GetAt(key, store.revision());
  return record.ok() && !record->empty();
}

bool Reports(SimMember* member, base::ConditionKind kind) {
  return member->running() && server::HasCondition(member->server().overview().last(), kind);
}

Machines::Machines(const Layout& layout, uint64_t seed, bool is_verbose)
    : layout_(layout),
      scheduler_(seed),
      network_(&scheduler_, &world_, &trace_, scheduler_.random().Next()),
      outputs_(static_cast<size_t>(layout.machines)) {
  if (is_verbose) trace_.set_printer([](const std::string& line) { std::puts(line.c_str()); });
  SimMember::World world;
  world.scheduler = &scheduler_;
  world.strand = &world_;
  world.network = &network_;
  world.on_running = [this](SimMember* member) {
    Note(member->name() + " runs");
    member->server().overview().SetHost({.report = [member](base::Conditions* out) {
      if (member->running()) member->Report(out);
    }});
  };
  world.on_damage = [this](SimMember* member, const server::Damage& damage) {
    Note(member->name() + " finds damage: " + damage.found);
  };
  world.on_repaired = [](SimMember*, Repaired) {};
  world.on_recorded = [](SimMember*, const etcdserverpb::WatchResponse&) {};
  world.on_exit = [this](SimMember* member, const absl::Status& status) {
    absl::StrAppend(&OutputOf(member), status.message());
    Note(member->name() + " ends: " + OutputOf(member));
    member->disk().KillProcess();
  };
  for (int index = 0; index < layout.machines; ++index) {
    members_.push_back(
        std::make_unique<SimMember>(world, SettingsOf(index), scheduler_.random().Next()));
    all_.push_back(members_.back().get());
    all_.back()->disk().set_preallocated_bytes_max(kSegmentBytes);
  }
  for (SimMember* const member : all_) SetList(member, /*lists_all=*/true);
}

Machines::~Machines() {
  for (SimMember* const member : all_) Stop(member);
}

MemberSettings Machines::SettingsOf(int index) {
  MemberSettings settings;
  settings.index = index;
  settings.segment_bytes = kSegmentBytes;
  server::Config& flags = settings.flags;
  flags.heartbeat_interval_ms = 200;
  flags.initial_cluster_token = "story";
  flags.standby = layout_.has_standbys && index >= layout_.main_site;
  flags.force_bump_revisions = kUsualBump;
  if (!layout_.has_archive) return settings;
  settings.adjust_parts = [this, index](server::RunParts* parts) {
    AddArchive(all_[static_cast<size_t>(index)], parts);
  };
  settings.attach = [this](SimMember* member) {
    const uint64_t fingerprint = 1 + static_cast<uint64_t>(member->index());
    return std::make_unique<SimArchiver>(
        &scheduler_, member, SimArchiver::Setup{{}, buckets_.back().Open(), fingerprint, nullptr});
  };
  return settings;
}

void Machines::AddArchive(SimMember* member, server::RunParts* parts) {
  parts->read_archived_history = ReaderOf(&buckets_.back());
  parts->read_archive = [this] {
    return Catalog().timelines.empty() ? absl::OkStatus() : absl::AlreadyExistsError("a backup");
  };
  parts->restore = [this, member](const server::BootstrapOptions& cluster) {
    const auto store = buckets_.back().Open();
    return replay::RestoreFounder(PlaceOf(member, store.get()), member->settings().flags, cluster);
  };
}

replay::ReplayOptions Machines::PlaceOf(SimMember* member, objects::ObjectStore* store) {
  replay::ReplayOptions place = ReplayInMemory(store, &member->disk(), &member->clock());
  place.open_backend = [member](const std::string& path, const mvcc::BackendMemory&) {
    return member->disk().OpenBackend(path);
  };
  return place;
}

bool Machines::RestoreFirstArchive(const std::vector<SimMember*>& members,
                                   const std::vector<SimMember*>& listed) {
  SimMember* const first = members.front();
  const auto store = buckets_.front().Open();
  const archive::Catalog catalog = *archive::ReadCatalog(*store);
  if (catalog.timelines.empty()) return false;
  const auto plan = replay::PlanRecovery(catalog, {.now = first->clock().Wall()});
  if (!plan.ok()) return false;
  const server::DataDir dir(kDataDir);
  const auto choose = [&](SimMember* member, std::optional<int64_t> given) {
    const auto disk = replay::ReadDiskRevisions(PlaceOf(member, store.get()), dir);
    return replay::ChooseRevision({.disk = disk, .archived = replay::HighestRevision(catalog)},
                                  given);
  };
  replay::RestorePoint point{plan->timeline, plan->target, *choose(first, std::nullopt)};
  for (SimMember* const member : members) {
    // A refusal names the revision with which the operator begins again.
    if (!choose(member, point.raise_to).ok()) point.raise_to = *choose(member, std::nullopt);
  }
  for (SimMember* const member : members) {
    const auto aside = server::ReplaceMember(member->disk(), dir, [&](const server::DataDir& made) {
      return replay::RestoreMember(point, PlaceOf(member, store.get()), OfflineOf(member),
                                   RestoreOptionsOf(member, listed), made)
          .status();
    });
    ETCDD_CHECK_MSG(aside.ok(), aside.status().ToString());
  }
  return true;
}

void Machines::RestoreSnapshot(SimMember* member, const mvcc::Backend& snapshot,
                               const std::vector<SimMember*>& listed) {
  const auto make_backend = [&](const std::string& path,
                                backup::MakeMember make_member) -> absl::Status {
    ETCDD_ASSIGN_OR_RETURN(const auto backend, member->disk().OpenBackend(path));
    ETCDD_RETURN_IF_ERROR(bolt::CopyView(*snapshot.NewView(), *backend, absl::OkStatus));
    ETCDD_RETURN_IF_ERROR(make_member(RestoreOptionsOf(member, listed), *backend));
    ETCDD_RETURN_IF_ERROR(backend->Flush());
    return member->disk().SyncDir(path);
  };
  const auto aside = server::ReplaceMember(
      member->disk(), server::DataDir(kDataDir), [&](const server::DataDir& made) {
        return backup::RestoreWith(OfflineOf(member), made, make_backend);
      });
  ETCDD_CHECK_MSG(aside.ok(), aside.status().ToString());
}

archive::DryRun Machines::DryRunOf(SimMember* member) {
  archive::Expectation expected;
  expected.now = member->clock().Wall();
  const auto record = archive::ReadLocalRecord(member->disk(), server::DataDir(kDataDir).SnapDir());
  if (record.has_value()) expected.recorded_timeline = record->timeline;
  return archive::MakeDryRun(*buckets_.back().Open(), expected);
}

archive::Catalog Machines::Catalog() { return *archive::ReadCatalog(*buckets_.back().Open()); }

void Machines::SetList(SimMember* member, bool lists_all) {
  SetList(member, lists_all ? "auto" : "new", lists_all ? all_ : std::vector{member});
}

void Machines::SetList(SimMember* member, const char* state,
                       const std::vector<SimMember*>& listed) {
  server::Config& flags = member->settings().flags;
  flags.initial_cluster_state = state;
  flags.initial_cluster.clear();
  for (SimMember* const one : listed) {
    flags.initial_cluster.push_back(
        {one->name(), one->settings().flags.initial_advertise_peer_urls});
  }
}

void Machines::MakeStranger(SimMember* member) {
  MemberSettings& settings = member->settings();
  settings.flags.name = absl::StrCat("stranger", member->index());
  settings.flags.initial_cluster_token = "strangers";
  settings.adjust_parts = nullptr;
  settings.attach = nullptr;
}

void Machines::Stop(SimMember* member) {
  OutputOf(member).clear();
  if (!member->alive()) return;
  member->Crash(scheduler_.random().Uniform(2) == 0 ? CrashKind::kKill : CrashKind::kPowerOff);
}

void Machines::SetAside(SimMember* member) {
  const auto aside = server::SetAsideMember(member->disk(), server::DataDir(kDataDir));
  ETCDD_CHECK_MSG(aside.ok(), aside.status().ToString());
}

void Machines::StartFailover(SimMember* member, bool ignores_archive) {
  member->StartTool([this, member, ignores_archive](server::Host& host) {
    server::FailoverRequest request;
    request.bump_revisions = kUsualBump;
    request.gives_up_others = ignores_archive;
    request.set_aside_revision =
        replay::ReadDiskRevisions(PlaceOf(member, nullptr), server::DataDir(kDataDir)).set_aside;
    if (layout_.has_archive) request.read_archive = ReaderOf(&buckets_.back());
    return server::RunFailoverCommand(
        host, member->settings().flags, request,
        {{},
         [member](const std::string& path) { return member->disk().OpenBackend(path); },
         [this, member](const std::string& line) { OutputOf(member) += line + "\n"; }});
  });
}

void Machines::Call(SimMember* member, const char* method, const std::string& request,
                    std::function<void(const std::string&)> on_reply) {
  RequestOptions options;
  options.method = method;
  options.message = request;
  options.on_message = [on_reply = std::move(on_reply)](const std::string& message,
                                                        const Position&) { on_reply(message); };
  member->requests().Start(std::move(options));
}

void Machines::Put(SimMember* member, const std::string& key,
                   std::function<void(int64_t)> acknowledged) {
  etcdserverpb::PutRequest put;
  put.set_key(key);
  Call(member, "/etcdserverpb.KV/Put", put.SerializeAsString(),
       [acknowledged = std::move(acknowledged)](const std::string& message) {
         etcdserverpb::PutResponse response;
         ETCDD_CHECK(response.ParseFromString(message));
         acknowledged(response.header().revision());
       });
}

bool Machines::AreLinked(const SimMember* a, const SimMember* b) const {
  return !network_.IsCut(a->index(), b->index());
}

bool Machines::Says(const SimMember* member, const std::string& words) const {
  return absl::StrContains(TextOf(member), words);
}

std::string Machines::TextOf(const SimMember* member) const {
  return member->alive() ? member->reason() : outputs_[static_cast<size_t>(member->index())];
}

std::string& Machines::OutputOf(const SimMember* member) {
  return outputs_[static_cast<size_t>(member->index())];
}

}  // namespace etcdd::sim
