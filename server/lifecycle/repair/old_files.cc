#include "server/lifecycle/repair/old_files.h"

#include <algorithm>
#include <optional>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/base/check.h"
#include "server/base/disk/directories.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/config/backend_dir.h"
#include "server/config/data_dir.h"
#include "server/config/file_names.h"
#include "server/datadir/aside_dir.h"
#include "server/datadir/bootstrap_id_file.h"
#include "server/datadir/lost_disk.h"
#include "server/datadir/member_log.h"
#include "server/datadir/owner.h"
#include "server/datadir/set_aside.h"
#include "server/health/advice.h"
#include "server/lifecycle/joining/joiner.h"
#include "server/start/stop_reason.h"
#include "wal/wal.h"

namespace etcdd::repair {
namespace {

using server::Remedy;

class OldFiles {
 public:
  OldFiles(server::Host& host, const server::Config& config, server::Damage damage)
      : host_(host),
        fs_(host.fs()),
        config_(config),
        dir_(config.data_dir, config.wal_dir),
        damage_(std::move(damage)) {}

  absl::Status GiveUp() {
    if (damage_.added_again) return SetAside();  // a crash has interrupted that
    if (damage_.removed) {
      ETCDD_RETURN_IF_ERROR(ReadOwner());
    } else if (damage_.new_id == 0) {
      if (config_.IsAuto()) lost_ = server::FindLostDisk(fs_, dir_);
      ETCDD_RETURN_IF_ERROR(lost_.has_value() ? BeginWithOneDisk() : BeginRepair());
    }
    // With `auto` the cluster adds the member for the asking, so it must be able to follow.
    if (damage_.removed && config_.IsAuto()) ETCDD_RETURN_IF_ERROR(CheckMaySetAside());
    ETCDD_RETURN_IF_ERROR(host_.Listen(config_));
    // Only the cluster of these files can take their place: a restored or forced one may lack their
    // writes.
    ETCDD_RETURN_IF_ERROR(IdentifyFromFile(host_, dir_, damage_.cluster_id, damage_.member_id));
    if (is_told_of_removal_) AnnounceData();
    const absl::StatusOr<joining::Admission> place =
        joining::FindCluster(host_, config_, Self(), Hooks());
    if (!place.ok()) {
      ETCDD_RETURN_IF_ERROR(files_check_);
      const bool stays_removed = damage_.removed && server::IsRemoval(place.status());
      if (stays_removed || !absl::IsFailedPrecondition(place.status())) return place.status();
      return absl::FailedPreconditionError(
          absl::StrCat(damage_.found, ". ", place.status().message()));
    }
    ETCDD_CHECK(place->cluster.has_value());
    ETCDD_RETURN_IF_ERROR(CheckReplaced(*place->cluster));
    const bool is_corrupt = place->id_is_from_repair && !lost_.has_value();
    return is_corrupt ? Remove(*place->cluster) : BeginToSetAside(*place->cluster);
  }

 private:
  absl::Status Refusal(absl::string_view why, absl::string_view remedy) const {
    return absl::FailedPreconditionError(absl::StrCat(damage_.found, ". ", why, ". ", remedy));
  }

  std::string HowToDelete(const std::string& mark) const {
    server::Setup setup = SetupOf(config_);
    setup.mark = mark;
    return Advice(Remedy::kDeleteMark, setup);
  }

  absl::Status WalIsMissing(const std::string& if_lost) const {
    return Refusal(
        absl::StrCat("If the disk of ", dir_.WalDir(), " is not mounted, or --wal-dir ",
                     "is wrong, mend that and start the member again: nothing was changed"),
        "If the disk is lost, " + if_lost);
  }

  absl::Status CheckNotCopied(const server::Owner& owner) const {
    const std::string& last_dir = owner.place.data_dir;
    if (!last_dir.empty() && last_dir != host_.Locate(dir_.root()).path) {
      return Refusal(absl::StrCat("This may be a copy: member ", base::LogId(owner.member_id),
                                  " last ran in ", last_dir),
                     "If you have moved the directory, " + HowToDelete(server::OwnerPath(dir_)));
    }
    return absl::OkStatus();
  }

