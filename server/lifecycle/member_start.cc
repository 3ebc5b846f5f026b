#include "server/lifecycle/member_start.h"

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
#include "server/base/disk/directories.h"
#include "server/base/disk/files.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/config/data_dir.h"
#include "server/datadir/bootstrap_id_file.h"
#include "server/datadir/directory_id.h"
#include "server/datadir/member_log.h"
#include "server/datadir/set_aside.h"
#include "server/health/advice.h"
#include "server/lifecycle/options.h"
#include "server/lifecycle/repair/old_files.h"
#include "server/lifecycle/repair/twin_check.h"
#include "server/lifecycle/start_survey.h"
#include "server/membership/cluster.h"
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

// A start reads little of the storage, and would miss a damaged block.
absl::Status ReadAllRecords(const mvcc::View& view) {
  for (const mvcc::Bucket bucket : mvcc::ReplicatedBuckets()) {
    ETCDD_RETURN_IF_ERROR(
        view.Scan(bucket, "", "", [](std::string_view, std::string_view) { return true; }));
  }
  return absl::OkStatus();
}

// Empty: the database has no name for the member.
std::string StoredName(const mvcc::View& view, uint64_t member_id) {
  membership::Cluster cluster(0, 0);
  if (!cluster.Restore(view).ok() || cluster.member(member_id) == nullptr) return "";
  return cluster.member(member_id)->name;
}

// Saves the release and the bootstrap id of the cluster, which the member needs after a crash.
absl::Status RecordJoinedCluster(base::FileSystem& fs, const DataDir& dir,
                                 const joining::Admission& place) {
  ETCDD_CHECK(place.cluster.has_value());
  const JoinedCluster& cluster = *place.cluster;
  if (!place.id_is_from_repair) {
    ETCDD_RETURN_IF_ERROR(SetClusterRelease(
        fs, dir, cluster.release ? membership::ReleaseText(*cluster.release) : ""));
  }
  return SaveToldBootstrapId(fs, dir, cluster.cluster_id, cluster.member_id, cluster.bootstrap_id);
}

}  // namespace

MemberStart::MemberStart(const Config* config, const RunParts* parts, MemberStorage* storage,
                         DamageReport* damage)
    : config_(*config),
      parts_(*parts),
      host_(*parts->host),
      history_(*parts->history),
      fs_(host_.fs()),
      storage_(*storage),
      damage_(*damage),
      dir_(config->data_dir, config->wal_dir) {}

absl::StatusOr<OpenedMember> MemberStart::Open() {
  ETCDD_ASSIGN_OR_RETURN(const StartCase start_case, Prepare());
  ETCDD_RETURN_IF_ERROR(ListenForClients());
  ETCDD_ASSIGN_OR_RETURN(Bootstrapped log, Bootstrap(start_case));
  absl::StatusOr<OpenedMember> member = OpenMember(std::move(log));
  ETCDD_RETURN_IF_ERROR(NoteDamage(member.status()));
  history_.is_waiting = false;
  ETCDD_RETURN_IF_ERROR(RecordForceFlag());
  if (const std::optional<FailoverRecord>& failover = facts_.directory.failover) {
    ETCDD_CHECK(failover->stage == FailoverRecord::Stage::kClaimed);
    ETCDD_RETURN_IF_ERROR(WriteFailoverRecord(fs_, dir_, *failover));
  }
  return member;
}

absl::StatusOr<Bootstrapped> MemberStart::Bootstrap(StartCase start_case) {
  switch (start_case) {
    case StartCase::kNewCluster: {
      ETCDD_RETURN_IF_ERROR(CheckClusterIsNew());
      ETCDD_RETURN_IF_ERROR(SetClusterRelease(fs_, dir_, ""));
      BootstrapOptions options = OpenLogOptions();
      if (new_place_->founders.empty()) options.others = OtherMembers(ListedConfig());
      return OpenLog(options);  // with one committed entry for each member
    }
    case StartCase::kJoinCluster: {
      ETCDD_RETURN_IF_ERROR(FetchCluster());
      ETCDD_RETURN_IF_ERROR(NoteDamage(RecordJoinedCluster(fs_, dir_, *new_place_)));
      return OpenLog(OpenLogOptions());  // without entries: the leader sends them
    }
    case StartCase::kRestart:
      return OpenLog(OpenLogOptions());  // and compares it with the database
  }
  return absl::InternalError("unknown case of a start");
}

