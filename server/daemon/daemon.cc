#include "server/daemon/daemon.h"

#include <signal.h>

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "server/base/api_error.h"
#include "server/base/check.h"
#include "server/base/clock.h"
#include "server/base/file_system.h"
#include "server/base/log.h"
#include "server/base/metrics.h"
#include "server/base/random.h"
#include "server/base/recent_clock.h"
#include "server/base/status_macros.h"
#include "server/base/strand.h"
#include "server/config/backend_dir.h"
#include "server/config/data_dir.h"
#include "server/config/resolve.h"
#include "server/config/version.h"
#include "server/daemon/clients.h"
#include "server/daemon/failpoints.h"
#include "server/daemon/healing.h"
#include "server/daemon/memory.h"
#include "server/daemon/options.h"
#include "server/daemon/peers.h"
#include "server/daemon/release.h"
#include "server/daemon/start_line.h"
#include "server/daemon/storage.h"
#include "server/daemon/threads.h"
#include "server/daemon/upkeep.h"
#include "server/discovery/discovery.h"
#include "server/healing/damage_note.h"
#include "server/healing/member_log.h"
#include "server/member/etcd_server.h"
#include "server/membership/cluster.h"
#include "server/membership/etcd_release.h"
#include "server/metrics/server_metrics.h"
#include "server/net/event_loop.h"
#include "server/process/signals.h"
#include "server/process/system.h"
#include "server/rpc/services.h"
#include "server/start/bootstrap.h"
#include "server/start/damage.h"
#include "server/start/join.h"

namespace etcdd::server {
namespace {

// A data directory or backend that another process holds is tried again this often; the operator
// hears of it after the first second.
constexpr absl::Duration kLockRetryInterval = absl::Milliseconds(200);
constexpr absl::Duration kLockWarningAfter = absl::Seconds(1);
// They wait for the disk most of the time.
constexpr int kColdReaderThreads = 4;
// A member that is damaged again so soon after it was healed, so many times in a row, has a disk
// that is not worth another try.
constexpr absl::Duration kHealedInVain = absl::Seconds(10);
constexpr int kHealedInVainMax = 5;
// A member that joins its cluster again asks this often for what the others cannot do yet.
constexpr absl::Duration kRejoinInterval = absl::Seconds(1);

class Daemon {
 public:
  // How often each part of its files was healed in this process, to be shown.
  using Healed = std::map<DamagedPart, uint64_t>;
  Daemon(const Config& config, const Healed& healed)
      : config_(config), dir_(config.data_dir, config.wal_dir) {
    for (const auto& [part, name] : {std::pair(DamagedPart::kStorage, "storage"),
                                     std::pair(DamagedPart::kLog, "log")}) {
      const auto found = healed.find(part);
      metrics_
          .AddCounter("etcdd_healed_total",
                      "How often files were found damaged and replaced with the others' help.",
                      {{"part", name}})
          .Add(found == healed.end() ? 0 : found->second);
    }
  }

  int Run() {
    const absl::Status opened = Open();
    if (!opened.ok()) {
      if (server_ != nullptr) Close();
      if (stop_signal_ != 0) return 0;
      if (damage_.has_value()) return 1;
      ETCDD_LOG(kFatal, "discovery failed", {base::LogField(opened)});
      return 1;
    }
    Serve();
    Close();
    return failed_ ? 1 : 0;
  }
  // That asked for the stop; 0: none.
  int stop_signal() const { return stop_signal_; }
  // Why this member ended, if its files were found damaged.
  const std::optional<healing::Damage>& damage() const { return damage_; }

