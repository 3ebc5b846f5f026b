#include "tests/sim/sim_member.h"

#include <algorithm>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "server/base/check.h"
#include "server/base/metrics.h"
#include "server/http/peer_pages.h"
#include "server/images/receive_image.h"
#include "server/lifecycle/member_run.h"
#include "server/lifecycle/repair/repair.h"
#include "server/lifecycle/restart_loop.h"
#include "server/metrics/server_metrics.h"
#include "server/start/stop_reason.h"
#include "tests/sim/sim_host.h"

namespace etcdd::sim {
namespace {

constexpr char kJwtKeyFile[] = "/jwt.key";

std::vector<server::Url> Urls(const std::string& name, int port) {
  return {*server::ParseUrl(absl::StrCat("http://", name, ":", port))};
}

std::string TokenFlag(const RequestSettings& settings) {
  if (!settings.jwt) return "simple";
  return absl::StrCat("jwt,sign-method=HS256,priv-key=", kJwtKeyFile,
                      ",ttl=", absl::FormatDuration(settings.token_ttl));
}

void WriteJwtKey(testing::FaultFileSystem& files) {
  const auto file = files.Open(kJwtKeyFile, base::OpenMode::kTruncate);
  ETCDD_CHECK(file.ok() && (*file)->WriteAt(0, "the secret of all simulated members").ok());
  files.SyncAll();
}

}  // namespace

// What the daemon has for one run of its member.
struct SimMember::Run {
  Run(SimMember* member, server::RunHistory* history)
      : settings(member->settings_),
        config(member->config_),
        random(base::NewSeededRandom(member->random_->Next())),
        host(member, member->world_.scheduler, member->world_.network),
        wal(std::in_place, member->world_.scheduler, &member->clock_),
        background(std::in_place, member->world_.scheduler, &member->clock_),
        run(&config, Parts(member, history)) {}

  server::RunParts Parts(SimMember* member, server::RunHistory* history) {
    server::RunParts parts;
    parts.host = &host;
    parts.history = history;
    parts.server.strand = &host.loop();
    parts.server.wal_strand = &*wal;
    parts.server.background = &*background;
    parts.server.hasher = &*background;
    parts.server.clock = &member->clock_;
    parts.server.random = random.get();
    parts.server.metrics = &counts;
    parts.server.disk_free_bytes = [member] { return member->disk_.wal_free_bytes(); };
    parts.server.database_free_bytes = [member] { return member->disk_.database_free_bytes(); };
    parts.server.measure_disks = [] {};
    member->requests_.AddParts(settings.requests, &parts.server);
    parts.server.on_fatal = [this, member](const absl::Status& status) {
      end = status;
      member->Wake();
    };
    parts.server.on_removed = [member] { member->Wake(); };
    parts.open_backend = [member](const std::string& path) {
      return member->disk_.OpenBackend(path);
    };
    parts.receive_state = [](server::InstallOptions options, const raft::Snapshot& snapshot) {
      return server::ReceiveImage(std::move(options), snapshot.index);
    };
    parts.read_archive = settings.read_archive;
    parts.restore = settings.restore;
    parts.tune_log = [this](server::BootstrapOptions* options) {
      options->wal.segment_bytes = settings.segment_bytes;
      options->log = settings.log;
    };
    parts.tune_server = [this](server::EtcdServerOptions* options) {
      const uint32_t by_flag = options->store.compaction_step_revisions_max;
      options->store = settings.store;
      options->store.compaction_step_revisions_max = by_flag;
      options->short_range_keys_max = settings.short_range_keys_max;
      options->changes_at_once_max = settings.changes_at_once_max;
      options->compaction_pause_max = settings.compaction_pause_max;
      options->memory.pool_bytes = settings.pool_bytes;
    };
    if (settings.adjust_parts) settings.adjust_parts(&parts);
    return parts;
  }