absl::Status MemberStart::CheckClusterIsNew() {
  if (new_place_.has_value()) return absl::OkStatus();
  ETCDD_RETURN_IF_ERROR(FindListedPeers());
  ETCDD_RETURN_IF_ERROR(CheckNotBootstrapped(ListedConfig(), InAnyCluster(host_)));
  new_place_.emplace();
  return absl::OkStatus();
}

absl::Status MemberStart::FetchCluster() {
  if (new_place_.has_value()) return absl::OkStatus();
  ETCDD_RETURN_IF_ERROR(FindListedPeers());
  ETCDD_ASSIGN_OR_RETURN(
      JoinedCluster cluster,
      JoinCluster(ListedConfig(), InAnyCluster(host_), absl::bind_front(&Host::SameUrls, &host_)));
  new_place_.emplace().cluster = std::move(cluster);
  return absl::OkStatus();
}

absl::Status MemberStart::FindListedPeers() {
  ETCDD_RETURN_IF_ERROR(host_.Listen(config_));
  ETCDD_RETURN_IF_ERROR(ListenForClients());
  if (!parts_.discover) return absl::OkStatus();
  ETCDD_ASSIGN_OR_RETURN(discovered_, parts_.discover());
  return CheckInitialCluster(*discovered_);
}

absl::StatusOr<Bootstrapped> MemberStart::OpenLog(const BootstrapOptions& options) {
  if (parts_.discover && facts_.directory.had_wal) {
    ETCDD_LOG(kWarn,
              "discovery token is ignored since cluster already initialized; "
              "valid logs are found",
              {{"wal-dir", dir_.WalDir()}});
  }
  absl::StatusOr<Bootstrapped> log = server::Bootstrap(fs_, options, *storage_.backend());
  ETCDD_RETURN_IF_ERROR(NoteDamage(log.status()));
  return log;
}

absl::StatusOr<StartCase> MemberStart::Prepare() {
  using enum StartAction;
  facts_.obeys_force_flag = config_.force_new_cluster && history_.is_first_start;
  ETCDD_RETURN_IF_ERROR(ReadFiles());
  while (true) {
    const StartStep step = DecideStart(config_, facts_);
    history_.is_waiting = step.action == kJoinOrFound || step.action == kWait;
    if (step.action == kReady) return ChooseCase(config_, facts_.directory);
    if (step.action == kJoinOrFound) {
      absl::StatusOr<StartCase> found = JoinOrFound();
      ETCDD_RETURN_IF_ERROR(NoteDamage(found.status()));
      return found;
    }
    ETCDD_RETURN_IF_ERROR(Act(step));
  }
}

// A member that is being forced has no cluster that could repair it.
absl::Status MemberStart::NoteDamage(absl::Status status) {
  if (!forces()) damage_.Note(status, storage_.backend().get(), nullptr);
  return status;
}

absl::Status MemberStart::Act(const StartStep& step) {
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
      if (facts_.directory.problem.ok()) storage_.FreeSpaceToWrite();
      return ReadFiles();
    case kDropNote:
      ETCDD_CHECK(lock_ != nullptr && facts_.directory.owner.has_value());
      ETCDD_RETURN_IF_ERROR(RemoveDamageNote(fs_, dir_));
      return ReadFiles();
    case kDropFailoverRecord:
      ETCDD_CHECK(lock_ != nullptr && facts_.directory.has_stale_failover);
      ETCDD_RETURN_IF_ERROR(base::RemoveDurably(fs_, FailoverRecordPath(dir_)));
      return ReadFiles();
    case kSetAsideUnused:
      ETCDD_CHECK(lock_ != nullptr && !facts_.directory.members.has_writes);
      ETCDD_RETURN_IF_ERROR(CheckInitialCluster(config_));
      ETCDD_RETURN_IF_ERROR(SetAsideUnusedCluster(fs_, dir_));
      history_.yielded.reset();
      return ReadFiles();
    case kAskPeers:
      return AskPeers();
    case kWait:
      return WaitForPeers(step.reason);
    case kYield:
      facts_.directory.yielded = step.mark;
      return WriteYieldMark(fs_, dir_, step.mark);
    case kDropYieldMark:
      ETCDD_LOG(kWarn, "this member serves its data again, because of --serve-bootstrap-id",
                {{"detail", facts_.directory.yielded->evidence}});
      facts_.directory.yielded.reset();
      return base::RemoveDurably(fs_, YieldMarkPath(dir_));
    case kIgnoreForce:
      return IgnoreForceFlag(step.reason);
    case kPlanFailover:
      return PlanFailover();
    case kWriteFailover:
      return WriteFailover();
    case kClaimFailover:
      ETCDD_RETURN_IF_ERROR(RecordForceFlag());
      return ClaimFailover(host_, config_, parts_.read_archived_history,
                           /*follows_plan=*/planned_failover_.has_value(),
                           &*facts_.directory.failover);
    case kOpenDatabase:
      return OpenStorage();
    case kRefuse:
      return step.reason;
    case kResumeRepair:
      if (IsRemoval(step.reason) || PartDamagedBy(step.reason).has_value()) {
        damage_.found.emplace(facts_.directory.noted).removed = IsRemoval(step.reason);
      }
      return step.reason;
    case kReportLostLog:
      return NoteDamage(ReportLostLog());
    case kJoinOrFound:
    case kReady:
      break;
  }
  return absl::OkStatus();
}