 private:
  absl::Status Open() {
    LogStartLine(config_, dir_);
    memory_.Log();
    memory_.LimitRequests(&config_);
    ETCDD_ASSIGN_OR_RETURN(connections_max_, MakeRoomForConnections());
    if (config_.memory_lock) ETCDD_RETURN_IF_ERROR(LockMemory());
    ETCDD_RETURN_IF_ERROR(OpenDataDir());
    ETCDD_RETURN_IF_ERROR(ReadDamageNote());
    ETCDD_RETURN_IF_ERROR(OpenListeners());
    storage_.OnDamage([this](const absl::Status& status) { OnDamagedRead(status); });
    ETCDD_RETURN_IF_ERROR(NoteDamage(storage_.Open()));
    ETCDD_RETURN_IF_ERROR(NoteDamage(OpenServer()));
    // BOOT-060: nobody is served before.
    return restarted_ && config_.features.initial_corrupt_check ? upkeep_->CheckAtStart()
                                                                : absl::OkStatus();
  }

  // What an earlier life left unfinished.
  absl::Status ReadDamageNote() {
    ETCDD_ASSIGN_OR_RETURN(rejoins_, healing::ReadNote(*fs_, dir_));
    if (!rejoins_.has_value()) return absl::OkStatus();
    if (rejoins_->cleared) return absl::OkStatus();
    damage_ = std::exchange(rejoins_, std::nullopt);
    return absl::DataLossError(damage_->found);
  }

  // On any thread that reads the storage.
  void OnDamagedRead(const absl::Status& status) {
    if (damage_told_.exchange(true)) return;
    loop_.Post([this, status] {
      damage_told_ = server_ != nullptr;
      if (server_ != nullptr) server_->OnDamage(status);
    });
  }

  absl::Status NoteDamage(absl::Status status) {
    const auto part = PartDamagedBy(status);
    if (!part.has_value() || config_.force_new_cluster) return status;
    damage_.emplace();
    damage_->part = *part;
    damage_->found = std::string(status.message());
    if (rejoins_.has_value()) {
      damage_->former_id = rejoins_->new_id;
      damage_->own_urls = rejoins_->own_urls;
      damage_->stays_learner = rejoins_->stays_learner;
      damage_->others = rejoins_->others;
    }
    if (*part == DamagedPart::kLog) damage_->stored = StoredMembers();
    if (server_ == nullptr) return status;
    damage_->found_while_running = true;
    damage_->others.clear();
    for (const membership::Member& member : server_->cluster().members()) {
      if (member.id != server_->identity().member_id) damage_->others.push_back(member.peer_urls);
    }
    return status;
  }

  // None if the storage cannot be read.
  healing::KnownMembers StoredMembers() const {
    const std::shared_ptr<mvcc::Backend>& backend = storage_.backend();
    if (backend == nullptr) return {};
    membership::Cluster cluster(0, 0);
    const absl::StatusOr<uint64_t> index = ReadConsistentIndex(*backend);
    if (!index.ok() || !cluster.Restore(*backend->NewView()).ok()) return {};
    healing::KnownMembers known{{}, *index};
    for (const membership::Member& one : cluster.members()) known.urls[one.id] = one.peer_urls;
    return known;
  }

  bool IsStopAsked(absl::Duration at_most) {
    stop_signal_ = WaitForStop(at_most);
    return stop_signal_ != 0;
  }

