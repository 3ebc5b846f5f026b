// The actions of a start (start_decision.h).

#include <algorithm>
#include <memory>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "absl/functional/bind_front.h"
#include "absl/strings/str_cat.h"
#include "mvcc/backend/buckets.h"
#include "server/base/check.h"
#include "server/base/disk/files.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/config/data_dir.h"
#include "server/lifecycle/joining/directory_id.h"
#include "server/lifecycle/member_run.h"
#include "server/lifecycle/options.h"
#include "server/lifecycle/repair/member_log.h"
#include "server/lifecycle/repair/old_files.h"
#include "server/start/bootstrap_id_file.h"
#include "server/start/cluster_release.h"
#include "server/start/damage.h"
#include "server/start/join.h"
#include "server/start/stop_reason.h"

namespace etcdd::server {
namespace {

// A data directory that another process holds is tried again this often; the operator hears of it
// after the first second.
constexpr absl::Duration kLockRetryInterval = absl::Milliseconds(200);
constexpr absl::Duration kLockWarningAfter = absl::Seconds(1);
constexpr absl::Duration kSurveyPollInterval = absl::Milliseconds(5);

constexpr char kRemovedText[] = "the member has been permanently removed from the cluster";

// A start reads little of the storage, and would miss a damaged block.
absl::Status ReadAllRecords(const mvcc::View& view) {
  for (const mvcc::Bucket bucket : mvcc::ReplicatedBuckets()) {
    ETCDD_RETURN_IF_ERROR(
        view.Scan(bucket, "", "", [](std::string_view, std::string_view) { return true; }));
  }
  return absl::OkStatus();
}

}  // namespace

absl::Status MemberRun::Open() {
  history_.has_force_flag |= config_.force_new_cluster;
  config_.force_new_cluster &= !history_.is_force_spent;
  facts_.has_applied_forced_log = history_.bump_after.has_value();
  ETCDD_RETURN_IF_ERROR(ReadFiles());
  while (server_ == nullptr) {
    const StartStep step = DecideStart(config_, facts_);
    action_ = step.action;
    history_.is_waiting = action_ == StartAction::kFindPlace ||
                          (action_ == StartAction::kWait && facts_.directory.HasOneVoter());
    ETCDD_RETURN_IF_ERROR(Act(step));
  }
  history_.is_waiting = false;
  history_.is_force_spent = !is_isolated();
  history_.member_id = server_->identity().member_id;
  place_ = repair::FindPlace(host_, dir_);
  if (facts_.directory.has_no_force_mark && !history_.has_force_flag) {
    ETCDD_RETURN_IF_ERROR(base::RemoveDurably(fs_, NoForceMarkPath(config_)));
  }
  if (!doubted_note_.has_value()) return absl::OkStatus();
  ETCDD_LOG(kWarn, "the damage that an earlier run has noted is not there; this member goes on",
            {{"error", std::exchange(doubted_note_, std::nullopt)->found}});
  return repair::RemoveNote(fs_, dir_);
}

absl::Status MemberRun::Act(const StartStep& step) {
  using enum StartAction;
  switch (step.action) {
    case kDropHalfFounded:
      ETCDD_RETURN_IF_ERROR(DropUnusedLog());
      lock_.reset();  // the directory is prepared again
      return ExpectNewLayout();
    case kRepairVersion:
      ETCDD_RETURN_IF_ERROR(storage_.RepairVersionFile());
      return ExpectNewLayout();
    case kTakeOver: {
      if (!parts_.take_over) return facts_.directory.problem;
      lock_.reset();
      ETCDD_ASSIGN_OR_RETURN(taken_over_, parts_.take_over());
      return ExpectNewLayout();
    }
    case kLock:
      if (facts_.directory.problem.ok()) ETCDD_RETURN_IF_ERROR(PrepareDataDir());
      ETCDD_RETURN_IF_ERROR(LockDataDir());
      return ReadFiles();
    case kDropNote:
      ETCDD_CHECK(lock_ != nullptr && facts_.directory.owner.has_value());
      ETCDD_RETURN_IF_ERROR(repair::RemoveNote(fs_, dir_));
      return ReadFiles();
    case kAskPeers:
      return AskPeers();
    case kWait:
      return WaitForPeers(step.reason);
    case kIgnoreForce:
      ETCDD_LOG(kWarn, "ignored --force-new-cluster; remove the flag",
                {base::LogField(step.reason)});
      config_.force_new_cluster = false;
      history_.is_force_spent = true;
      history_.is_force_ignored = true;
      return absl::OkStatus();
    case kOpenDatabase:
      return OpenStorage();
    case kRefuse:
      return step.reason;
    case kResumeRepair:
      if (IsRemoval(step.reason) || PartDamagedBy(step.reason).has_value()) {
        damage_.emplace(facts_.directory.noted).removed = IsRemoval(step.reason);
      }
      return step.reason;
    case kReportLostLog:
      return NoteDamage(ReportLostLog());
    case kFindPlace:
      ETCDD_RETURN_IF_ERROR(NoteDamage(FindPlace()));
      break;
    case kForce:
    case kApplyForcedLog:
      ReadArchivedRevision();
      break;
    case kBumpRevision:
      ETCDD_RETURN_IF_ERROR(
          BumpForcedRevision(host_, config_, *history_.bump_after, *storage_.backend()));
      break;
    case kStartAsListed:
    case kRestart:
      break;
  }
  ETCDD_RETURN_IF_ERROR(ListenForClients());
  return NoteDamage(OpenServer());
}

absl::Status MemberRun::ReadFiles() {
  ETCDD_ASSIGN_OR_RETURN(facts_.directory, ReadDirectory(fs_, config_, lock_ != nullptr));
  if (lock_ != nullptr && history_.leftover.has_value()) {
    std::tie(facts_.directory.members, facts_.peers) =
        *std::exchange(history_.leftover, std::nullopt);
  }
  return absl::OkStatus();
}

absl::Status MemberRun::ExpectNewLayout() {
  const DirectoryState::Layout before = facts_.directory.layout;
  ETCDD_RETURN_IF_ERROR(ReadFiles());
  return facts_.directory.layout == before ? facts_.directory.problem : absl::OkStatus();
}

absl::Status MemberRun::CheckSameFiles() const {
  const DirectoryState& before = facts_.directory;
  ETCDD_ASSIGN_OR_RETURN(const DirectoryState now, ReadDirectory(fs_, config_, /*is_locked=*/true));
  if (now.layout == before.layout && now.log == before.log && now.other_data == before.other_data) {
    return absl::OkStatus();
  }
  return RestartError("its files have changed while it waited");
}

absl::Status MemberRun::PrepareDataDir() {
  const DirectoryState& state = facts_.directory;
  for (const std::string& name : state.unknown_names) {
    ETCDD_LOG(kWarn, "found invalid file under data directory",
              {{"filename", name}, {"data-dir", dir_.root()}});
  }
  const bool empty = state.layout == DirectoryState::Layout::kEmpty;
  ETCDD_LOG(kInfo,
            empty ? "Initialize and start etcd server" : "server has already been initialized",
            {{"data-dir", dir_.root()}, {"dir-type", empty ? "empty" : "member"}});
  if (!state.had_wal && !parts_.discover && (config_.IsAuto() || !state.has_note)) {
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
  lock_.reset();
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

absl::Status MemberRun::DropUnusedLog() {
  ETCDD_CHECK(lock_ != nullptr);
  ETCDD_CHECK(facts_.directory.layout == DirectoryState::Layout::kHalfFounded ||
              (facts_.directory.log == DirectoryState::Log::kEmpty && facts_.has_applied == false));
  storage_.Close();
  ETCDD_RETURN_IF_ERROR(repair::RemoveMemberFiles(fs_, dir_));
  return base::RemoveDurably(fs_, UnfinishedMarkPath(dir_));
}

absl::Status MemberRun::AskPeers() {
  const repair::Owner self = facts_.directory.owner.value_or(repair::Owner());
  ETCDD_RETURN_IF_ERROR(host_.Listen(config_));
  ETCDD_RETURN_IF_ERROR(IdentifyFromFile(host_, dir_, self.cluster_id, self.member_id));
  // Timeouts count from the loop's last iteration.
  bool goes_on = host_.Wait(kSurveyPollInterval);
  if (!first_asked_at_.has_value()) first_asked_at_ = host_.clock().Monotonic();
  // The answers may come after a stop.
  const auto answers = std::make_shared<std::optional<Survey>>();
  if (goes_on) {
    SurveyPeers(*host_.peer_client(),
                facts_.peers.value_or(PeersToSurvey(config_, facts_.directory.members.others)),
                config_.timeouts(), config_.force_new_cluster,
                [answers](Survey peers) { *answers = std::move(peers); });
  }
  while (goes_on && !answers->has_value()) goes_on = host_.Wait(kSurveyPollInterval);
  if (!goes_on) return absl::CancelledError("asked to stop");
  facts_.peers = std::move(*answers);
  facts_.waited = host_.clock().Monotonic() - *first_asked_at_;
  return absl::OkStatus();
}

absl::Status MemberRun::WaitForPeers(const absl::Status& reason) {
  ETCDD_RETURN_IF_ERROR(host_.Listen(config_));
  host_.RefuseWith(absl::StrCat(kWaitsWithData, reason.message()));
  if (log_limiter_.IsDue()) {
    ETCDD_LOG(kWarn, "this member waits, and does not serve its data", {base::LogField(reason)});
  }
  return host_.Wait(joining::kRetryInterval) ? AskPeers() : absl::CancelledError("asked to stop");
}

absl::Status MemberRun::ListenForClients() {
  if (!parts_.listen || std::exchange(listens_for_clients_, true)) return absl::OkStatus();
  return parts_.listen();
}

absl::Status MemberRun::OpenStorage() {
  const DirectoryState& state = facts_.directory;
  if (state.note != DirectoryState::Note::kNone) {
    (state.note == DirectoryState::Note::kRejoins ? rejoins_ : doubted_note_) = state.noted;
  }
  ETCDD_RETURN_IF_ERROR(host_.Listen(config_));
  // A member that may wait leaves the client URLs to the probes.
  facts_.has_applied = false;
  if (DecideStart(config_, facts_).action != StartAction::kFindPlace) {
    ETCDD_RETURN_IF_ERROR(ListenForClients());
  }
  ETCDD_RETURN_IF_ERROR(NoteDamage(NoteLostBootstrapId(fs_, dir_)));
  ETCDD_RETURN_IF_ERROR(NoteDamage(storage_.Open()));
  if (doubted_note_ && doubted_note_->part == DamagedPart::kStorage) {
    ETCDD_RETURN_IF_ERROR(NoteDamage(ReadAllRecords(*storage_.backend()->NewView())));
  }
  ETCDD_RETURN_IF_ERROR(CheckNoTwin());
  const absl::StatusOr<uint64_t> applied = ReadConsistentIndex(*storage_.backend());
  facts_.has_applied = applied.value_or(0) > 0;
  return NoteDamage(applied.status());
}

absl::Status MemberRun::CheckNoTwin() {
  if (!facts_.directory.owner.has_value() || config_.force_new_cluster) return absl::OkStatus();
  repair::Owner self = *facts_.directory.owner;
  // The owner's file is as old as the last start of this release.
  const repair::KnownMembers stored = StoredMembers();
  const auto own = stored.urls.find(self.member_id);
  if (own != stored.urls.end()) self.peer_urls = own->second;
  // The member that these files belong to may be down now, and come back beside its copy.
  for (const membership::Member& other : OtherMembers(config_)) {
    if (!config_.IsAuto() || !other.HasAnyOf(self.peer_urls)) continue;
    return absl::FailedPreconditionError(absl::StrCat(
        config_.data_dir, " holds the files of ", other.name, ", not of ", config_.name,
        ". Mount the right disk. If this is a copy, empty the directory"));
  }
  if (own != stored.urls.end() && stored.urls.size() == 1) self.peer_urls.clear();
  return repair::CheckNoTwin(host_, config_, self);
}

absl::Status MemberRun::ReportLostLog() {
  // Bootstrap names these two signs in its error.
  if (facts_.has_applied == true || facts_.directory.had_wal) {
    ETCDD_RETURN_IF_ERROR(OpenLog().status());
  }
  return LogDamage(absl::NotFoundError(
      absl::StrCat("there is no WAL in ", dir_.WalDir(), ", but this member had one")));
}

void MemberRun::ReadArchivedRevision() {
  if (!parts_.archived_revision || !facts_.directory.owner.has_value()) return;
  const auto revision = parts_.archived_revision(facts_.directory.owner->cluster_id);
  archived_revision_ = revision.value_or(0);
  if (revision.ok()) return;
  ETCDD_LOG(kWarn, "cannot compare the forced member with the archive; see `etcddutl backup list`",
            {base::LogField(revision.status())});
}

absl::Status MemberRun::FindPlace() {
  const std::optional<repair::Owner>& owner = facts_.directory.owner;
  joining::Self self;
  if (owner.has_value()) self.empty_log_id = owner->member_id;
  if (rejoins_.has_value()) {
    if (!config_.IsAuto()) self.cluster_id = rejoins_->cluster_id;
    self.former_id = rejoins_->member_id;
    self.id = rejoins_->new_id;
    self.id_is_from_repair = self.id != 0;
    self.others = rejoins_->others;
  }
  self.other_data = facts_.directory.other_data;
  const joining::Hooks hooks{parts_.read_archive, nullptr, [this] { return CheckSameFiles(); }};
  ETCDD_ASSIGN_OR_RETURN(new_place_, joining::FindPlace(host_, config_, std::move(self), hooks));
  ETCDD_RETURN_IF_ERROR(CheckSameFiles());
  if (new_place_->keeps_log) {
    new_place_.reset();
    return absl::OkStatus();
  }
  history_.began_empty |= !rejoins_.has_value();
  if (new_place_->replaced_id != 0 && !rejoins_.has_value()) {
    history_.replaced_id = new_place_->replaced_id;
    history_.replaced_at = host_.clock().Wall();
    ETCDD_LOG(kWarn,
              "this member had no data and replaces itself; check that its volume is mounted",
              {{"former-member-id", base::LogId(history_.replaced_id)}, {"data-dir", dir_.root()}});
  }
  if (facts_.directory.log == DirectoryState::Log::kEmpty) {
    ETCDD_RETURN_IF_ERROR(DropUnusedLog());
    ETCDD_RETURN_IF_ERROR(InitDataDir(fs_, dir_));
    ETCDD_RETURN_IF_ERROR(storage_.Open());
  }
  if (const auto& cluster = new_place_->cluster) {
    if (new_place_->id_is_from_repair) return absl::OkStatus();
    const auto& release = cluster->release;
    return SetClusterRelease(fs_, dir_, release ? membership::ReleaseText(*release) : "");
  }
  host_.RefuseWith(new_place_->restores ? "this member restores the backup: the others wait for it"
                                        : "this member founds its cluster");
  ETCDD_RETURN_IF_ERROR(SetClusterRelease(fs_, dir_, ""));
  ETCDD_RETURN_IF_ERROR(base::WriteDurably(fs_, UnfinishedMarkPath(dir_), ""));
  return new_place_->restores ? Restore() : absl::OkStatus();
}

absl::Status MemberRun::Restore() {
  storage_.Close();
  lock_.reset();  // a restore takes it
  ETCDD_RETURN_IF_ERROR(parts_.restore(NewLogOptions()));
  ETCDD_RETURN_IF_ERROR(LockDataDir());
  return storage_.Open();
}

BootstrapOptions MemberRun::NewLogOptions() const {
  BootstrapOptions options = LogOptions(config_, parts_.memory, parts_.server.metrics);
  if (!new_place_.has_value()) return options;
  options.force_new_cluster = false;
  options.join = new_place_->cluster;
  for (const membership::Member& founder : new_place_->founders) {
    if (founder.id != new_place_->id) {
      options.others.push_back(founder);
      continue;
    }
    // All founders must write the same entries.
    options.member_id = founder.id;
    options.name = founder.name;
    options.peer_urls = founder.peer_urls;
  }
  return options;
}

absl::Status MemberRun::DiscoverCluster() {
  if (!parts_.discover || rejoins_.has_value()) return absl::OkStatus();
  if (facts_.directory.had_wal) {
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
  BootstrapOptions bootstrap = NewLogOptions();
  bootstrap.backend_existed = storage_.backend_existed();
  bootstrap.backend_path = storage_.backend_path();
  bootstrap.wal.clock = &host_.clock();
  bootstrap.wal.background = parts_.wal_background;
  if (parts_.tune_log) parts_.tune_log(&bootstrap);
  if (action_ == StartAction::kStartAsListed) ETCDD_RETURN_IF_ERROR(AskOthers(&bootstrap));
  ETCDD_ASSIGN_OR_RETURN(Bootstrapped member, Bootstrap(fs_, bootstrap, *storage_.backend()));
  for (const std::string& path : {UnfinishedMarkPath(dir_), joining::DirectoryIdPath(dir_)}) {
    if (fs_.Exists(path)) ETCDD_RETURN_IF_ERROR(base::RemoveDurably(fs_, path));
  }
  return member;
}

absl::Status MemberRun::OpenServer() {
  ETCDD_ASSIGN_OR_RETURN(Bootstrapped member, OpenLog());
  restarted_ = member.restarted;
  ETCDD_LOG(kInfo, restarted_ ? "restarting local member" : "starting local member",
            {{"cluster-id", base::LogId(member.cluster_id)},
             {"local-member-id", base::LogId(member.member_id)},
             {"commit-index", member.storage->hard_state().commit}});
  EtcdServerOptions options = ServerOptions(config_, parts_.memory);
  if (member.storage->hard_state().term == kFoundingTerm && !config_.force_new_cluster &&
      fs_.Exists(RestoredMarkPath(dir_))) {
    const auto ask = absl::bind_front(&Host::Ask, &host_);
    ETCDD_RETURN_IF_ERROR(
        CheckFormerClusterStopped(config_, member.member_id, InCluster(member.cluster_id, ask)));
  }
  // After the forced change is in the WAL: without it the member must keep its cluster's id.
  ETCDD_ASSIGN_OR_RETURN(
      options.bootstrap_id,
      OpenBootstrapId(fs_, dir_, member, *storage_.backend()->NewView(),
                      restarted_ && config_.force_new_cluster, *parts_.server.random));
  ETCDD_RETURN_IF_ERROR(IdentifyFromFile(host_, dir_, member.cluster_id, member.member_id));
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
  parts.save_identity = [this](const auto& self) { return WriteIdentity(fs_, dir_, self); };
  parts.on_removed = [this] {
    // A member that has served stops: whoever replaces it may still be about to empty its disk.
    // With `auto` it waits instead, and keeps its files until it is added again.
    if (!served_ || config_.IsAuto()) {
      NoteDamage(RemovalError(kRemovedText)).IgnoreError();
    }
    parts_.server.on_removed();
  };
  parts.on_fatal = [this](const absl::Status& status) {
    parts_.server.on_fatal(NoteDamage(status));
  };
  ETCDD_ASSIGN_OR_RETURN(
      server_, EtcdServer::Create(std::move(parts), std::move(options), std::move(member)));
  storage_.Close();  // the server's from now on
  if (!is_isolated()) server_->SetNetwork(host_.transport(), host_.peer_client());
  return absl::OkStatus();
}

}  // namespace etcdd::server