  const MemberSettings settings;
  const server::Config config;
  const std::unique_ptr<base::Random> random;
  base::Metrics metrics;
  server::ServerMetrics counts{&metrics};
  SimHost host;
  std::optional<SimStrand> wal;
  std::optional<SimStrand> background;
  absl::Status end;
  server::MemberRun run;
  std::optional<http::PeerPages> pages;
};

SimMember::SimMember(World world, MemberSettings settings, uint64_t seed)
    : world_(std::move(world)),
      settings_(std::move(settings)),
      random_(base::NewSeededRandom(seed)),
      disk_(world_.scheduler, random_->Next()),
      clock_(world_.scheduler, {settings_.drift_ppm, absl::ZeroDuration()}) {
  server::Config& flags = settings_.flags;
  flags.name = absl::StrCat("m", settings_.index);
  flags.data_dir = kDataDir;
  flags.initial_advertise_peer_urls = Urls(flags.name, 2380);
  flags.advertise_client_urls = Urls(flags.name, 2379);
  peer_urls_ = server::UrlTexts(flags.initial_advertise_peer_urls);
  WriteJwtKey(disk_.files());
}

SimMember::~SimMember() {
  if (alive()) Kill();
}

// --- From outside --------------------------------------------------------------------------------

void SimMember::Start() {
  config_ = settings_.flags;
  config_.auth_token = TokenFlag(settings_.requests);
  config_.auth_token_ttl = settings_.requests.token_ttl;
  killed_ = false;
  reason_.clear();
  ETCDD_CHECK(!alive());
  process_.emplace([this](base::PausableWork& /*self*/) { exit_ = Main(); });
  Resume();
  ReportExit();
}

void SimMember::StartTool(std::function<absl::Status(server::Host&)> tool) {
  killed_ = false;
  ETCDD_CHECK(!alive());
  process_.emplace([this, tool = std::move(tool)](base::PausableWork& /*self*/) {
    SimHost host(this, world_.scheduler, world_.network);
    exit_ = tool(host);
    host.Disconnect();
  });
  Resume();
  ReportExit();
}

void SimMember::Wake() {
  world_.strand->Post([this, wake = ++wakes_] {
    if (wake != wakes_) return;
    Resume();
    ReportExit();
  });
}

void SimMember::Resume() {
  ETCDD_CHECK(alive());
  if (process_->Continue()) process_.reset();
}

void SimMember::ReportExit() {
  if (alive()) return;
  ++wakes_;
  world_.on_exit(this, exit_);
}

// What the process still does on its way out reaches neither disk nor network.
void SimMember::Kill() {
  disk_.Freeze();
  killed_ = true;
  Resume();
  ETCDD_CHECK(!alive());
  ++wakes_;
}

void SimMember::Crash(CrashKind kind) {
  Kill();
  if (kind == CrashKind::kKill) {
    disk_.KillProcess();
  } else {
    disk_.PowerOff();
  }
}

void SimMember::KeepWalFrom(uint64_t index) { run_->run.KeepWalFrom(index); }

bool SimMember::has_failed_over() const { return run_->run.has_failed_over(); }

void SimMember::Report(base::Conditions* out) const { run_->run.Report(out); }

void SimMember::SetPaused(bool paused) {
  ETCDD_CHECK(running());
  paused_ = paused;
  run_->host.SetPaused(paused);
  run_->wal->SetPaused(paused);
  run_->background->SetPaused(paused);
  requests_.SetPaused(paused);
  if (attachment_ != nullptr) attachment_->SetPaused(paused);
}

bool SimMember::has_damage_note() {
  return disk_.Exists(server::DamageNotePath(server::DataDir(kDataDir)));
}

// --- Within the process --------------------------------------------------------------------------

bool SimMember::Block() {
  if (!killed_) process_->Pause();
  return !killed_;
}

// The simulator exchanges a directory only while no process runs.
class SimMember::Process final : public server::MemberProcess {
 public:
  explicit Process(SimMember* member) : member_(*member) {}