absl::Status MemberStart::ReadFiles() {
  ETCDD_ASSIGN_OR_RETURN(facts_.directory, ReadDirectory(fs_, config_, lock_ != nullptr));
  if (lock_ != nullptr && history_.yielded) facts_.directory.yielded = history_.yielded;
  return absl::OkStatus();
}

absl::Status MemberStart::ExpectNewLayout() {
  const DirectoryState::Layout before = facts_.directory.layout;
  ETCDD_RETURN_IF_ERROR(ReadFiles());
  return facts_.directory.layout == before ? facts_.directory.problem : absl::OkStatus();
}

absl::Status MemberStart::CheckSameFiles() const {
  const DirectoryState& before = facts_.directory;
  ETCDD_ASSIGN_OR_RETURN(const DirectoryState now, ReadDirectory(fs_, config_, /*is_locked=*/true));
  if (now.layout == before.layout && now.log == before.log && now.other_data == before.other_data) {
    return absl::OkStatus();
  }
  return RestartError("its files have changed while it waited");
}

absl::Status MemberStart::PrepareDataDir() {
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
  const bool has_peers = parts_.discover || config_.initial_cluster.size() > 1 ||
                         config_.initial_cluster_state == "existing";
  if (empty && !state.had_wal && !state.has_note && !config_.IsAuto() && has_peers) {
    // A failed start must leave either an empty directory or the mark. Self-signed certificates go
    // into the directory before the first question.
    const bool stays_empty = !config_.peer_tls.auto_tls && !config_.client_tls.auto_tls &&
                             fs_.List(dir_.root()).value_or(std::vector<std::string>()).empty();
    const bool joins = config_.initial_cluster_state == "existing";
    if (stays_empty) ETCDD_RETURN_IF_ERROR(joins ? FetchCluster() : CheckClusterIsNew());
    ETCDD_RETURN_IF_ERROR(base::CreateDirsDurably(fs_, dir_.MemberDir()));
    ETCDD_RETURN_IF_ERROR(base::WriteDurably(fs_, DirectoryIdPath(dir_), ""));
  }
  ETCDD_RETURN_IF_ERROR(InitDataDir(fs_, dir_));
  // Found out here and not at the next file, when the member would have to stop.
  for (const std::string& directory : {dir_.MemberDir(), dir_.SnapDir(), dir_.WalDir()}) {
    if (!fs_.Exists(directory)) continue;
    const absl::Status writable = fs_.CheckWritable(directory);
    // A full XFS makes no file. The member can free space only once it has the lock.
    if (!IsDiskFull(writable)) ETCDD_RETURN_IF_ERROR(writable);
  }
  return absl::OkStatus();
}

