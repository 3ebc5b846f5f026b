#include "server/daemon/daemon.h"

#include <signal.h>

#include <cstdlib>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/synchronization/notification.h"
#include "mvcc/backend/rocks_backend.h"
#include "server/backup/interop/import_etcd.h"
#include "server/backup/interop/receive_database.h"
#include "server/base/clock.h"
#include "server/base/disk/files.h"
#include "server/base/disk/held_paths.h"
#include "server/base/disk/volume.h"
#include "server/base/failpoint.h"
#include "server/base/file_system.h"
#include "server/base/log.h"
#include "server/base/metrics.h"
#include "server/base/random.h"
#include "server/base/recent_clock.h"
#include "server/base/status_macros.h"
#include "server/base/strand.h"
#include "server/config/backend_dir.h"
#include "server/config/data_dir.h"
#include "server/daemon/archive_start.h"
#include "server/daemon/audit_log.h"
#include "server/daemon/backup.h"
#include "server/daemon/clients.h"
#include "server/daemon/directory_watch.h"
#include "server/daemon/disk_space.h"
#include "server/daemon/health/backup_report.h"
#include "server/daemon/health/dial_check.h"
#include "server/daemon/health/disk_loss.h"
#include "server/daemon/health/recent_events.h"
#include "server/daemon/health/restart_record.h"
#include "server/daemon/health/settings_report.h"
#include "server/daemon/health/settings_watch.h"
#include "server/daemon/health/storage_report.h"
#include "server/daemon/host.h"
#include "server/daemon/memory.h"
#include "server/daemon/probe_server.h"
#include "server/daemon/root_user.h"
#include "server/daemon/shared_blocks.h"
#include "server/daemon/space_wait.h"
#include "server/daemon/start_line.h"
#include "server/daemon/take_over.h"
#include "server/daemon/threads.h"
#include "server/daemon/tracing.h"
#include "server/daemon/upkeep.h"
#include "server/datadir/missing_mount.h"
#include "server/datadir/own_dir.h"
#include "server/datadir/reuse_note.h"
#include "server/datadir/set_aside.h"
#include "server/discovery/discovery.h"
#include "server/health/remedies.h"
#include "server/lifecycle/member_run.h"
#include "server/lifecycle/options.h"
#include "server/lifecycle/repair/repair.h"
#include "server/lifecycle/restart_loop.h"
#include "server/member/admission/no_space_alarm.h"
#include "server/member/cluster/leader_priority.h"
#include "server/member/etcd_server.h"
#include "server/member/status/overview.h"
#include "server/metrics/server_metrics.h"
#include "server/net/event_loop.h"
#include "server/os/process_metrics.h"
#include "server/process/processors.h"
#include "server/process/service_manager.h"
#include "server/process/signals.h"
#include "server/process/system.h"
#include "server/rpc/services.h"
#include "server/start/stop_reason.h"

namespace etcdd::server {
namespace {

// In place of a signal: the process stops because its directory is not its own any more.
constexpr int kDirectoryLost = -1;
// EX_CONFIG. The unit for systemd does not restart after it: on an empty directory the member would
// begin a new cluster.
constexpr int kDirectoryLostExitCode = 78;
// Whoever exchanges a directory may need several commands for it.
constexpr absl::Duration kNewDirectoryDelay = absl::Seconds(1);
// A backend that only loads a snapshot writes past its memtables, and serves no reads.
constexpr mvcc::BackendMemory kLoadingMemory{1 << 20, 1 << 20};

// Has the process stop, with no repair, unless `lost` is OK.
void StopIfLost(const absl::Status& lost, int* stop_signal) {
  if (lost.ok() || std::exchange(*stop_signal, kDirectoryLost) == kDirectoryLost) return;
  ETCDD_LOG(
      kFatal, "this member has lost its directory and stops",
      {{"error",
        absl::StrCat(lost.message(),
                     " while the member ran. It wrote nothing into another directory. Put its "
                     "files back, and start it again; if they are lost, see "
                     "docs/reference/data-directory.md")}});
}

// One run of the member, with real threads and sockets.
class Daemon {
 public:
  // `stop_signal` gets the signal that asks the process to stop.
  Daemon(const Config& config, std::shared_ptr<base::HeldPaths> held, RunHistory* history,
         int* stop_signal)
      : flags_(config),
        dir_(config.data_dir, config.wal_dir),
        held_(std::move(held)),
        history_(history),
        stop_signal_(*stop_signal) {
    metrics_.AddGaugeFunction(
        "etcdd_member_replaced_timestamp_seconds",
        "When this process started without data and replaced its member; 0: it has not.", {},
        [history] { return static_cast<double>(absl::ToUnixSeconds(history->replaced_at)); });
    for (const auto& [name, count] :
         {std::pair("storage", history->storage_repairs), std::pair("log", history->log_repairs)}) {
      metrics_
          .AddCounter("etcdd_healed_total",
                      "How often files were found damaged and replaced with the others' help.",
                      {{"part", name}})
          .Add(count);
    }
  }

