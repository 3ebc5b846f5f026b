#include "tests/sim/operator/machines.h"

#include <cstdio>
#include <optional>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "server/backup/archive/local_record.h"
#include "server/backup/replay/next_revision.h"
#include "server/backup/replay/recovery_plan.h"
#include "server/backup/replay/restore_member.h"
#include "server/backup/replay/timeline_order.h"
#include "server/base/check.h"
#include "server/datadir/set_aside.h"
#include "server/lifecycle/failover/command.h"
#include "server/lifecycle/run_parts.h"
#include "server/start/join.h"
#include "tests/sim/backup/sim_archiver.h"

namespace etcdd::sim {
namespace {

constexpr uint64_t kUsualBump = 1'000'000'000;

server::ArchiveReader ReaderOf(objects::MemoryBucket* bucket) {
  return [bucket](const server::HistoryQuery& query) {
    const auto store = bucket->Open();
    const archive::Catalog catalog = *archive::ReadCatalog(*store);
    return replay::WithTerms(*store, catalog, replay::FindHistory(catalog, query));
  };
}

}  // namespace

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
  world.on_running = [this](SimMember* member) { Note(member->name() + " runs"); };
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
  }
  for (SimMember* const member : all_) SetList(member, /*lists_all=*/true);
}

Machines::~Machines() {
  for (SimMember* const member : all_) Stop(member);
}

MemberSettings Machines::SettingsOf(int index) {
  MemberSettings settings;
  settings.index = index;
  settings.segment_bytes = 16 << 10;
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

bool Machines::RestoreFirstArchive(SimMember* first) {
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
  for (SimMember* const member : all_) {
    // A refusal names the revision with which the operator begins again.
    if (!choose(member, point.raise_to).ok()) point.raise_to = *choose(member, std::nullopt);
  }
  for (SimMember* const member : all_) {
    const server::Config& flags = member->settings().flags;
    backup::Offline offline;
    offline.fs = &member->disk();
    offline.clock = &member->clock();
    backup::RestoreOptions options;
    options.name = flags.name;
    options.peer_urls = member->peer_urls();
    options.others = server::OtherMembers(flags);
    const auto aside = server::ReplaceMember(member->disk(), dir, [&](const server::DataDir& made) {
      return replay::RestoreMember(point, PlaceOf(member, store.get()), offline, options, made)
          .status();
    });
    ETCDD_CHECK_MSG(aside.ok(), aside.status().ToString());
  }
  return true;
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
  server::Config& flags = member->settings().flags;
  flags.initial_cluster_state = lists_all ? "auto" : "new";
  flags.initial_cluster.clear();
  for (SimMember* const one : all_) {
    if (!lists_all && one != member) continue;
    flags.initial_cluster.push_back(
        {one->name(), one->settings().flags.initial_advertise_peer_urls});
  }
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