absl::Status MemberStart::LockDataDir() {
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

absl::Status MemberStart::DropUnusedLog() {
  ETCDD_CHECK(lock_ != nullptr);
  ETCDD_CHECK(facts_.directory.layout == DirectoryState::Layout::kHalfFounded ||
              (facts_.directory.log == DirectoryState::Log::kEmpty && facts_.has_applied == false));
  storage_.Close();
  ETCDD_RETURN_IF_ERROR(repair::RemoveMemberFiles(fs_, dir_));
  return base::RemoveDurably(fs_, UnfinishedMarkPath(dir_));
}

absl::Status MemberStart::AskPeers() {
  ETCDD_ASSIGN_OR_RETURN(facts_.peers, SurveyAtStart(host_, config_, facts_));
  ReadRevisionToShow();
  return absl::OkStatus();
}

void MemberStart::ReadRevisionToShow() {
  if (facts_.stored_revision != 0 || storage_.backend() != nullptr ||
      !MeetListedPeers(config_, OnlyVoterOf(facts_), *facts_.peers).has_value()) {
    return;
  }
  std::tie(facts_.stored_revision, facts_.stored_index) = storage_.StoredProgress();
}

absl::Status MemberStart::WaitForPeers(const absl::Status& reason) {
  ETCDD_RETURN_IF_ERROR(host_.Listen(config_));
  const std::optional<FailoverRecord>& given_up = facts_.directory.failover;
  if (given_up.has_value()) {
    ETCDD_RETURN_IF_ERROR(AnnounceFailover(host_, config_, *given_up,
                                           membership::Activity::kWaitsWithData, reason.message()));
  } else {
    if (facts_.directory.yielded)
      ETCDD_RETURN_IF_ERROR(AnnounceYielded(host_, config_, facts_.directory));
    host_.RefuseWith(membership::Activity::kWaitsWithData,
                     absl::StrCat(kWaitsWithData, reason.message()));
  }
  if (log_limiter_.IsDue()) {
    ETCDD_LOG(kWarn, "this member waits, and does not serve its data", {base::LogField(reason)});
  }
  if (!host_.Wait(joining::kRetryInterval)) return absl::CancelledError("asked to stop");
  return given_up || facts_.directory.yielded ? absl::OkStatus() : AskPeers();
}

absl::Status MemberStart::ListenForClients() {
  if (!parts_.listen || std::exchange(listens_for_clients_, true)) return absl::OkStatus();
  return parts_.listen();
}

absl::Status MemberStart::OpenStorage() {
  const DirectoryState& state = facts_.directory;
  if (state.note != DirectoryState::Note::kNone && state.note != DirectoryState::Note::kRemoved) {
    (state.note == DirectoryState::Note::kRejoins ? damage_.rejoin_note : damage_.doubted_note) =
        state.noted;
  }
  ETCDD_RETURN_IF_ERROR(host_.Listen(config_));
  // A member that may wait leaves the client URLs to the probes.
  if (!SeeksCluster(config_, state) && !forces()) ETCDD_RETURN_IF_ERROR(ListenForClients());
  ETCDD_RETURN_IF_ERROR(NoteDamage(NoteLostBootstrapId(fs_, dir_)));
  ETCDD_RETURN_IF_ERROR(NoteDamage(storage_.Open()));
  if (damage_.doubted_note && damage_.doubted_note->part == DamagedPart::kStorage) {
    ETCDD_RETURN_IF_ERROR(NoteDamage(ReadAllRecords(*storage_.backend()->NewView())));
  }
  ETCDD_RETURN_IF_ERROR(CheckNoTwin());
  const absl::StatusOr<uint64_t> applied = ReadConsistentIndex(*storage_.backend());
  facts_.has_applied = applied.value_or(0) > 0;
  return NoteDamage(applied.status());
}

absl::Status MemberStart::CheckNoTwin() {
  if (!facts_.directory.owner.has_value() || forces()) return absl::OkStatus();
  Owner self = *facts_.directory.owner;
  // The owner's file is as old as the last start of this release.
  const KnownMembers stored = StoredMembers(storage_.backend().get());
  const auto own = stored.urls.find(self.member_id);
  if (own != stored.urls.end()) self.peer_urls = own->second;
  // The member that these files belong to may be down now, and come back beside its copy.
  for (const membership::Member& other : OtherMembers(config_)) {
    if (!config_.IsAuto() || !other.HasAnyOf(self.peer_urls)) continue;
    // The machines have swapped their addresses.
    if (StoredName(*storage_.backend()->NewView(), self.member_id) == config_.name) continue;
    if (other.HasAnyOf(UrlTexts(config_.initial_advertise_peer_urls))) {
      return absl::FailedPreconditionError(absl::StrCat(
          "this member's name is ", config_.name, ", but its files and --initial-cluster have ",
          other.name, " at its peer URL. Set --name (ETCD_NAME) to ", other.name,
          ". The packaged service takes the host name by default, and that may have changed"));
    }
    return absl::FailedPreconditionError(absl::StrCat(
        config_.data_dir, " holds the files of ", other.name, ", not of ", config_.name,
        ". Mount the right disk, or if the machines have swapped their addresses, swap them back. "
        "If this is a copy, ",
        Advice(Remedy::kJoinAgain, SetupOf(config_))));
  }
  if (own != stored.urls.end() && stored.urls.size() == 1) self.peer_urls.clear();
  return server::CheckNoTwin(host_, config_, self);
}

absl::Status MemberStart::ReportLostLog() {
  // Bootstrap names these two signs in its error.
  if (facts_.has_applied == true || facts_.directory.had_wal) {
    ETCDD_RETURN_IF_ERROR(OpenLog(OpenLogOptions()).status());
  }
  return LogDamage(absl::NotFoundError(
      absl::StrCat("there is no WAL in ", dir_.WalDir(), ", but this member had one")));
}

absl::Status MemberStart::PlanFailover() {
  const FailoverRequest request{.bump_revisions = config_.force_bump_revisions,
                                .asks_peers = config_.IsAuto(),
                                .read_archive = parts_.read_archived_history};
  ETCDD_ASSIGN_OR_RETURN(FailoverPlan plan,
                         server::PlanFailover(host_, config_, facts_.directory, request));
  facts_.failover_refusal = plan.refusal;
  if (!plan.refusal.ok()) return absl::OkStatus();
  planned_failover_ = std::move(plan.record);
  for (const SurveyedPeer& peer : plan.peers) {
    if (peer.error.empty()) continue;
    ETCDD_LOG(kWarn, "failover: a member did not answer, and may still run",
              {{"peer-urls", peer.urls}, {"error", peer.error}});
  }
  if (!plan.archive.ok()) WarnOfUnreadArchive(plan.archive.status());
  return absl::OkStatus();
}

absl::Status MemberStart::WriteFailover() {
  std::optional<FailoverRecord>& record = facts_.directory.failover;
  if (!record.has_value()) record = planned_failover_;
  ETCDD_CHECK(record.has_value());
  return server::WriteFailover(
      host_, config_, {storage_.backend(), OpenLogOptions(), ServerOptions(config_, parts_.memory)},
      &*record);
}

absl::Status MemberStart::IgnoreForceFlag(const absl::Status& reason) {
  facts_.obeys_force_flag = false;
  if (facts_.directory.log == DirectoryState::Log::kPresent)
    ETCDD_RETURN_IF_ERROR(RecordForceFlag());
  ETCDD_LOG(kWarn, "ignored --force-new-cluster; remove the flag",
            {base::LogField(reason), {"see", kPageOnRefusedFailover}});
  ETCDD_RETURN_IF_ERROR(host_.Listen(config_));
  facts_.peers.reset();  // the plan has taken its time
  host_.RefuseWith(membership::Activity::kUntold, "this member is starting");
  return absl::OkStatus();
}

absl::Status MemberStart::RecordForceFlag() {
  const std::string mark = NoForceMarkPath(config_);
  if (fs_.Exists(mark) == config_.force_new_cluster) return absl::OkStatus();
  return config_.force_new_cluster ? base::WriteDurably(fs_, mark, "")
                                   : base::RemoveDurably(fs_, mark);
}

absl::StatusOr<StartCase> MemberStart::JoinOrFound() {
  const std::optional<Owner>& owner = facts_.directory.owner;
  joining::Self self;
  if (owner.has_value()) self.empty_log_id = owner->member_id;
  if (damage_.rejoin_note.has_value()) {
    if (!config_.IsAuto()) self.cluster_id = damage_.rejoin_note->cluster_id;
    self.former_cluster_id = damage_.rejoin_note->cluster_id;
    self.former_id = damage_.rejoin_note->member_id;
    self.id = damage_.rejoin_note->new_id;
    self.id_is_from_repair = self.id != 0;
    self.others = damage_.rejoin_note->others;
  }
  self.other_data = facts_.directory.other_data;
  const joining::Hooks hooks{parts_.read_archive, nullptr, [this] { return CheckSameFiles(); }};
  ETCDD_ASSIGN_OR_RETURN(new_place_, joining::FindCluster(host_, config_, std::move(self), hooks));
  ETCDD_RETURN_IF_ERROR(CheckSameFiles());
  if (new_place_->keeps_log) {
    new_place_.reset();
    return StartCase::kRestart;
  }
  history_.began_empty |= !damage_.rejoin_note.has_value();
  if (new_place_->replaced_id != 0 && !damage_.rejoin_note.has_value()) {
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
  if (new_place_->cluster.has_value()) return StartCase::kJoinCluster;
  host_.RefuseWith(
      new_place_->restores ? membership::Activity::kRestores : membership::Activity::kFounds,
      new_place_->restores ? "this member restores the backup: the others wait for it"
                           : "this member founds its cluster");
  ETCDD_RETURN_IF_ERROR(SetClusterRelease(fs_, dir_, ""));
  ETCDD_RETURN_IF_ERROR(base::WriteDurably(fs_, UnfinishedMarkPath(dir_), ""));
  if (!new_place_->restores) return StartCase::kNewCluster;
  ETCDD_RETURN_IF_ERROR(Restore());
  return StartCase::kRestart;
}

absl::Status MemberStart::Restore() {
  storage_.Close();
  lock_.reset();  // a restore takes it
  ETCDD_RETURN_IF_ERROR(parts_.restore(NewLogOptions()));
  ETCDD_RETURN_IF_ERROR(LockDataDir());
  return storage_.Open();
}

BootstrapOptions MemberStart::NewLogOptions() const {
  BootstrapOptions options = LogOptions(ListedConfig(), parts_.memory, parts_.server.metrics);
  if (!new_place_.has_value()) return options;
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

BootstrapOptions MemberStart::OpenLogOptions() const {
  BootstrapOptions bootstrap = NewLogOptions();
  bootstrap.backend_existed = storage_.backend_existed();
  bootstrap.backend_path = storage_.backend_path();
  bootstrap.wal.clock = &host_.clock();
  bootstrap.wal.disk_free_bytes = parts_.server.disk_free_bytes;
  bootstrap.wal.background = parts_.wal_background;
  if (parts_.tune_log) parts_.tune_log(&bootstrap);
  return bootstrap;
}

absl::StatusOr<OpenedMember> MemberStart::OpenMember(Bootstrapped member) {
  for (const std::string& path :
       {UnfinishedMarkPath(dir_), DirectoryIdPath(dir_), BlockedRestorePath(dir_)}) {
    if (fs_.Exists(path)) ETCDD_RETURN_IF_ERROR(base::RemoveDurably(fs_, path));
  }
  restarted_ = member.restarted;
  ETCDD_LOG(kInfo, restarted_ ? "restarting local member" : "starting local member",
            {{"cluster-id", base::LogId(member.cluster_id)},
             {"local-member-id", base::LogId(member.member_id)},
             {"commit-index", member.storage->hard_state().commit}});
  EtcdServerOptions options = ServerOptions(config_, parts_.memory);
  if (member.storage->hard_state().term == kFoundingTerm && !forces() &&
      fs_.Exists(RestoredMarkPath(dir_))) {
    ETCDD_RETURN_IF_ERROR(
        CheckFormerClusterStopped(config_, member.member_id, InCluster(member.cluster_id, host_)));
  }
  ETCDD_ASSIGN_OR_RETURN(options.bootstrap_id,
                         OpenBootstrapId(host_, dir_, member, *storage_.backend()->NewView()));
  ETCDD_RETURN_IF_ERROR(IdentifyFromFile(host_, dir_, member.cluster_id, member.member_id));
  ETCDD_ASSIGN_OR_RETURN(const FoundReleases releases,
                         ReleaseAtStart(host_, ListedConfig(), member,
                                        *storage_.backend()->NewView(), taken_over_, forces()));
  options.joined_release = releases.joined;
  options.replaced_etcd = releases.replaced;
  ETCDD_ASSIGN_OR_RETURN(options.etcd_log_end, EtcdLogEnd(fs_, dir_, member.storage->LastIndex()));
  if (parts_.tune_server) parts_.tune_server(&options);
  host_.Connect(
      {member.member_id, member.cluster_id, UrlTexts(ListedConfig().initial_advertise_peer_urls),
       membership::ReleaseText(
           options.joined_release.value_or(membership::NewestRelease(membership::kOwnLevel)))});
  return OpenedMember{std::move(member), std::move(options)};
}

}  // namespace etcdd::server