  RunEnd Run() {
    if (const absl::Status opened = Open(); !opened.ok()) return EndFailedStart(opened);
    restarts_.RecordStart(clock_.Wall());
    Serve();
    // The watch may not have seen a loss yet. Close writes, and a failure would lead to a repair.
    StopIfLost(held_->Check(), &stop_signal_);
    const bool is_planned = failure_.ok() || IsRestart(failure_) || IsDiskFull(failure_);
    if (stop_signal_ != kDirectoryLost && is_planned) restarts_.RecordPlannedStop();
    Close();
    return {failure_, run_->damage()};
  }

 private:
  RunEnd EndFailedStart(const absl::Status& error) {
    StopIfLost(held_->Check(), &stop_signal_);
    const bool access_refused = IsAccessRefused(error, dir_);
    // After a failed take-over, the operator may want to start etcd again.
    RunEnd end{access_refused ? WithOwnerAdvice(error, dir_) : error, {}, take_over_failed_};
    if (server_ != nullptr) Close();
    if (stop_signal_ != 0) return {};
    if (run_.has_value() && !access_refused) end.damage = run_->damage();
    if (IsRestart(error)) {
      ETCDD_LOG(kWarn, "this member restarts", {base::LogField(error)});
    } else if (!end.damage.has_value() && (end.is_final || !IsDiskFull(error))) {
      ETCDD_LOG(kFatal, "discovery failed", {base::LogField(end.status)});
    }
    return end;
  }

  absl::Status Open() {
    LogStartLine(flags_, dir_);
    SetServiceStatus("this member locks and opens its data directory");
    ETCDD_RETURN_IF_ERROR(CheckDisksAreMounted(*fs_, dir_));
    memory_.Log();
    memory_.WarnOfRequestLimit(flags_);
    ETCDD_ASSIGN_OR_RETURN(connections_max_, MakeRoomForConnections());
    if (config_.memory_lock) ETCDD_RETURN_IF_ERROR(LockMemory());
    ETCDD_RETURN_IF_ERROR(backup_.Open());
    ETCDD_RETURN_IF_ERROR(backup::FinishTakeOver(*fs_, dir_));
    if (config_.backup.restores_if_empty) {
      const std::string mark = BlockedRestorePath(dir_);
      if (fs_->Exists(mark)) ETCDD_RETURN_IF_ERROR(base::RemoveDurably(*fs_, mark));
    } else if (config_.initial_cluster_state != "existing") {
      ETCDD_RETURN_IF_ERROR(backup::CheckNoRestoreWasBlocked(*fs_, dir_, config_.IsAuto()));
    }
    ShareHeapWith(*background_);  // it loads images; this thread becomes the loop's
    ETCDD_RETURN_IF_ERROR(run_.emplace(&config_, PartsOfRun()).Open());
    server_ = run_->server();
    reuse_note_ = AnnounceRevisionReuse(*fs_, dir_, clock_.Wall());
    OpenServices();
    ETCDD_RETURN_IF_ERROR(
        audit_log_.Open(config_.audit_log, fs_.get(), server_, dispatcher_.get()));
    // BOOT-060: nobody is served before.
    const bool check = run_->restarted() && config_.features.initial_corrupt_check;
    return check ? CheckAtStart() : absl::OkStatus();
  }