  // Who this member is, if its files prove both that and the damage.
  absl::StatusOr<server::Owner> CheckFiles() const {
    ETCDD_ASSIGN_OR_RETURN(const std::optional<server::Owner> owner, server::FindOwner(fs_, dir_));
    const absl::Status log = server::CheckLogAgain(fs_, dir_, damage_);
    if (log.ok())
      return Refusal("The log is whole when it is read again", "Start the member again");
    if (!server::PartDamagedBy(log).has_value()) return log;
    const std::string join =
        Advice(Remedy::kJoinAgain, SetupOf(config_, owner.has_value() ? owner->member_id : 0));
    if (!wal::Wal::Exists(fs_, dir_.WalDir())) return WalIsMissing(join);
    if (!owner.has_value()) {
      return Refusal("No readable file says which member this is", "To replace it, " + join);
    }
    ETCDD_RETURN_IF_ERROR(CheckNotCopied(*owner));
    const absl::Status place = server::CheckLogPlace(host_, dir_, *owner);
    if (place.ok()) return *owner;
    return Refusal(place.message(),
                   "Correct --wal-dir or mount the disk; only if you have moved the log, " +
                       HowToDelete(server::OwnerPath(dir_)));
  }

  absl::Status ReadOwner() {
    ETCDD_ASSIGN_OR_RETURN(const std::optional<server::Owner> owner, server::FindOwner(fs_, dir_));
    if (!owner.has_value()) return absl::OkStatus();
    ETCDD_ASSIGN_OR_RETURN(const std::optional<server::Damage> note,
                           server::ReadDamageNote(fs_, dir_));
    is_told_of_removal_ = note.has_value() && note->removed;
    damage_.member_id = owner->member_id;
    damage_.cluster_id = owner->cluster_id;
    return absl::OkStatus();
  }

  // A member that plans a failover learns from this what it would lose.
  void AnnounceData() {
    const server::LogFacts log = server::ReadLogFacts(fs_, dir_).value_or(server::LogFacts());
    membership::PeerIdentity own = host_.peer_client()->IdentityFor(0);
    own.log_term = log.last_term;
    own.log_index = log.last_index;
    own.raft_term = std::max(log.raft_term, damage_.newer_term);
    own.revision = damage_.newer_revision;
    if (damage_.newer_term != 0) own.data = membership::DataStatus::kReplaced;
    host_.peer_client()->Identify(own);
  }

  // If that cluster is lost too, the next failover must pass its term and its revision.
  absl::Status NoteNewerCluster(const membership::PeerIdentity& peer) {
    const membership::PeerIdentity own = host_.peer_client()->IdentityFor(0);
    if (!is_told_of_removal_ || peer.activity != membership::Activity::kUntold ||
        !peer.bootstrap.known() || peer.bootstrap.value == own.bootstrap.value ||
        !SharesRemovals(own, peer) || peer.raft_term <= damage_.newer_term) {
      return absl::OkStatus();
    }
    damage_.newer_term = peer.raft_term;
    damage_.newer_revision = std::max(damage_.newer_revision, peer.revision);
    AnnounceData();
    return server::WriteDamageNote(fs_, dir_, damage_);
  }

  absl::Status BeginRepair() {
    ETCDD_ASSIGN_OR_RETURN(const server::Owner owner, CheckFiles());
    damage_.member_id = owner.member_id;
    damage_.cluster_id = owner.cluster_id;
    ETCDD_LOG(kWarn,
              "the log is damaged; this member leaves its cluster and joins it again, since it may "
              "have forgotten what it acknowledged",
              {{"error", damage_.found}});
    return damage_.found_while_running ? server::WriteDamageNote(fs_, dir_, damage_)
                                       : absl::OkStatus();
  }