  absl::Status OpenDataDir() {
    ETCDD_ASSIGN_OR_RETURN(const auto findings,
                           storage_.Inspect([&] { return release_.AskBeforeTakeOver(); },
                                            [&] { return IsStopAsked({}); }));
    for (const std::string& name : findings.unknown_names) {
      ETCDD_LOG(kWarn, "found invalid file under data directory",
                {{"filename", name}, {"data-dir", dir_.root()}});
    }
    ETCDD_RETURN_IF_ERROR(CheckUsable(findings, dir_));
    ETCDD_LOG(kInfo,
              findings.kind == DataDirKind::kEmpty ? "Initialize and start etcd server"
                                                   : "server has already been initialized",
              {{"data-dir", dir_.root()},
               {"dir-type", findings.kind == DataDirKind::kEmpty ? "empty" : "member"}});
    if (!HadWal() && !discovery::Wanted(config_) && !fs_->Exists(healing::NotePath(dir_))) {
      ETCDD_RETURN_IF_ERROR(CheckInitialCluster(config_));
    }
    ETCDD_RETURN_IF_ERROR(InitDataDir(*fs_, dir_));
    ETCDD_RETURN_IF_ERROR(fs_->CheckWritable(dir_.MemberDir()));
    ETCDD_RETURN_IF_ERROR(fs_->CheckWritable(dir_.SnapDir()));
    // Found out here and not at the next segment, when the member would have to stop.
    if (fs_->Exists(dir_.WalDir())) ETCDD_RETURN_IF_ERROR(fs_->CheckWritable(dir_.WalDir()));
    const absl::Duration begin = clock_.Monotonic();
    bool warned = false;
    while (true) {
      ETCDD_ASSIGN_OR_RETURN(lock_, TryLockDataDir(*fs_, dir_));
      if (lock_ != nullptr) return absl::OkStatus();
      const absl::Duration waited = clock_.Monotonic() - begin;
      if (!warned && waited >= kLockWarningAfter) {
        warned = true;
        ETCDD_LOG(kWarn, "db file is flocked by another process, or taking too long",
                  {{"path", dir_.LockFile()}, {"took", base::LogDuration(waited)}});
      }
      if (IsStopAsked(kLockRetryInterval)) {
        return absl::CancelledError("stopped while waiting for the data directory");
      }
    }
  }

  absl::Status OpenListeners() {
    ETCDD_RETURN_IF_ERROR(peers_.Listen(fs_.get(), config_, clock_.Wall()));
    return clients_.Listen(fs_.get(), config_, connections_max_, &memory_.clients());
  }

  // Also if the log is lost: such a member must not start as a new one.
  bool HadWal() const {
    return wal::Wal::Exists(*fs_, dir_.WalDir()) || fs_->Exists(dir_.WalEndFile());
  }

  auto AskPeers() {
    return [this](std::vector<std::string> urls, PeerRequest request, absl::Duration timeout) {
      return peers_.AskNow(std::move(urls), std::move(request), timeout);
    };
  }

  // What a member without a WAL has to learn from the others first.
  absl::Status AskOthers(BootstrapOptions* bootstrap) {
    const auto ask = AskPeers();
    if (rejoins_.has_value()) {
      std::vector<std::string> urls;
      for (const auto& one : rejoins_->others) urls.insert(urls.end(), one.begin(), one.end());
      while (true) {
        auto cluster = JoinAgain(urls, rejoins_->new_id, ask);
        if (cluster.ok()) bootstrap->join = *std::move(cluster);
        if (!absl::IsUnavailable(cluster.status())) return cluster.status();
        if (IsStopAsked(kRejoinInterval)) return cluster.status();
      }
    }
    if (config_.initial_cluster_state == "existing") {
      ETCDD_ASSIGN_OR_RETURN(bootstrap->join, JoinCluster(config_, ask, LeadToTheSame));
      const auto& release = bootstrap->join->release;
      return SetClusterRelease(*fs_, dir_, release ? membership::ReleaseText(*release) : "");
    }
    ETCDD_RETURN_IF_ERROR(SetClusterRelease(*fs_, dir_, ""));
    bootstrap->others = OtherMembers(config_);
    return CheckNotBootstrapped(config_, ask);
  }

  // Its answer takes the place of --initial-cluster.
  absl::Status DiscoverCluster() {
    if (!discovery::Wanted(config_) || rejoins_.has_value()) return absl::OkStatus();
    if (HadWal()) {
      ETCDD_LOG(kWarn,
                "discovery token is ignored since cluster already initialized; "
                "valid logs are found",
                {{"wal-dir", dir_.WalDir()}});
      return absl::OkStatus();
    }
    absl::StatusOr<Config> found = discovery::Discover(
        config_, [this](absl::Duration at_most) { return IsStopAsked(at_most); });
    ETCDD_RETURN_IF_ERROR(found.status());
    config_ = *std::move(found);
    return CheckInitialCluster(config_);
  }