  // Turns the loop until the others' hashes are there. An error: this member must not serve.
  absl::Status CheckAtStart() {
    constexpr absl::Duration kCheckTurnMax = absl::Milliseconds(100);
    SetServiceStatus("this member compares its data with that of the other members");
    std::optional<absl::Status> checked;
    corruption_checker_->CheckAtStart([&checked](absl::Status status) { checked = status; });
    while (!checked.has_value()) loop_.RunTurn(kCheckTurnMax);
    return *checked;
  }

  RunParts PartsOfRun() {
    RunParts parts;
    parts.host = &host_;
    parts.history = history_;
    parts.server = ServerParts();
    parts.wal_background = wal_background_.get();
    parts.memory = memory_.budget();
    parts.open_backend = [this](const std::string& path) {
      const MemoryBudget memory = memory_.budget();
      return mvcc::OpenRocksBackend(
          path, {memory.block_cache_bytes, memory.write_buffer_bytes}, held_,
          config_.quota_backend_bytes,
          BytesToEndAlarm(config_.quota_backend_bytes, config_.request_bytes_max));
    };
    parts.receive_state = [](InstallOptions options, const raft::Snapshot& snapshot) {
      options.free_bytes = base::VolumeFreeBytes;
      return backup::ReceiveState(std::move(options), snapshot);
    };
    parts.take_over = [this, open_backend = parts.open_backend] {
      auto release = TakeOverDataDir(host_, config_, open_backend, &probes_);
      take_over_failed_ = !release.ok();
      return release;
    };
    parts.read_archive = [this] { return ReadArchive(host_, config_.backup); };
    parts.read_archived_history = NewArchiveReader(&host_, config_.backup);
    parts.restore = [this](const BootstrapOptions& cluster) {
      return RestoreArchive(host_, config_, cluster, memory_.budget().limit_bytes);
    };
    parts.listen = [this] {
      probes_.Close();
      return clients_.Listen(fs_.get(), config_, connections_max_, &memory_.clients());
    };
    if (discovery::Wanted(config_)) parts.discover = [this] { return Discover(); };
    return parts;
  }

  absl::StatusOr<Config> Discover() {
    const auto given_up = std::make_shared<absl::Notification>();
    absl::StatusOr<Config> found = host_.Await<Config>([config = config_, given_up] {
      return discovery::Discover(config, [&given_up](absl::Duration at_most) {
        return given_up->WaitForNotificationWithTimeout(at_most);
      });
    });
    given_up->Notify();
    return found;
  }

  EtcdServer::Parts ServerParts() {
    EtcdServer::Parts parts;
    parts.strand = &loop_;
    parts.wal_strand = wal_strand_.get();
    parts.quick_wal = &loop_.between_turns();
    parts.background = background_.get();
    parts.hasher = readers_->hashes();
    parts.reader = readers_->ranges();
    parts.txn_reader = readers_->txns();
    parts.decider = readers_->decider();
    parts.cold_reader = readers_->cold();
    parts.history = readers_->history();
    parts.processors = UsableProcessors();
    parts.passwords = passwords_.get();
    parts.clock = &clock_;
    parts.random = random_.get();
    parts.metrics = &counts_;
    parts.progress = tracing_.observer();
    parts.clients = &memory_.clients();
    parts.process_bytes = [this] { return AnonymousBytes(*fs_); };
    parts.disk_free_bytes = [this] { return wal_space_.free_bytes(); };
    parts.database_free_bytes = [this] { return data_space_.free_bytes(); };
    parts.wal_shares_blocks = [this] { return shared_blocks_.any(); };
    parts.measure_disks = [this] {
      wal_space_.Measure();
      data_space_.Measure();
    };
    parts.on_fatal = [this](const absl::Status& status) {
      failure_ = status;
      loop_.Stop();
    };
    parts.on_removed = [this] { loop_.Stop(); };
    return parts;
  }

