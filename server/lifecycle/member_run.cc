#include "server/lifecycle/member_run.h"

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "absl/functional/bind_front.h"
#include "absl/strings/str_cat.h"
#include "mvcc/backend/buckets.h"
#include "server/base/api_error.h"
#include "server/base/disk/files.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/config/data_dir.h"
#include "server/lifecycle/joining/directory_id.h"
#include "server/lifecycle/options.h"
#include "server/lifecycle/repair/hidden_files.h"
#include "server/lifecycle/repair/member_log.h"
#include "server/lifecycle/repair/old_files.h"
#include "server/member/cluster/members.h"
#include "server/membership/cluster.h"
#include "server/start/bootstrap_id_file.h"
#include "server/start/cluster_release.h"
#include "server/start/damage.h"
#include "server/start/join.h"

namespace etcdd::server {
namespace {

// A data directory that another process holds is tried again this often; the operator hears of it
// after the first second.
constexpr absl::Duration kLockRetryInterval = absl::Milliseconds(200);
constexpr absl::Duration kLockWarningAfter = absl::Seconds(1);
// A member that has joined its cluster again asks this often for its vote.
constexpr absl::Duration kRejoinInterval = absl::Seconds(1);

constexpr char kRemovedText[] = "the member has been permanently removed from the cluster";

// None if the storage cannot be read.
repair::KnownMembers MembersIn(const mvcc::Backend* backend) {
  if (backend == nullptr) return {};
  membership::Cluster cluster(0, 0);
  const absl::StatusOr<uint64_t> index = ReadConsistentIndex(*backend);
  if (!index.ok() || !cluster.Restore(*backend->NewView()).ok()) return {};
  // Until a member has published, the storage may hold only some of the founding members.
  const auto has_published = [](const auto& one) { return !one.client_urls.empty(); };
  if (std::ranges::none_of(cluster.members(), has_published)) return {};
  repair::KnownMembers known{{}, *index};
  for (const membership::Member& one : cluster.members()) known.urls[one.id] = one.peer_urls;
  return known;
}

// A start reads little of the storage, and would miss a damaged block.
absl::Status ReadAllRecords(const mvcc::View& view) {
  for (const mvcc::Bucket bucket : mvcc::ReplicatedBuckets()) {
    ETCDD_RETURN_IF_ERROR(
        view.Scan(bucket, "", "", [](std::string_view, std::string_view) { return true; }));
  }
  return absl::OkStatus();
}

// A founder that was killed before its log was complete has told nobody of it, and begins again.
// With the directory id, the mark is a founder's and not that of etcddutl.
absl::Status DropUnfinishedLog(base::FileSystem& fs, const Config& config, const DataDir& dir) {
  if (!fs.Exists(UnfinishedMarkPath(dir))) return absl::OkStatus();
  const uint64_t id = joining::ReadDirectoryId(fs, config);
  // A disk with another log may have been mounted since.
  const auto owner = repair::FindOwner(fs, dir);
  if (id == 0 || !owner.ok() || (owner->has_value() && (*owner)->member_id != id)) {
    return absl::OkStatus();
  }
  ETCDD_ASSIGN_OR_RETURN(const auto lock, TryLockDataDir(fs, dir));
  if (lock == nullptr) return absl::OkStatus();
  ETCDD_RETURN_IF_ERROR(repair::RemoveMemberFiles(fs, dir));
  return base::RemoveDurably(fs, UnfinishedMarkPath(dir));
}

// False if an operator has put the files of another member beside the note.
bool IsAbout(const repair::Damage& note, const std::optional<repair::Owner>& owner) {
  if (!owner.has_value()) return true;
  const uint64_t id = note.cleared ? note.new_id : note.member_id;
  return (id == 0 || id == owner->member_id) &&
         (note.cluster_id == 0 || note.cluster_id == owner->cluster_id);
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
  // A restore may have held the lock, and ended before it was complete.
  ETCDD_RETURN_IF_ERROR(InspectDataDir(fs_, dir_).status());
  ETCDD_ASSIGN_OR_RETURN(owner_, repair::FindOwner(fs_, dir_));
  ETCDD_RETURN_IF_ERROR(ReadDamageNote());
  ETCDD_RETURN_IF_ERROR(host_.Listen(config_));
  const bool may_wait = HadWal() ? HasEmptyLog() : config_.IsAuto() || rejoins_.has_value();
  if (parts_.listen && !may_wait) ETCDD_RETURN_IF_ERROR(parts_.listen());
  ETCDD_RETURN_IF_ERROR(NoteDamage(OpenStorage()));
  ETCDD_RETURN_IF_ERROR(CheckNoTwin());
  if (may_wait) ETCDD_RETURN_IF_ERROR(NoteDamage(FindPlace()));
  if (parts_.listen && may_wait) ETCDD_RETURN_IF_ERROR(parts_.listen());
  ETCDD_RETURN_IF_ERROR(NoteDamage(OpenServer()));
  place_ = repair::FindPlace(host_, dir_);
  if (!doubted_note_.has_value()) return absl::OkStatus();
  ETCDD_LOG(kWarn, "the damage that an earlier run has noted is not there; this member goes on",
            {{"error", std::exchange(doubted_note_, std::nullopt)->found}});
  return repair::RemoveNote(fs_, dir_);
}

void MemberRun::Start(absl::AnyInvocable<void()> on_ready) {
  server_->Start([this, on_ready = std::move(on_ready)]() mutable {
    served_ = true;
    RecordOwner();
    on_ready();
    // Without `auto`, a learner that an operator has added is the operator's to promote.
    if (rejoins_ && (rejoins_->added_again || rejoins_->stays_learner.value_or(false))) {
      EndRejoin([] {});
    }
    if (rejoins_.has_value() || (config_.IsAuto() && server_->is_learner())) AskForVote();
  });
}

void MemberRun::Stop(const absl::Status& status) {
  server_->Stop(status);
  storage_.GiveUpInstalling();
}

void MemberRun::Report(base::Conditions* out) const {
  if (!vote_delay_.empty()) out->push_back({base::ConditionKind::kLearnerWaits, vote_delay_});
}

// --- The start -----------------------------------------------------------------------------------

absl::Status MemberRun::OpenDataDir() {
  ETCDD_RETURN_IF_ERROR(repair::CheckNoHiddenFiles(fs_, dir_));
  ETCDD_RETURN_IF_ERROR(DropUnfinishedLog(fs_, config_, dir_));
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
  if (!HadWal() && !parts_.discover && (config_.IsAuto() || !fs_.Exists(repair::NotePath(dir_)))) {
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
  ETCDD_ASSIGN_OR_RETURN(std::optional<repair::Damage> note, repair::ReadNote(fs_, dir_));
  if (!note.has_value()) return absl::OkStatus();
  if (!IsAbout(*note, owner_)) return repair::RemoveNote(fs_, dir_);
  if (note->cleared) {
    rejoins_ = std::move(note);
    return absl::OkStatus();
  }
  if (note->added_again) {  // some files may have been set aside
    damage_ = std::move(note);
    damage_->removed = true;
    return absl::FailedPreconditionError(damage_->found);
  }
  // With a new id the files may be half removed. The repair asks the others whether it still holds.
  absl::Status found = note->new_id != 0 ? absl::DataLossError(note->found) : absl::OkStatus();
  if (found.ok() && note->part == DamagedPart::kLog && !config_.force_new_cluster) {
    found = repair::CheckLogAgain(fs_, dir_, *note);
  }
  if (found.ok()) doubted_note_ = note;
  if (PartDamagedBy(found).has_value()) damage_ = note;
  return found;
}

absl::Status MemberRun::OpenStorage() {
  ETCDD_RETURN_IF_ERROR(NoteLostBootstrapId(fs_, dir_));
  ETCDD_RETURN_IF_ERROR(storage_.Open());
  if (!doubted_note_ || doubted_note_->part != DamagedPart::kStorage) return absl::OkStatus();
  return ReadAllRecords(*storage_.backend()->NewView());
}

absl::Status MemberRun::CheckNoTwin() {
  if (!owner_.has_value() || config_.force_new_cluster) return absl::OkStatus();
  repair::Owner self = *owner_;
  // The owner's file is as old as the last start of this release.
  const repair::KnownMembers stored = MembersIn(storage_.backend().get());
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

bool MemberRun::HadWal() const {
  return wal::Wal::Exists(fs_, dir_.WalDir()) || fs_.Exists(dir_.WalEndFile());
}

// Such a log names no peer that could tell the member of its removal.
bool MemberRun::HasEmptyLog() const {
  if (!config_.IsAuto() || fs_.Exists(repair::OwnerPath(dir_))) return false;
  const absl::StatusOr<repair::LogFacts> log = repair::ReadLogFacts(fs_, dir_);
  return log.ok() && log->begin_index == 0 && log->last_index == 0;
}

absl::Status MemberRun::FindPlace() {
  ETCDD_ASSIGN_OR_RETURN(const uint64_t applied, ReadConsistentIndex(*storage_.backend()));
  // With signs of a lost log the directory is not empty; OpenLog says so.
  if (applied > 0 || (owner_ && !HadWal()) || doubted_note_.has_value()) return absl::OkStatus();
  joining::Self self;
  if (owner_.has_value()) self.empty_log_id = owner_->member_id;
  if (rejoins_.has_value()) {
    if (!config_.IsAuto()) self.cluster_id = rejoins_->cluster_id;
    self.former_id = rejoins_->member_id;
    self.id = rejoins_->new_id;
    self.id_is_from_repair = self.id != 0;
    self.others = rejoins_->others;
  }
  if (self.id_is_from_repair && config_.force_new_cluster) {
    return absl::FailedPreconditionError(absl::StrCat(
        "a repair has made this member ", base::LogId(self.id),
        ", which has no data yet. Start it ",
        "without --force-new-cluster. If the majority is lost, give that flag to another member"));
  }
  ETCDD_ASSIGN_OR_RETURN(new_place_, joining::FindPlace(host_, config_, std::move(self),
                                                        {parts_.read_archive, nullptr, nullptr}));
  if (new_place_->keeps_log) {
    new_place_.reset();
    return absl::OkStatus();
  }
  if (owner_.has_value()) {
    // The wait was long enough for a disk to be mounted.
    if (!HasEmptyLog()) return absl::FailedPreconditionError("the log has changed; start again");
    storage_.Close();
    ETCDD_RETURN_IF_ERROR(repair::RemoveMemberFiles(fs_, dir_));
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
  if (owner_.has_value() || doubted_note_.has_value()) {
    return LogDamage(absl::NotFoundError(
        absl::StrCat("there is no WAL in ", dir_.WalDir(), ", but this member had one")));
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
  BootstrapOptions bootstrap = NewLogOptions();
  bootstrap.backend_existed = storage_.backend_existed();
  bootstrap.backend_path = storage_.backend_path();
  bootstrap.wal.clock = &host_.clock();
  bootstrap.wal.background = parts_.wal_background;
  if (parts_.tune_log) parts_.tune_log(&bootstrap);
  // With data and no log there is nothing to ask: Bootstrap says what is wrong.
  ETCDD_ASSIGN_OR_RETURN(const uint64_t applied, ReadConsistentIndex(*storage_.backend()));
  if (!HadWal() && applied == 0 && !new_place_) ETCDD_RETURN_IF_ERROR(AskOthers(&bootstrap));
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
      NoteDamage(absl::FailedPreconditionError(kRemovedText)).IgnoreError();
    }
    parts_.server.on_removed();
  };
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
    if (server_ != nullptr) server_->Fail(status);
  });
}

absl::Status MemberRun::NoteDamage(absl::Status status) {
  const bool removed = repair::SaysRemoved(status);
  const auto part = removed ? DamagedPart::kLog : PartDamagedBy(status);
  if (!part.has_value() || config_.force_new_cluster) return status;
  repair::Damage& damage = damage_.emplace();
  damage.part = *part;
  damage.removed = removed;
  damage.found = std::string(status.message());
  if (const auto& note = rejoins_.has_value() ? rejoins_ : doubted_note_) {
    damage.stays_learner = note->stays_learner;
    damage.others = note->others;
    if (removed) damage.cluster_id = note->cluster_id;
  }
  if (*part == DamagedPart::kLog) {
    damage.stored = MembersIn(storage_.backend().get());
    damage.applied_index = damage.stored.index;
  } else {
    damage.cleared = rejoins_.has_value();
  }
  if (server_ == nullptr) return status;
  damage.found_while_running = true;
  damage.others.clear();
  for (const membership::Member& member : server_->cluster().members()) {
    if (member.id != server_->identity().member_id) damage.others.push_back(member.peer_urls);
  }
  return status;
}

void MemberRun::RecordOwner() {
  const membership::Cluster& cluster = server_->cluster();
  repair::Owner owner{cluster.local_member_id(), cluster.cluster_id(), place_, {}};
  const membership::Member* self = cluster.member(owner.member_id);
  if (self != nullptr && cluster.members().size() > 1) owner.peer_urls = self->peer_urls;
  parts_.server.background->Post([this, owner = std::move(owner)] {
    absl::Status written = base::RemoveDurably(fs_, RestoredMarkPath(dir_));
    written.Update(repair::RecordOwner(fs_, dir_, owner));
    if (!written.ok()) ETCDD_LOG(kWarn, "failed to write a note", {base::LogField(written)});
  });
}

// Two voters survive no loss. So the only voter gets a second one only if a third can follow.
void MemberRun::AskForVote(size_t next) {
  if (server_->stopped()) return;
  const std::vector<membership::Member> others = OtherMembers(config_);
  if (config_.IsAuto() && server_->cluster().Voters().size() == 1 && next < others.size()) {
    return host_.peer_client()->Ask(
        others[next].peer_urls, {"GET", kIdentityPath, {}, {}, {}}, config_.timeouts().Question(),
        [this, next, name = others[next].name](const absl::StatusOr<PeerReply>& reply) {
          if (reply.ok()) return AskForVote(next + 1);
          AskForVoteLater(name + " does not answer, and a cluster of two voters survives no loss");
        });
  }
  const uint64_t id = server_->identity().member_id;
  server_->members().Promote(id, [this, id](const absl::Status& status, const base::Reply&) {
    if (server_->stopped()) return;
    if (!status.ok() && !base::IsApiError(status, base::ErrorId::kMemberNotLearner)) {
      return AskForVoteLater(std::string(status.message()));
    }
    vote_delay_.clear();
    const char* const text =
        rejoins_.has_value() ? "this member has its vote again" : "this member is a voter";
    EndRejoin([id, text] { ETCDD_LOG(kInfo, text, {{"local-member-id", base::LogId(id)}}); });
  });
}

void MemberRun::AskForVoteLater(std::string reason) {
  if (server_->stopped()) return;
  if (reason != vote_delay_) {
    ETCDD_LOG(kWarn, "this learner waits for its vote", {{"error", reason}});
  }
  vote_delay_ = std::move(reason);
  parts_.server.strand->PostAfter(kRejoinInterval, [this] { AskForVote(); });
}

void MemberRun::EndRejoin(base::Task then) {
  rejoins_.reset();
  parts_.server.background->Post([this, then = std::move(then)]() mutable {
    const absl::Status removed = repair::RemoveNote(fs_, dir_);
    if (!removed.ok()) ETCDD_LOG(kWarn, "failed to remove a note", {base::LogField(removed)});
    then();
  });
}

}  // namespace etcdd::server