  absl::StatusOr<Bootstrapped> BootstrapMember() {
    ETCDD_RETURN_IF_ERROR(DiscoverCluster());
    BootstrapOptions bootstrap;
    bootstrap.name = config_.name;
    bootstrap.wal_dir = dir_.WalDir();
    bootstrap.peer_urls = UrlTexts(config_.initial_advertise_peer_urls);
    bootstrap.cluster_token = config_.initial_cluster_token;
    bootstrap.force_new_cluster = config_.force_new_cluster;
    bootstrap.backend_existed = storage_.backend_existed();
    bootstrap.backend_path = storage_.backend_path();
    bootstrap.wal.clock = &clock_;
    bootstrap.wal.synced_end_path = dir_.WalEndFile();
    bootstrap.wal.background = wal_background_.get();
    bootstrap.wal.unsafe_no_fsync = config_.unsafe_no_fsync;
    bootstrap.wal.on_sync = [this](absl::Duration took) {
      counts_.wal_sync_seconds.Observe(absl::ToDoubleSeconds(took));
    };
    bootstrap.wal.on_write_bytes = [this](uint64_t bytes) { counts_.wal_write_bytes.Add(bytes); };
    bootstrap.log = consensus::LogLimitsWithin(memory_.budget().raft_entries_bytes_max,
                                               memory_.budget().apply_bytes_max);
    // With data and no log there is nothing to ask: Bootstrap says what is wrong.
    ETCDD_ASSIGN_OR_RETURN(const uint64_t applied, ReadConsistentIndex(*storage_.backend()));
    if (!HadWal() && applied == 0) ETCDD_RETURN_IF_ERROR(AskOthers(&bootstrap));
    return Bootstrap(*fs_, bootstrap, *storage_.backend());
  }

  // Who this member says it is, and what it may do, where the others are etcd's.
  absl::StatusOr<EtcdServerOptions> MakeServerOptions(const Bootstrapped& bootstrapped) {
    EtcdServerOptions options = ServerOptions(config_);
    options.memory = memory_.budget();
    options.store.resident_bytes_max = options.memory.values_bytes_max;
    options.store.full_scan_bytes_max =
        std::min(options.store.full_scan_bytes_max, options.memory.values_bytes_max / 4);
    ETCDD_ASSIGN_OR_RETURN(options.joined_release,
                           release_.ToFollow(bootstrapped, *storage_.backend()->NewView()));
    ETCDD_ASSIGN_OR_RETURN(options.etcd_log_end,
                           EtcdLogEnd(*fs_, dir_, bootstrapped.storage->LastIndex()));
    return options;
  }