  server::RunEnd RunOnce(server::RunHistory* history) override { return member_.RunOnce(history); }
  absl::StatusOr<server::DamagedPart> Repair(const server::Damage& damage) override {
    return member_.Repair(damage);
  }
  void WaitForSpace(const absl::Status& /*failure*/) override {
    SimHost(&member_, member_.world_.scheduler, member_.world_.network).Wait(absl::Seconds(1));
  }
  bool IsInterrupted() override { return member_.killed_; }
  bool HasLostDirectory() override { return false; }
  std::optional<server::Owner> OwnerOfNewDirectory() override { return std::nullopt; }
  void UseNewDirectory() override {}

 private:
  SimMember& member_;
};

absl::Status SimMember::Main() {
  Process process(this);
  return server::RunMember(config_, clock_, process).status;
}

server::RunEnd SimMember::RunOnce(server::RunHistory* history) {
  const size_t broken = CountBrokenSegments();
  Run run(this, history);
  run.end = run.run.Open();
  if (run.end.ok() && !killed_) {
    cut_torn_tail_ = CountBrokenSegments() > broken;
    Serve(run);
  }
  if (run.run.server() != nullptr) {
    ending_ = true;
    run.run.Stop(absl::UnavailableError("the process is gone"));
    ending_ = false;
  }
  run.host.Disconnect();
  run.wal.reset();
  run.background.reset();
  requests_.End();
  run.pages.reset();
  run.run.Close();
  return {run.end, run.run.damage()};
}

void SimMember::Serve(Run& run) {
  run_ = &run;
  reason_.clear();
  server_ = run.run.server();
  strand_ = &run.host.loop();
  id_ = server_->identity().member_id;
  ++life_;
  started_from_storage_ = server_->applied_index() > 0;
  requests_.Open(server_, strand_);
  StartRecorder(std::max<int64_t>(server_->store().compact_revision(), 1));
  if (settings_.attach) attachment_ = settings_.attach(this);
  strand_->Post([this, &run] {
    run.host.Receive(&server_->events());
    run.host.Serve(&run.pages.emplace(http::PeerPages::Parts{
        server_, &server_->members(), &server_->versions(), &server_->leases(),
        &server_->maintenance(), &server_->images(), &server_->overview(), &server_->top()}));
    run.run.Start([this] { ready_ = true; });
  });
  world_.on_running(this);
  Block();
  attachment_.reset();
  requests_.Close();
  recorder_.reset();
  run_ = nullptr;
  server_ = nullptr;
  strand_ = nullptr;
  paused_ = false;
  ready_ = false;
}

absl::StatusOr<server::DamagedPart> SimMember::Repair(const server::Damage& damage) {
  if (!damage.removed) world_.on_damage(this, damage);
  SimHost host(this, world_.scheduler, world_.network);
  server::InstallOptions receiving;
  receiving.open_backend = [this](const std::string& path) { return disk_.OpenBackend(path); };
  const absl::StatusOr<server::DamagedPart> part = repair::Repair(host, config_, damage, receiving);
  if (!part.ok() || killed_ || damage.removed) return part;
  if (*part == server::DamagedPart::kLog) {
    world_.on_repaired(this, Repaired::kLog);
  } else {
    world_.on_repaired(this,
                       host.connected() ? Repaired::kStorageFromOther : Repaired::kStorageFromLog);
  }
  return part;
}

// A start keeps a copy of the segment that it cuts.
size_t SimMember::CountBrokenSegments() {
  const auto names = disk_.List(server::DataDir(kDataDir).WalDir());
  if (!names.ok()) return 0;
  return static_cast<size_t>(std::count_if(names->begin(), names->end(), [](const auto& name) {
    return absl::EndsWith(name, ".broken");
  }));
}

void SimMember::StartRecorder(int64_t from) {
  recorder_ = std::make_unique<Recorder>(
      &server_->watch_hub(), from,
      [this](const etcdserverpb::WatchResponse& response) { OnRecorded(response); });
}

void SimMember::OnRecorded(const etcdserverpb::WatchResponse& response) {
  world_.on_recorded(this, response);
  if (!response.canceled()) return;
  // Compacted away before it was read. A stream must not be closed from within its own send.
  strand_->Post([this, from = response.compact_revision()] { StartRecorder(from); });
}

}  // namespace etcdd::sim