  void OpenServices() {
    LogQuota(config_.quota_backend_bytes);
    memory_.Govern(server_, &loop_);
    dispatcher_ = rpc::MakeServices({server_, readers_->hashes(), &clock_});
    tracing_.Attach(dispatcher_.get());
    dispatcher_->TimeCalls(&clock_, config_.warning_unary_request_duration,
                           config_.metrics_extensive);
    clients_.Open(server_, dispatcher_.get());
    server_->overview().SetHost({[this] { return dispatcher_->calls(); },
                                 [this](v1::Vitals* vitals) { AddVitals(vitals); },
                                 [this](base::Conditions* out) { Report(out); },
                                 config_.auto_compaction_period > absl::ZeroDuration() ||
                                     config_.auto_compaction_revisions > 0 ||
                                     config_.auto_compaction_retention_min > absl::ZeroDuration(),
                                 [this] {
                                   backup_.CheckAgain();
                                   dials_.CheckAgain();
                                 },
                                 SetupToTell(config_)});
    AddFeatureGauges(config_.features, &metrics_);
    os::AddProcessMetrics(&metrics_);
    memory_.AddMetrics(server_, &metrics_);
    Maintenance* const maintenance = &server_->maintenance();
    auto_compactor_ = NewAutoCompactor(config_, server_, maintenance, &server_->overview().facts(),
                                       fs_.get(), background_.get());
    corruption_checker_ = NewCorruptionChecker(config_, server_, maintenance, host_.peer_client());
  }

  void AddVitals(v1::Vitals* vitals) {
    vitals->set_memory_bytes(AnonymousBytes(*fs_));
    vitals->set_memory_limit_bytes(memory_.budget().limit_bytes);
    vitals->set_run_id(run_id_);
    events_.Update({clock_.Monotonic(), counts_.leader_changes.value(), server_->raft_term(),
                    server_->overview().disk_stalls()});
    *vitals->mutable_last_hour() = events_.Sum();
    restarts_.AddCounts(clock_.Wall(), vitals->mutable_last_hour());
    *vitals->mutable_key_history() = MeasureKeyHistory(server_->store());
    dials_.AddVitals(server_->cluster(), vitals);
    const SettingsFiles& files = settings_watch_.Latest();
    vitals->set_settings_time_ms(absl::ToUnixMillis(settings_watch_.read_at()));
    AddSettings(config_, files, *server_, vitals);
    AddNotes(config_, files, *server_, history_->replaced_at, vitals);
    if (const auto note = reuse_note_.TextAt(clock_.Wall())) vitals->add_notes(*note);
    if (const auto note = auto_compactor_->Note()) vitals->add_notes(*note);
    for (const std::string& note : dispatcher_->authorizer().Notes()) vitals->add_notes(note);
    if (const auto backup = backup_.status()) ReportBackup(*backup, config_.backup, vitals);
    // Until then its list of members may be an old one.
    if (!server_->ready() || server_->stopped()) {
      *vitals->mutable_rejoin() = RejoinAnswer(v1::Rejoin::UNKNOWN, "it is starting or stopping");
      return;
    }
    AddAdmissions(server_, &server_->members(), &server_->versions(), vitals);
    *vitals->mutable_rejoin() =
        disk_loss_.Forecast(server_->cluster(), vitals->bootstrap_id(), files);
    if (vitals->rejoin().answer() == v1::Rejoin::YES && !settings_watch_.IsRecent()) {
      *vitals->mutable_rejoin() = RejoinAnswer(v1::Rejoin::UNKNOWN, kSettingsNotRead);
    }
  }