  absl::Status OpenServer() {
    ETCDD_ASSIGN_OR_RETURN(Bootstrapped bootstrapped, BootstrapMember());
    ETCDD_LOG(kInfo, bootstrapped.restarted ? "restarting local member" : "starting local member",
              {{"cluster-id", base::LogId(bootstrapped.cluster_id)},
               {"local-member-id", base::LogId(bootstrapped.member_id)},
               {"commit-index", bootstrapped.storage->hard_state().commit}});
    ETCDD_ASSIGN_OR_RETURN(EtcdServerOptions options, MakeServerOptions(bootstrapped));
    peers_.Open({bootstrapped.member_id, bootstrapped.cluster_id,
                 UrlTexts(config_.initial_advertise_peer_urls),
                 membership::ReleaseText(options.joined_release.value_or(
                     membership::NewestRelease(membership::kOwnLevel)))});

    ETCDD_ASSIGN_OR_RETURN(tokens_, NewTokenProvider(config_, *fs_, clock_, *random_));
    EtcdServer::Parts parts;
    parts.strand = &loop_;
    parts.wal_strand = wal_strand_.get();
    parts.background = background_.get();
    ShareHeapWith(*background_);  // it loads images; this thread becomes the loop's
    parts.hasher = hasher_.get();
    parts.reader = readers_.get();
    parts.txn_reader = txn_readers_.get();
    parts.decider = decider_.get();
    parts.cold_reader = cold_readers_.get();
    parts.history = history_.get();
    parts.passwords = passwords_.get();
    parts.clock = &clock_;
    parts.random = random_.get();
    parts.backend = storage_.backend();
    parts.tokens = tokens_.get();
    parts.metrics = &counts_;
    parts.clients = &memory_.clients();
    parts.save_snapshot = [this](const SnapshotPoint& point) {
      return storage_.SaveSnapshot(point);
    };
    parts.save_image = [this](const auto& snapshot) { return storage_.SaveImage(snapshot); };
    parts.install_image = [this](uint64_t index) { return storage_.InstallImage(index); };
    parts.purge_files = [this] { storage_.PurgeFiles(); };
    parts.process_bytes = [this] { return AnonymousBytes(*fs_); };
    parts.disk_free_bytes = [this] { return DiskFreeBytes(dir_.WalDir()); };
    parts.on_fatal = [this](const absl::Status& status) {
      failed_ = true;
      NoteDamage(status).IgnoreError();
      loop_.Stop();
    };
    parts.on_removed = [this] { loop_.Stop(); };
    restarted_ = bootstrapped.restarted;
    ETCDD_ASSIGN_OR_RETURN(server_, EtcdServer::Create(std::move(parts), std::move(options),
                                                       std::move(bootstrapped)));
    LogQuota(config_.quota_backend_bytes);
    storage_.Close();  // the server's from now on
    memory_.Govern(server_.get(), &loop_);
    server_->SetNetwork(peers_.transport(), peers_.client());
    dispatcher_ = rpc::MakeServices({server_.get(), hasher_.get(), &clock_});
    dispatcher_->TimeCalls(&clock_, config_.warning_unary_request_duration,
                           config_.metrics_extensive);
    clients_.Open(server_.get(), dispatcher_.get());
    AddFeatureGauges(config_.features, &metrics_);
    base::AddProcessMetrics(&metrics_);
    memory_.AddMetrics(&metrics_);
    upkeep_.emplace(DaemonUpkeep::Parts{&loop_, &clock_, peers_.client(), server_.get()},
                    config_);
    return absl::OkStatus();
  }

  void Serve() {
    SignalWatcher signals(&loop_, [this](int number) { BeginStop(number); });
    peers_.Start(server_.get());
    for (const Url& url : config_.listen_peer_urls) {
      ETCDD_LOG(kInfo, "serving peer traffic", {{"address", url.ToString()}});
    }
    server_->Start([this] {
      if (stop_signal_ != 0) return;  // asked to stop before it was ready
      ETCDD_LOG(kInfo, "ready to serve client requests");
      WarnIfAlone();
      upkeep_->Start();
      clients_.Serve();
      TellReady();
      if (rejoins_.has_value() && rejoins_->stays_learner) EndRejoin();
      if (rejoins_.has_value()) AskForVote();
    });
    loop_.Run();
  }

  // Members that each ran alone first are separate clusters, whatever their flags say later.
  void WarnIfAlone() const {
    if (config_.initial_cluster.size() < 2 || server_->cluster().members().size() > 1) return;
    ETCDD_LOG(kWarn,
              "--initial-cluster names other members, but the data directory holds a cluster of "
              "one; the flag counts only with an empty data directory",
              {{"data-dir", dir_.root()}});
  }

  void EndRejoin() {
    const absl::Status removed = healing::RemoveNote(*fs_, dir_);
    if (!removed.ok()) ETCDD_LOG(kWarn, "failed to remove a note", {base::LogField(removed)});
    rejoins_.reset();
  }