  // Leaves no note, so a start with both disks finds the member as it was.
  absl::Status BeginWithOneDisk() {
    const server::Owner& owner = lost_->owner;
    ETCDD_RETURN_IF_ERROR(CheckNotCopied(owner));
    if (lost_->kind == server::LostDisk::Kind::kWal &&
        !server::CheckLogPlace(host_, dir_, owner).ok()) {
      return WalIsMissing("mount an empty one in its place, and start the member");
    }
    damage_.member_id = owner.member_id;
    damage_.cluster_id = owner.cluster_id;
    ETCDD_LOG(
        kWarn,
        "one disk of this member lacks its files; mount it if it is not lost. Once the others "
        "have a quorum, the member joins them again and sets its remaining files aside. If "
        "all members have lost a disk, restore the backup",
        {{"error", damage_.found}});
    return server::NoteLostBootstrapId(fs_, dir_);
  }

  absl::Status CheckDiskIsStillLost() const {
    const std::optional<server::LostDisk> now = server::FindLostDisk(fs_, dir_);
    if (now && now->kind == lost_->kind && now->owner.member_id == lost_->owner.member_id) {
      return absl::OkStatus();
    }
    return server::RestartError("its files have changed while it waited");
  }

  joining::Self Self() const {
    joining::Self self;
    self.files = damage_.removed ? joining::OldFiles::kRemoved : joining::OldFiles::kDamagedLog;
    self.cluster_id = damage_.cluster_id;
    self.former_id = damage_.member_id;
    self.applied_index = damage_.applied_index;
    self.id = damage_.removed ? 0 : damage_.new_id;
    self.id_is_from_repair = self.id != 0;
    self.removal = damage_.found;
    self.is_told_of_removal = is_told_of_removal_;
    self.others = damage_.others;
    return self;
  }

  joining::Hooks Hooks() {
    joining::Hooks hooks;
    hooks.check_files = [this] { return files_check_ = CheckSameFiles(); };
    hooks.see_peer = [this](const auto& peer) { return NoteNewerCluster(peer); };
    // A note with the new id would have the next start delete the files. The cluster repeats the
    // id.
    if (lost_.has_value()) return hooks;
    hooks.save_successor = [this](const server::Successor& successor) {
      damage_.new_id = successor.id;
      // A learner of an unfinished repair had a vote, or had none, before that.
      if (!damage_.stays_learner.has_value()) damage_.stays_learner = successor.was_learner;
      return server::WriteDamageNote(fs_, dir_, damage_);
    };
    return hooks;
  }

  // The operator may have put the right files in place meanwhile.
  absl::Status CheckSameFiles() const {
    if (lost_.has_value()) return CheckDiskIsStillLost();
    if (damage_.removed || damage_.new_id != 0) return absl::OkStatus();
    ETCDD_ASSIGN_OR_RETURN(const server::Owner present, CheckFiles());
    if (present.member_id == damage_.member_id && present.cluster_id == damage_.cluster_id) {
      return absl::OkStatus();
    }
    return Refusal("The files were exchanged meanwhile", "Start the member again");
  }

  // The note may be old, or lie beside other files.
  absl::Status CheckReplaced(const server::JoinedCluster& cluster) const {
    std::optional<server::Owner> owner;
    if (lost_.has_value()) {
      ETCDD_RETURN_IF_ERROR(CheckDiskIsStillLost());
      owner = lost_->owner;
    } else {
      ETCDD_ASSIGN_OR_RETURN(owner, server::FindOwner(fs_, dir_));
    }
    if (!owner.has_value()) return absl::OkStatus();
    const bool listed =
        std::ranges::count(cluster.members, owner->member_id, &membership::Member::id) > 0;
    if (!listed && owner->cluster_id == cluster.cluster_id) return absl::OkStatus();
    return Refusal(absl::StrCat("The files are of member ", base::LogId(owner->member_id),
                                ", which no repair has replaced"),
                   lost_.has_value()
                       ? "Correct --data-dir and --wal-dir, or mount this member's disks"
                       : "To go on with them, " + HowToDelete(server::DamageNotePath(dir_)));
  }