  void Report(base::Conditions* out) {
    wal_space_.Report(/*spare_bytes=*/0, out);
    // An image from the leader is loaded beside the old storage. It brings no garbage.
    data_space_.Report(server_->overview().facts().SnapshotBytesFor(
                           server_->identity().member_id, server_->backend().SizeInUseBytes()),
                       out);
    host_.Report(out);
    run_->Report(out);
    disk_loss_.Report(out);
    restarts_.Report(clock_.Wall(), out);
    events_.Report(out);
    ReportSettings(config_, settings_watch_.Latest(), *server_, out);
    clients_.Report(out);
    dispatcher_->authorizer().Report(out);
    audit_log_.Report(out);
    backup_.Report(out);
    if (config_.backup.is_read_only) {
      out->push_back({base::ConditionKind::kBackupBehind,
                      "this member has --backup-read-only, which is only for rehearsals"});
    }
  }

  void Serve() {
    SignalWatcher signals(&loop_, [this](int number) { BeginStop(number); });
    wal_space_.Start();
    data_space_.Start();
    shared_blocks_.Start();
    backup_.Start(&*run_);
    host_.Serve(server_);
    for (const Url& url : config_.listen_peer_urls) {
      ETCDD_LOG(kInfo, "serving peer traffic", {{"address", url.ToString()}});
    }
    run_->Start([this] {
      if (config_.root_password.empty()) return ServeClients();
      EnableAuthentication(server_, &server_->users(), config_.root_password,
                           [this] { ServeClients(); });
    });
    serving_ = true;
    ShowWaitForCluster();
    loop_.Run();
  }

  void ShowWaitForCluster() {
    if (server_->ready()) return;
    SetServiceStatus(server_->has_leader()
                         ? "this member has found the leader, and catches up with it"
                         : "this member waits for a quorum: a majority of the voters must run and "
                           "reach each other at their peer URLs");
    loop_.PostAfter(absl::Seconds(1), [this] { ShowWaitForCluster(); });
  }

  void ServeClients() {
    if (stop_signal_ != 0) return;  // asked to stop before it was ready
    ETCDD_LOG(kInfo, "ready to serve client requests");
    WarnIfAlone();
    auto_compactor_->Start();
    corruption_checker_->Start();
    clients_.Serve();
    TellReady();
  }

  // At once: a write that is acknowledged now is lost at the next start.
  void OnDirectoryLost() {
    StopIfLost(held_->lost(), &stop_signal_);
    if (serving_) End();
  }

  // Members that each ran alone first are separate clusters, whatever their flags say later.
  void WarnIfAlone() const {
    if (config_.initial_cluster.size() < 2 || server_->cluster().members().size() > 1) return;
    ETCDD_LOG(kWarn,
              "--initial-cluster names other members, but the data directory holds a cluster of "
              "one; the flag counts only with an empty data directory",
              {{"data-dir", dir_.root()}});
  }

  static void TellReady() {
    ETCDD_LOG(kInfo, "notifying init daemon");
    SetServiceStatus("");
    NotifyServiceManager("READY=1", [](const absl::Status& told) {
      if (told.ok()) {
        ETCDD_LOG(kInfo, "successfully notified init daemon");
      } else {
        ETCDD_LOG(kError, "failed to notify systemd for readiness", {base::LogField(told)});
      }
    });
  }

  void BeginStop(int signal_number) {
    if (std::exchange(stop_signal_, signal_number) != 0) return;
    NotifyServiceManager("STOPPING=1", [](const absl::Status&) {});
    auto_compactor_->Stop();
    corruption_checker_->Stop();
    server_->leader_priority().Stop();
    clients_.Drain(server_->options().RequestTimeout(), [this] {
      server_->leadership().HandOver([this] { backup_.Finish([this] { End(); }); });
    });
  }

  void End() {
    server_->Stop(absl::UnavailableError("etcdserver: server stopped"));
    loop_.Stop();
  }

  // Threads first: what they may still run uses the server. Then the connections, whose streams
  // use the hub; the server and its WAL; the backend last.
  void Close() {
    run_->Stop(absl::UnavailableError("etcdserver: server stopped"));
    backup_.Close();
    memory_.Stop();
    host_.JoinThreads();
    wal_strand_.reset();
    background_.reset();
    readers_.reset();
    passwords_.reset();
    clients_.Close();
    audit_log_.Close();
    host_.Disconnect();
    run_->Close();
    wal_background_.reset();
    ETCDD_LOG(kInfo, "closed etcd server", {{"name", config_.name}, {"data-dir", dir_.root()}});
  }