  // This member had a vote before its log was damaged.
  void AskForVote() {
    const uint64_t id = server_->identity().member_id;
    server_->members().Promote(id, [this](absl::Status status, std::string) {
      if (server_->stopped()) return;
      if (!status.ok() && !base::IsApiError(status, base::ErrorId::kMemberNotLearner)) {
        loop_.PostAfter(kRejoinInterval, [this] {
          if (!server_->stopped()) AskForVote();
        });
        return;
      }
      EndRejoin();
      ETCDD_LOG(kInfo, "this member has its vote again",
                {{"local-member-id", base::LogId(server_->identity().member_id)}});
    });
  }

  static void TellReady() {
    ETCDD_LOG(kInfo, "notifying init daemon");
    const absl::Status told = NotifyServiceManager("READY=1");
    if (told.ok()) {
      ETCDD_LOG(kInfo, "successfully notified init daemon");
    } else {
      ETCDD_LOG(kError, "failed to notify systemd for readiness", {base::LogField(told)});
    }
  }

  void BeginStop(int signal_number) {
    if (std::exchange(stop_signal_, signal_number) != 0) return;
    NotifyServiceManager("STOPPING=1").IgnoreError();
    upkeep_->Stop();
    clients_.Drain(server_->options().RequestTimeout(), [this] {
      server_->leadership().HandOver([this] {
        server_->Stop(absl::UnavailableError("etcdserver: server stopped"));
        loop_.Stop();
      });
    });
  }

  // Threads first: what they may still run uses the server. Then the connections, whose streams
  // use the hub; the server and its WAL; the backend last.
  void Close() {
    server_->Stop(absl::UnavailableError("etcdserver: server stopped"));
    storage_.GiveUpInstalling();
    memory_.Stop();
    resolver_.reset();
    images_.reset();
    wal_strand_.reset();
    background_.reset();
    hasher_.reset();
    readers_.reset();
    txn_readers_.reset();
    cold_readers_.reset();
    decider_.reset();
    encoder_.reset();
    history_.reset();
    passwords_.reset();
    clients_.Close();
    peers_.Close();
    server_.reset();
    wal_background_.reset();
    ETCDD_LOG(kInfo, "closed etcd server", {{"name", config_.name}, {"data-dir", dir_.root()}});
  }