  absl::Status Remove(const server::JoinedCluster& cluster) {
    ETCDD_CHECK(!damage_.removed && config_.auto_repair);
    ETCDD_CHECK(damage_.new_id != 0 && damage_.new_id == cluster.member_id);
    ETCDD_RETURN_IF_ERROR(RemoveMemberFiles(fs_, dir_));
    damage_.cleared = true;
    ETCDD_RETURN_IF_ERROR(server::WriteDamageNote(fs_, dir_, damage_));
    ETCDD_LOG(kInfo, "this member joins its cluster again; its old files are removed",
              {{"local-member-id", base::LogId(damage_.new_id)}});
    return absl::OkStatus();
  }

  absl::Status CheckMaySetAside() const {
    const std::string mark = server::RestoredMarkPath(dir_);
    if (fs_.Exists(mark)) {
      return Refusal("Its data was restored and has not served yet",
                     "To set it aside, " + HowToDelete(mark));
    }
    if (config_.auto_repair) return absl::OkStatus();
    return Refusal("Its data stays", "To set it aside, give --auto-repair=true");
  }

  absl::Status BeginToSetAside(const server::JoinedCluster& cluster) {
    ETCDD_CHECK(cluster.member_id != 0 && cluster.member_id != damage_.member_id);
    ETCDD_RETURN_IF_ERROR(CheckMaySetAside());
    // The note says that whatever is set aside belongs to this copy, so the older one goes first.
    const std::string older = AsideDir(fs_, dir_, server::kRemovedMemberName);
    ETCDD_RETURN_IF_ERROR(fs_.RemoveTree(older));
    ETCDD_RETURN_IF_ERROR(fs_.SyncDir(base::ParentOf(older)));
    damage_.part = server::DamagedPart::kLog;
    damage_.stays_learner.reset();
    damage_.new_id =
        0;  // the operator may remove and add the member once more before it has joined
    damage_.cleared = false;
    damage_.added_again = true;
    // Those files have two owners, and the note must count beside either.
    if (lost_ && lost_->kind == server::LostDisk::Kind::kReturned) damage_.member_id = 0;
    ETCDD_RETURN_IF_ERROR(server::WriteDamageNote(fs_, dir_, damage_));
    return SetAside();
  }

  absl::Status SetAside() {
    ETCDD_CHECK(damage_.added_again && !damage_.cleared);
    const std::string aside = AsideDir(fs_, dir_, server::kRemovedMemberName);
    // Not before the note: with a version file, a start would use a WAL that has lost its database.
    if (!fs_.Exists(dir_.VersionFile())) ETCDD_RETURN_IF_ERROR(server::InitDataDir(fs_, dir_));
    ETCDD_RETURN_IF_ERROR(MoveMemberFiles(fs_, dir_, aside));
    damage_.cleared = true;
    ETCDD_RETURN_IF_ERROR(server::WriteDamageNote(fs_, dir_, damage_));
    ETCDD_LOG(kWarn, "this member was removed and added again; its old data is set aside",
              {{"former-member-id", base::LogId(damage_.member_id)}, {"path", aside}});
    return absl::OkStatus();
  }

  server::Host& host_;
  base::FileSystem& fs_;
  const server::Config& config_;
  const server::DataDir dir_;
  server::Damage damage_;
  std::optional<server::LostDisk> lost_;
  bool is_told_of_removal_ = false;  // only the note records it, and not the member's log
  absl::Status files_check_;         // the last result of CheckSameFiles
};

}  // namespace

absl::Status GiveUpFiles(server::Host& host, const server::Config& config, server::Damage damage) {
  return OldFiles(host, config, std::move(damage)).GiveUp();
}

absl::Status RemoveMemberFiles(base::FileSystem& fs, const server::DataDir& dir) {
  ETCDD_ASSIGN_OR_RETURN(const auto names, WalFileNames(fs, dir));
  for (const std::string& name : names) {
    ETCDD_RETURN_IF_ERROR(fs.RemoveTree(base::JoinPath(dir.WalDir(), name)));
  }
  if (fs.Exists(dir.WalDir())) ETCDD_RETURN_IF_ERROR(fs.SyncDir(dir.WalDir()));
  ETCDD_RETURN_IF_ERROR(server::RemoveBackendDirs(fs, dir.SnapDir()));
  return base::RemoveContents(fs, dir.SnapDir());
}

}  // namespace etcdd::repair