  const Config& flags_;
  const DataDir dir_;
  const std::shared_ptr<base::HeldPaths> held_;
  RunHistory* const history_;
  int& stop_signal_;
  const std::unique_ptr<base::Clock> system_clock_ = base::NewSystemClock();
  const base::RecentClock clock_{system_clock_.get()};
  const std::unique_ptr<base::Random> random_ = base::NewSystemRandom();
  const std::unique_ptr<base::FileSystem> fs_ = base::NewPosixFileSystem(held_);
  const uint64_t run_id_ = random_->Next();
  base::Metrics metrics_;
  ServerMetrics counts_{&metrics_};
  DaemonTracing tracing_{flags_, *fs_, system_clock_.get(), &metrics_};
  DaemonMemory memory_{*fs_, flags_};
  const Config config_ = memory_.WithRequestLimit(flags_);
  net::EventLoop loop_{&clock_};
  std::unique_ptr<base::Strand> wal_strand_ = base::NewThreadStrand("etcdd-wal");
  std::unique_ptr<base::Strand> wal_background_ = base::NewThreadStrand("etcdd-walnext");
  std::unique_ptr<base::Strand> background_ = NewPatientStrand("etcdd-backgrnd");
  std::unique_ptr<Readers> readers_ = std::make_unique<Readers>(memory_.budget());
  std::unique_ptr<base::Strand> passwords_ = base::NewThreadStrand("etcdd-passwords");
  const std::unique_ptr<net::IoThreads> io_threads_ =
      StartIoThreads(config_.io_threads, &loop_, &metrics_);
  ProbeServer probes_{&config_, system_clock_.get()};
  DaemonHost host_{
      {fs_.get(), &clock_, &loop_, &metrics_, &stop_signal_, &probes_, io_threads_.get()}};
  DiskLossForecast disk_loss_{&config_, host_.peer_client(), &clock_};
  DialCheck dials_{[this](uint64_t id) { return host_.NewPeerClient(id); }, &clock_,
                   config_.timeouts().Dial()};
  RestartRecord restarts_{fs_.get(), dir_.LockFile()};
  RecentEvents events_{&counts_.wal_sync_seconds, clock_.Monotonic()};
  SettingsWatch settings_watch_{&config_, &clock_, &loop_};
  DiskSpace wal_space_{&loop_, dir_.WalDir()};
  DiskSpace data_space_{&loop_, BackendHome(*fs_, dir_.SnapDir())};
  SharedBlocks shared_blocks_{&loop_, dir_};
  DirectoryWatch directory_watch_{&loop_, held_, [this] { OnDirectoryLost(); }};
  size_t connections_max_ = 0;
  ReuseNote reuse_note_;
  std::optional<MemberRun> run_;
  EtcdServer* server_ = nullptr;  // the run's, until Close
  std::unique_ptr<rpc::ServiceDispatcher> dispatcher_;
  DaemonClients clients_{&loop_, &clock_, readers_->json(), io_threads_.get()};
  std::unique_ptr<AutoCompactor> auto_compactor_;
  std::unique_ptr<CorruptionChecker> corruption_checker_;
  DaemonBackup backup_{{&config_, &loop_, background_.get(), &clock_, random_.get(), fs_.get(),
                        &metrics_, &memory_}};
  DaemonAuditLog audit_log_;
  bool take_over_failed_ = false;
  bool serving_ = false;
  absl::Status failure_;
};

absl::StatusOr<DamagedPart> RepairFiles(const Config& config, const Damage& damage,
                                        const std::shared_ptr<base::HeldPaths>& held,
                                        const base::Clock& clock, int* stop_signal) {
  const std::unique_ptr<base::FileSystem> fs = base::NewPosixFileSystem(held);
  base::Metrics metrics;
  net::EventLoop loop(&clock);
  ProbeServer probes(&config, &clock);
  probes.Show("this member checks its files");
  DaemonHost host({fs.get(), &clock, &loop, &metrics, stop_signal, &probes});
  const DirectoryWatch watch(&loop, held, [&] { StopIfLost(held->lost(), stop_signal); });
  InstallOptions receiving;
  receiving.open_backend = [&held](const std::string& path) {
    return mvcc::OpenRocksBackend(path, kLoadingMemory, held);
  };
  receiving.free_bytes = base::VolumeFreeBytes;
  return repair::Repair(host, config, damage, std::move(receiving));
}

absl::StatusOr<std::shared_ptr<void>> StartFailpointsIfLinked() {
  if (&base::StartFailpoints != nullptr) return base::StartFailpoints();
  if (std::getenv("GOFAIL_FAILPOINTS") != nullptr || std::getenv("GOFAIL_HTTP") != nullptr) {
    ETCDD_LOG(kWarn, "this build has no failpoints; GOFAIL_FAILPOINTS and GOFAIL_HTTP are ignored");
  }
  return nullptr;
}

class DaemonProcess final : public MemberProcess {
 public:
  explicit DaemonProcess(const Config* config) : config_(*config) {}