  Config config_;  // fixed once discovery, if asked for, has answered
  const DataDir dir_;
  const std::unique_ptr<base::Clock> system_clock_ = base::NewSystemClock();
  const base::RecentClock clock_{system_clock_.get()};
  const std::unique_ptr<base::Random> random_ = base::NewSystemRandom();
  const std::unique_ptr<base::FileSystem> fs_ = base::NewPosixFileSystem();
  base::Metrics metrics_;
  ServerMetrics counts_{&metrics_};
  DaemonMemory memory_{*fs_, config_};
  DaemonStorage storage_{config_, dir_, memory_, *fs_, clock_, counts_};
  net::EventLoop loop_{&clock_};
  std::unique_ptr<base::Strand> wal_strand_ = base::NewThreadStrand("etcdd-wal");
  std::unique_ptr<base::Strand> wal_background_ = base::NewThreadStrand("etcdd-walnext");
  std::unique_ptr<base::Strand> background_ = NewPatientStrand("etcdd-backgrnd");
  std::unique_ptr<base::Strand> hasher_ = NewPatientStrand("etcdd-hash");
  std::unique_ptr<base::Executor> readers_ = NewReaders("etcdd-reader");
  std::unique_ptr<base::Executor> txn_readers_ = NewReaders("etcdd-txnreader");
  // Not patient: a client that asks for one key does not wait behind long ranges.
  std::unique_ptr<base::Executor> cold_readers_ =
      base::NewThreadPool("etcdd-coldread", kColdReaderThreads);
  std::unique_ptr<base::Strand> encoder_ = NewPatientStrand("etcdd-json");
  std::unique_ptr<base::Strand> decider_ = base::NewThreadStrand("etcdd-decider");
  std::unique_ptr<base::Strand> history_ = base::NewThreadStrand("etcdd-history");
  std::unique_ptr<base::Strand> passwords_ = NewPatientStrand("etcdd-passwords", kMostPatientNice);
  // Names of peers, and images on their way to and from them.
  std::unique_ptr<base::Strand> resolver_ = base::NewThreadStrand("etcdd-resolver");
  std::unique_ptr<base::Strand> images_ = NewPatientStrand("etcdd-images");
  DaemonPeers peers_{{&loop_, resolver_.get(), images_.get(), &metrics_}};
  DaemonRelease release_{
      {&config_, &dir_, fs_.get(), &clock_, &peers_, [this] { return IsStopAsked({}); }}};
  std::unique_ptr<base::File> lock_;
  size_t connections_max_ = 0;
  std::unique_ptr<auth::TokenProvider> tokens_;
  std::unique_ptr<EtcdServer> server_;
  std::unique_ptr<rpc::ServiceDispatcher> dispatcher_;
  DaemonClients clients_{&loop_, &clock_, encoder_.get()};
  std::optional<DaemonUpkeep> upkeep_;
  int stop_signal_ = 0;
  bool failed_ = false;
  bool restarted_ = false;  // on a log that was there
  std::atomic<bool> damage_told_ = false;
  std::optional<healing::Damage> damage_;
  // This member is a learner in place of the one it was; until it has its vote again.
  std::optional<healing::Damage> rejoins_;
};

// Runs the member, and once more each time that it found its files damaged and could heal them.
class Lives {
 public:
  explicit Lives(const Config& config) : config_(config) {}

  int Run() {
    while (true) {
      std::optional<healing::Damage> damage;
      const absl::Duration began = clock_->Monotonic();
      {
        Daemon daemon(config_, healed_);
        const int code = daemon.Run();
        stop_signal_ = daemon.stop_signal();
        damage = daemon.damage();
        if (!damage.has_value() || stop_signal_ != 0) return code;
      }
      in_vain_ = clock_->Monotonic() - began < kHealedInVain ? in_vain_ + 1 : 1;
      if (const absl::Status healed = Heal(*damage); !healed.ok()) {
        if (stop_signal_ != 0) return 0;
        ETCDD_LOG(kFatal, "discovery failed", {base::LogField(healed)});
        return 1;
      }
    }
  }
  int stop_signal() const { return stop_signal_; }

 private:
  absl::Status Heal(const healing::Damage& damage) {
    if (in_vain_ > kHealedInVainMax) {
      return absl::DataLossError(absl::StrCat(
          damage.found, ". This member was healed ", kHealedInVainMax,
          " times in a row and was damaged again at once: replace its disk"));
    }
    DaemonHealing healing(config_, damage);
    const absl::Status healed = healing.Run();
    stop_signal_ = healing.stop_signal();
    if (healed.ok()) ++healed_[healing.part()];
    return healed;
  }

  const Config& config_;
  const std::unique_ptr<base::Clock> clock_ = base::NewSystemClock();
  Daemon::Healed healed_;
  int in_vain_ = 0;
  int stop_signal_ = 0;
};

}  // namespace

int RunDaemon(const Config& config) {
  const sigset_t set = StopSignals();
  pthread_sigmask(SIG_BLOCK, &set, nullptr);
  IgnoreHarmlessSignals();
  DaemonFailpoints failpoints;
  if (const absl::Status started = failpoints.Start(); !started.ok()) {
    ETCDD_LOG(kFatal, "failed to set failpoints", {base::LogField(started)});
    return 1;
  }
  Lives lives(config);
  const int code = lives.Run();
  if (code == 0 && lives.stop_signal() != 0) EndBySignal(lives.stop_signal());
  return code;
}

}  // namespace etcdd::server
