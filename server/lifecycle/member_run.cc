#include "server/lifecycle/member_run.h"

#include <string>
#include <utility>
#include <vector>

#include "absl/functional/bind_front.h"
#include "server/base/api_error.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/lifecycle/options.h"
#include "server/membership/cluster.h"
#include "server/start/cluster_release.h"
#include "server/start/damage.h"
#include "server/start/join.h"

namespace etcdd::server {
namespace {

// A data directory that another process holds is tried again this often; the operator hears of it
// after the first second.
constexpr absl::Duration kLockRetryInterval = absl::Milliseconds(200);
constexpr absl::Duration kLockWarningAfter = absl::Seconds(1);
// A member that joins its cluster again asks this often for what the others cannot do yet.
constexpr absl::Duration kRejoinInterval = absl::Seconds(1);

// None if the storage cannot be read.
healing::KnownMembers MembersIn(const mvcc::Backend* backend) {
  if (backend == nullptr) return {};
  membership::Cluster cluster(0, 0);
  const absl::StatusOr<uint64_t> index = ReadConsistentIndex(*backend);
  if (!index.ok() || !cluster.Restore(*backend->NewView()).ok()) return {};
  healing::KnownMembers known{{}, *index};
  for (const membership::Member& one : cluster.members()) known.urls[one.id] = one.peer_urls;
  return known;
}

}  // namespace

MemberRun::MemberRun(Config* config, Parts parts)
    : config_(*config),
      parts_(std::move(parts)),
      host_(*parts_.host),
      fs_(host_.fs()),
      dir_(config_.data_dir, config_.wal_dir),
      storage_({&config_, &fs_, &host_.clock(), parts_.server.metrics, parts_.open_backend,
                parts_.receive_state,
                [this](const absl::Status& status) { OnDamagedRead(status); }}) {}

absl::Status MemberRun::Open() {
  ETCDD_RETURN_IF_ERROR(OpenDataDir());
  ETCDD_RETURN_IF_ERROR(LockDataDir());
  ETCDD_RETURN_IF_ERROR(ReadDamageNote());
  ETCDD_RETURN_IF_ERROR(host_.Listen(config_));
  if (parts_.listen) ETCDD_RETURN_IF_ERROR(parts_.listen());
  ETCDD_RETURN_IF_ERROR(NoteDamage(storage_.Open()));
  return NoteDamage(OpenServer());
}

void MemberRun::Start(absl::AnyInvocable<void()> on_ready) {
  server_->Start([this, on_ready = std::move(on_ready)]() mutable {
    on_ready();
    if (rejoins_.has_value() && rejoins_->stays_learner) EndRejoin([] {});
    if (rejoins_.has_value()) AskForVote();
  });
}

void MemberRun::Stop(const absl::Status& status) {
  server_->Stop(status);
  storage_.GiveUpInstalling();
}

// --- The start -----------------------------------------------------------------------------------

absl::Status MemberRun::OpenDataDir() {
  ETCDD_RETURN_IF_ERROR(storage_.RepairVersionFile());
  ETCDD_ASSIGN_OR_RETURN(DataDirFindings findings, InspectDataDir(fs_, dir_));
  if (findings.kind == DataDirKind::kEtcd && parts_.take_over) {
    ETCDD_ASSIGN_OR_RETURN(taken_over_, parts_.take_over());
    ETCDD_ASSIGN_OR_RETURN(findings, InspectDataDir(fs_, dir_));
  }
  for (const std::string& name : findings.unknown_names) {
    ETCDD_LOG(kWarn, "found invalid file under data directory",
              {{"filename", name}, {"data-dir", dir_.root()}});
  }
  ETCDD_RETURN_IF_ERROR(CheckUsable(findings, dir_));
  const bool empty = findings.kind == DataDirKind::kEmpty;
  ETCDD_LOG(kInfo,
            empty ? "Initialize and start etcd server" : "server has already been initialized",
            {{"data-dir", dir_.root()}, {"dir-type", empty ? "empty" : "member"}});
  if (!HadWal() && !parts_.discover && !fs_.Exists(healing::NotePath(dir_))) {
    ETCDD_RETURN_IF_ERROR(CheckInitialCluster(config_));
  }
  ETCDD_RETURN_IF_ERROR(InitDataDir(fs_, dir_));
  ETCDD_RETURN_IF_ERROR(fs_.CheckWritable(dir_.MemberDir()));
  ETCDD_RETURN_IF_ERROR(fs_.CheckWritable(dir_.SnapDir()));
  // Found out here and not at the next segment, when the member would have to stop.
  return fs_.Exists(dir_.WalDir()) ? fs_.CheckWritable(dir_.WalDir()) : absl::OkStatus();
}

absl::Status MemberRun::LockDataDir() {
  const absl::Duration begin = host_.clock().Monotonic();
  bool warned = false;
  while (true) {
    ETCDD_ASSIGN_OR_RETURN(lock_, TryLockDataDir(fs_, dir_));
    if (lock_ != nullptr) return absl::OkStatus();
    const absl::Duration waited = host_.clock().Monotonic() - begin;
    if (!warned && waited >= kLockWarningAfter) {
      warned = true;
      ETCDD_LOG(kWarn, "db file is flocked by another process, or taking too long",
                {{"path", dir_.LockFile()}, {"took", base::LogDuration(waited)}});
    }
    if (!host_.Wait(kLockRetryInterval)) {
      return absl::CancelledError("stopped while waiting for the data directory");
    }
  }
}

absl::Status MemberRun::ReadDamageNote() {
  ETCDD_ASSIGN_OR_RETURN(rejoins_, healing::ReadNote(fs_, dir_));
  if (!rejoins_.has_value() || rejoins_->cleared) return absl::OkStatus();
  damage_ = std::exchange(rejoins_, std::nullopt);
  return absl::DataLossError(damage_->found);
}

bool MemberRun::HadWal() const {
  return wal::Wal::Exists(fs_, dir_.WalDir()) || fs_.Exists(dir_.WalEndFile());
}

absl::Status MemberRun::DiscoverCluster() {
  if (!parts_.discover || rejoins_.has_value()) return absl::OkStatus();
  if (HadWal()) {
    ETCDD_LOG(kWarn,
              "discovery token is ignored since cluster already initialized; "
              "valid logs are found",
              {{"wal-dir", dir_.WalDir()}});
    return absl::OkStatus();
  }
  ETCDD_ASSIGN_OR_RETURN(config_, parts_.discover());
  return CheckInitialCluster(config_);
}

absl::Status MemberRun::AskOthers(BootstrapOptions* bootstrap) {
  const auto ask = absl::bind_front(&Host::Ask, &host_);
  if (rejoins_.has_value()) {
    std::vector<std::string> urls;
    for (const auto& one : rejoins_->others) urls.insert(urls.end(), one.begin(), one.end());
    while (true) {
      auto cluster = JoinAgain(urls, rejoins_->new_id, config_.timeouts(), ask);
      if (cluster.ok()) {
        bootstrap->join = *std::move(cluster);
        return absl::OkStatus();
      }
      if (!absl::IsUnavailable(cluster.status()) || !host_.Wait(kRejoinInterval)) {
        return cluster.status();
      }
    }
  }
  if (config_.initial_cluster_state == "existing") {
    ETCDD_ASSIGN_OR_RETURN(bootstrap->join,
                           JoinCluster(config_, ask, absl::bind_front(&Host::SameUrls, &host_)));
    const auto& release = bootstrap->join->release;
    return SetClusterRelease(fs_, dir_, release ? membership::ReleaseText(*release) : "");
  }
  ETCDD_RETURN_IF_ERROR(SetClusterRelease(fs_, dir_, ""));
  bootstrap->others = OtherMembers(config_);
  return CheckNotBootstrapped(config_, ask);
}

absl::StatusOr<Bootstrapped> MemberRun::OpenLog() {
  ETCDD_RETURN_IF_ERROR(DiscoverCluster());
  BootstrapOptions bootstrap = LogOptions(config_, parts_.memory, parts_.server.metrics);
  bootstrap.backend_existed = storage_.backend_existed();
  bootstrap.backend_path = storage_.backend_path();
  bootstrap.wal.clock = &host_.clock();
  bootstrap.wal.background = parts_.wal_background;
  if (parts_.tune_log) parts_.tune_log(&bootstrap);
  // With data and no log there is nothing to ask: Bootstrap says what is wrong.
  ETCDD_ASSIGN_OR_RETURN(const uint64_t applied, ReadConsistentIndex(*storage_.backend()));
  if (!HadWal() && applied == 0) ETCDD_RETURN_IF_ERROR(AskOthers(&bootstrap));
  return Bootstrap(fs_, bootstrap, *storage_.backend());
}

absl::Status MemberRun::OpenServer() {
  ETCDD_ASSIGN_OR_RETURN(Bootstrapped member, OpenLog());
  restarted_ = member.restarted;
  ETCDD_LOG(kInfo, restarted_ ? "restarting local member" : "starting local member",
            {{"cluster-id", base::LogId(member.cluster_id)},
             {"local-member-id", base::LogId(member.member_id)},
             {"commit-index", member.storage->hard_state().commit}});
  EtcdServerOptions options = ServerOptions(config_, parts_.memory);
  ETCDD_ASSIGN_OR_RETURN(
      options.joined_release,
      ReleaseAtStart(host_, config_, member, *storage_.backend()->NewView(), taken_over_));
  ETCDD_ASSIGN_OR_RETURN(options.etcd_log_end, EtcdLogEnd(fs_, dir_, member.storage->LastIndex()));
  if (parts_.tune_server) parts_.tune_server(&options);
  host_.Connect({member.member_id, member.cluster_id, UrlTexts(config_.initial_advertise_peer_urls),
                 membership::ReleaseText(options.joined_release.value_or(
                     membership::NewestRelease(membership::kOwnLevel)))});

  EtcdServerParts parts = parts_.server;
  ETCDD_ASSIGN_OR_RETURN(tokens_, NewTokenProvider(config_, fs_, *parts.clock, *parts.random));
  parts.tokens = tokens_.get();
  storage_.AddTo(&parts);
  parts.on_fatal = [this](const absl::Status& status) {
    parts_.server.on_fatal(NoteDamage(status));
  };
  ETCDD_ASSIGN_OR_RETURN(
      server_, EtcdServer::Create(std::move(parts), std::move(options), std::move(member)));
  storage_.Close();  // the server's from now on
  server_->SetNetwork(host_.transport(), host_.peer_client());
  return absl::OkStatus();
}

// --- Damage --------------------------------------------------------------------------------------

void MemberRun::OnDamagedRead(const absl::Status& status) {
  if (damage_told_.exchange(true)) return;
  parts_.server.strand->Post([this, status] {
    damage_told_ = server_ != nullptr;
    if (server_ != nullptr) server_->OnDamage(status);
  });
}

absl::Status MemberRun::NoteDamage(absl::Status status) {
  const auto part = PartDamagedBy(status);
  if (!part.has_value() || config_.force_new_cluster) return status;
  healing::Damage& damage = damage_.emplace();
  damage.part = *part;
  damage.found = std::string(status.message());
  if (rejoins_.has_value()) {
    damage.former_id = rejoins_->new_id;
    damage.own_urls = rejoins_->own_urls;
    damage.stays_learner = rejoins_->stays_learner;
    damage.others = rejoins_->others;
  }
  if (*part == DamagedPart::kLog) damage.stored = MembersIn(storage_.backend().get());
  if (server_ == nullptr) return status;
  damage.found_while_running = true;
  damage.others.clear();
  for (const membership::Member& member : server_->cluster().members()) {
    if (member.id != server_->identity().member_id) damage.others.push_back(member.peer_urls);
  }
  return status;
}

// This member had a vote before its log was damaged.
void MemberRun::AskForVote() {
  const uint64_t id = server_->identity().member_id;
  server_->members().Promote(id, [this, id](const absl::Status& status, const base::Reply&) {
    if (server_->stopped()) return;
    if (!status.ok() && !base::IsApiError(status, base::ErrorId::kMemberNotLearner)) {
      parts_.server.strand->PostAfter(kRejoinInterval, [this] {
        if (!server_->stopped()) AskForVote();
      });
      return;
    }
    EndRejoin([id] {
      ETCDD_LOG(kInfo, "this member has its vote again", {{"local-member-id", base::LogId(id)}});
    });
  });
}

void MemberRun::EndRejoin(base::Task then) {
  rejoins_.reset();
  parts_.server.background->Post([this, then = std::move(then)]() mutable {
    const absl::Status removed = healing::RemoveNote(fs_, dir_);
    if (!removed.ok()) ETCDD_LOG(kWarn, "failed to remove a note", {base::LogField(removed)});
    then();
  });
}

}  // namespace etcdd::server