  // Returns the exit code.
  int Run() {
    const MemberEnd end = RunMember(config_, *clock_, *this);
    if (HasLostDirectory()) return kDirectoryLostExitCode;
    const bool failed = !end.status.ok() && !(end.is_from_repair && stop_signal_ != 0);
    if (failed && end.is_from_repair) {
      ETCDD_LOG(kFatal, "discovery failed", {base::LogField(end.status)});
    }
    if (!failed && stop_signal_ != 0) EndBySignal(stop_signal_);
    return failed ? 1 : 0;
  }

 private:
  RunEnd RunOnce(RunHistory* history) override {
    return Daemon(config_, held_, history, &stop_signal_).Run();
  }
  absl::StatusOr<DamagedPart> Repair(const Damage& damage) override {
    absl::StatusOr<DamagedPart> part = RepairFiles(config_, damage, held_, *clock_, &stop_signal_);
    if (!part.ok()) StopIfLost(held_->Check(), &stop_signal_);
    return part;
  }
  void WaitForSpace(const absl::Status& failure) override { stop_signal_ = space_.Wait(failure); }
  bool IsInterrupted() override { return stop_signal_ != 0; }
  bool HasLostDirectory() override { return stop_signal_ == kDirectoryLost; }
  std::optional<Owner> OwnerOfNewDirectory() override {
    return FindOwner(*base::NewPosixFileSystem(), dir_).value_or(std::nullopt);
  }
  void UseNewDirectory() override {
    held_.reset();
    stop_signal_ = WaitForStop(kNewDirectoryDelay);
    held_ = HoldDataDir(dir_);
  }

  const Config& config_;
  const DataDir dir_{config_.data_dir, config_.wal_dir};
  const std::unique_ptr<base::Clock> clock_ = base::NewSystemClock();
  // Through all runs and repairs, so that none of them works in another directory.
  std::shared_ptr<base::HeldPaths> held_ = HoldDataDir(dir_);
  SpaceWait space_{&config_, clock_.get()};
  int stop_signal_ = 0;
};

}  // namespace

int RunDaemon(const Config& config) {
  const sigset_t set = StopSignals();
  pthread_sigmask(SIG_BLOCK, &set, nullptr);
  IgnoreHarmlessSignals();
  const absl::StatusOr<std::shared_ptr<void>> failpoints = StartFailpointsIfLinked();
  if (!failpoints.ok()) {
    ETCDD_LOG(kFatal, "failed to set failpoints", {base::LogField(failpoints.status())});
    return 1;
  }
  const std::unique_ptr<base::Strand> status_thread = StartSendingServiceStatus();
  return DaemonProcess(&config).Run();
}

}  // namespace etcdd::server
