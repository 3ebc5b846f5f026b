#include "server/daemon/backup.h"

#include <sys/stat.h>

#include <algorithm>
#include <utility>

#include "absl/functional/bind_front.h"
#include "absl/strings/str_cat.h"
#include "server/backup/objects/encrypted_store.h"
#include "server/backup/objects/store_url.h"
#include "server/backup/replay/read_chain.h"
#include "server/backup/replay/verify.h"
#include "server/base/disk/directories.h"
#include "server/base/disk/disk_budget.h"
#include "server/base/disk/volume.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/config/data_dir.h"
#include "server/daemon/threads.h"
#include "server/lifecycle/member_run.h"
#include "server/member/local_member.h"
#include "server/member/status/overview.h"
#include "server/os/detached.h"

namespace etcdd::server {
namespace {

constexpr uint64_t kPartBytesWithoutQuota = 64 << 20;
constexpr uint64_t kProofUnsyncedBytesMax = 8 << 20;

absl::Time ModificationTime(const std::string& path) {
  struct stat info {};
  return stat(path.c_str(), &info) == 0 ? absl::TimeFromTimespec(info.st_mtim)
                                        : absl::InfiniteFuture();
}

absl::Status CheckScratchSpace(const std::string& dir, uint64_t bytes) {
  const uint64_t free_bytes = base::VolumeFreeBytes(dir);
  if (bytes < base::DivideDisk(free_bytes).scratch_bytes) return absl::OkStatus();
  return absl::ResourceExhaustedError(
      absl::StrCat(dir, " has ", free_bytes, " bytes free, and a proof needs ",
                   bytes + base::kDiskHeadroomBytes, "; make room, or set --backup-scratch-dir"));
}

absl::StatusOr<std::string> SecretIn(const std::string& key_file) {
  if (key_file.empty()) return "";
  ETCDD_ASSIGN_OR_RETURN(const auto key,
                         objects::ReadKeyFile(*base::NewPosixFileSystem(), key_file));
  return key.secret;
}

void LogBypassed(const std::vector<absl::Status>& bypassed) {
  for (const absl::Status& damage : bypassed) {
    ETCDD_LOG(kWarn, "a file of the backup is damaged; another one has its entries",
              {base::LogField(damage)});
  }
}

}  // namespace

absl::Status DaemonBackup::Open() {
  const Config& config = *parts_.config;
  if (config.backup.url.empty() || config.backup.is_read_only) return absl::OkStatus();
  objects::StoreOptions options{.key_file = config.backup.key_file,
                                .retry_time = absl::ZeroDuration()};
  // A base has at most 10,000 parts, and one of them is in memory.
  const uint64_t wanted = config.quota_backend_bytes < 0
                              ? kPartBytesWithoutQuota
                              : static_cast<uint64_t>(config.quota_backend_bytes) / 8000;
  const uint64_t limit = parts_.memory->budget().limit_bytes;
  options.part_bytes =
      std::max<uint64_t>(options.part_bytes, limit == 0 ? wanted : std::min(wanted, limit / 64));
  const std::string snap_dir = DataDir(config.data_dir, config.wal_dir).SnapDir();
  const auto record = archive::ReadLocalRecord(*scratch_fs_, snap_dir);
  options.must_exist = record.has_value() &&
                       record->url_hash == base::Crc32c(0, objects::RedactUrl(config.backup.url));
  auto store = objects::OpenObjectStore(config.backup.url, options);
  if (!store.ok()) {
    return absl::InvalidArgumentError(
        absl::StrCat("cannot use --backup-url: ", store.status().message()));
  }
  store_ = *std::move(store);
  ETCDD_ASSIGN_OR_RETURN(key_secret_, SecretIn(config.backup.key_file));
  log_written_ = ModificationTime(DataDir(config.data_dir, config.wal_dir).WalEndFile());
  return absl::OkStatus();
}

void DaemonBackup::CheckBackupHasEnded() {
  const Config& config = *parts_.config;
  const std::string snap_dir = DataDir(config.data_dir, config.wal_dir).SnapDir();
  std::optional<archive::LocalRecord> record = archive::ReadLocalRecord(*parts_.fs, snap_dir);
  if (!record.has_value() || record->url_hash == 0) return;
  if (config.backup.has_ended) {
    record->url_hash = 0;
    const absl::Status written = archive::WriteLocalRecord(*parts_.fs, snap_dir, *record);
    if (written.ok()) return;
    ETCDD_LOG(kWarn, "failed to record --confirm-no-backup; give it at the next start too",
              {base::LogField(written)});
    return;
  }
  ended_ = absl::StrCat("its data was backed up in timeline ", record->timeline.Name());
  ETCDD_LOG(kWarn,
            "this member has had a --backup-url, and runs without a backup. Give it the flag "
            "again, or start it once with --confirm-no-backup",
            {{"timeline", record->timeline.Name()}});
}

void DaemonBackup::Report(base::Conditions* out) const {
  if (!ended_.empty()) out->push_back({base::ConditionKind::kBackupEnded, ended_});
}

void DaemonBackup::Start(MemberRun* run) {
  const Config& config = *parts_.config;
  if (config.backup.url.empty()) CheckBackupHasEnded();
  if (store_ == nullptr) return;
  const DataDir dir(config.data_dir, config.wal_dir);
  archive::Directory directory{
      parts_.fs, dir, archive::DirectoryFingerprint(*scratch_fs_, dir.SnapDir(), config.name),
      archive::ReadLocalRecord(*parts_.fs, dir.SnapDir())};
  server_ = run->server();
  overview_ = &run->server()->overview();
  // What a kill leaves beside `member` would stop a restore script that deletes only `member`.
  const std::string home =
      base::IsVolume(*scratch_fs_, dir.MemberDir()) ? dir.root() : dir.MemberDir();
  // Members may share --backup-scratch-dir, and the proof removes its own directory whole.
  scratch_dir_ = config.backup.scratch_dir.empty()
                     ? base::JoinPath(home, kBackupScratchName)
                     : base::JoinPath(config.backup.scratch_dir,
                                      absl::StrCat(kBackupScratchName, "-",
                                                   base::LogId(server_->identity().member_id)));
  // Not patient: its delay is what a disaster loses.
  shipping_ = base::NewThreadStrand("etcdd-ship");
  chores_ = NewPatientStrand("etcdd-archive");
  checks_ = NewPatientStrand("etcdd-dry-run");
  bulk_ = NewPatientStrand("etcdd-proof", kMostPatientNice);
  bulk_->Post([this, of_old_release = base::JoinPath(dir.root(), kBackupScratchName)] {
    scratch_fs_->RemoveTree(scratch_dir_).IgnoreError();
    if (parts_.config->backup.scratch_dir.empty()) {
      scratch_fs_->RemoveTree(of_old_release).IgnoreError();
    }
  });
  source_.emplace(server_, archive::WalFiles{parts_.fs, dir.WalDir(), shipping_.get()},
                  absl::bind_front(&MemberRun::KeepWalFrom, run));
  archiver_.emplace(
      archive::Context{MakeOptions(*run), parts_.loop, shipping_.get(), chores_.get(), bulk_.get(),
                       parts_.background, parts_.clock, parts_.random, store_.get(), &*source_,
                       absl::bind_front(&DaemonBackup::Prove, this), std::move(directory),
                       checks_.get(), [this] { return Peers(); }, [this] { return CheckKeyFile(); },
                       [this] { return FindPlacement(); }});
  archive::AddMetrics([this] { return status().value_or(archive::Status()); }, parts_.metrics);
}

void DaemonBackup::Finish(base::Task done) {
  if (!archiver_.has_value()) return done();
  archiver_->Finish(std::move(done));
}

void DaemonBackup::Close() {
  is_closed_ = true;
  if (store_ != nullptr) store_->Cancel();
  archiver_.reset();
  source_.reset();
  shipping_.reset();
  chores_.reset();
  bulk_.reset();
  checks_.reset();
}

void DaemonBackup::CheckAgain() {
  if (archiver_.has_value()) archiver_->CheckAgain();
}

std::vector<archive::Peer> DaemonBackup::Peers() const {
  std::vector<archive::Peer> peers;
  for (const membership::Member& member : server_->cluster().members()) {
    if (member.id == server_->identity().member_id) continue;
    archive::Peer& peer = peers.emplace_back();
    peer.name = member.name;
    const MemberFacts& facts = overview_->facts().Of(member.id);
    peer.base = facts.newest_base_backup;
    peer.retention = facts.backup_retention;
  }
  return peers;
}

absl::Status DaemonBackup::CheckKeyFile() const {
  const std::string& path = parts_.config->backup.key_file;
  // The file may be on a mount that hangs.
  const os::DetachedCall<absl::StatusOr<std::string>> read([path] { return SecretIn(path); });
  ETCDD_ASSIGN_OR_RETURN(const std::string secret, read.AwaitWhile([this] { return !is_closed_; }));
  if (secret == key_secret_) return absl::OkStatus();
  return absl::FailedPreconditionError(
      absl::StrCat(path,
                   " does not hold the key with which this member encrypts the backup. Put that "
                   "key back; to change the key, give all members a new --backup-url"));
}

archive::Placement DaemonBackup::FindPlacement() const {
  const Config& config = *parts_.config;
  const auto url = objects::ParseStoreUrl(config.backup.url);
  if (!url.ok() || url->kind != objects::StoreUrl::Kind::kDirectory)
    return archive::Placement::kApart;
  // The archive may be on a mount that hangs.
  const os::DetachedCall<absl::StatusOr<archive::Placement>> call(
      [path = url->path, dir = DataDir(config.data_dir, config.wal_dir)] {
        return std::max(archive::PlacementOf(path, dir.root()),
                        archive::PlacementOf(path, dir.WalDir()));
      });
  return call.AwaitWhile([this] { return !is_closed_; }).value_or(archive::Placement::kApart);
}

std::optional<archive::Status> DaemonBackup::status() const {
  if (!archiver_.has_value()) return std::nullopt;
  return archiver_->status();
}

archive::Options DaemonBackup::MakeOptions(const MemberRun& run) const {
  const BackupConfig& config = parts_.config->backup;
  archive::Options options;
  options.retention = config.retention;
  options.base_interval = config.base_interval;
  options.proof_interval = config.proof_interval;
  options.ship_interval = config.upload_interval;
  options.backlog_bytes_max = config.backlog_bytes_max;
  options.is_encrypted = !config.key_file.empty();
  options.dry_run_log_bytes_max = 64 << 10;
  options.forced_new_cluster = run.has_failed_over();
  options.restore_timeline = config.restore_timeline;
  options.earlier_run = {source_->last_log_index(), server_->raft_term(), log_written_};
  // A file exists about three times while it is shipped or merged, and both happen at once.
  if (const uint64_t limit = parts_.memory->budget().limit_bytes; limit > 0) {
    options.file_bytes = std::min(options.file_bytes, limit / 128);
  }
  return options;
}

absl::StatusOr<archive::Tested> DaemonBackup::Prove(const archive::Timeline& timeline,
                                                    const archive::Chain& chain,
                                                    const std::atomic<bool>& cancelled) const {
  const std::string parent = ParentOf(scratch_dir_);
  ETCDD_RETURN_IF_ERROR(scratch_fs_->CreateDirs(parent));
  // This is a lower bound. `progress` watches the disk while the test runs.
  ETCDD_RETURN_IF_ERROR(CheckScratchSpace(parent, chain.base.stored_bytes));
  replay::ReplayOptions place;
  place.store = store_.get();
  place.fs = scratch_fs_.get();
  place.clock = parts_.clock;
  place.memory_bytes = FreeMemory();
  if (const uint64_t limit = parts_.memory->budget().limit_bytes; limit > 0) {
    place.memory_bytes = std::min(place.memory_bytes, limit / 2);
  }
  place.unsynced_bytes_max = kProofUnsyncedBytesMax;
  place.cancelled = &cancelled;
  place.check_memory = absl::bind_front(&DaemonBackup::CheckMemory, this);
  place.progress = [&](uint64_t, uint64_t) {
    ETCDD_RETURN_IF_ERROR(CheckMemory(0));
    return CheckScratchSpace(parent, 0);
  };
  const absl::Status fits = CheckMemory(server_->store().stats().key_bytes);
  const absl::StatusOr<replay::Verified> verified =
      fits.ok() ? replay::Verify(place, timeline, chain, scratch_dir_) : fits;
  if (replay::IsOutOfMemory(verified.status())) {
    ETCDD_ASSIGN_OR_RETURN(const auto bypassed,
                           replay::ReadChain(place, timeline, chain, scratch_dir_ + ".base"));
    LogBypassed(bypassed);
    ETCDD_LOG(kWarn,
              "too little memory for a full restore test: the files of the backup are intact and "
              "complete, but were not replayed or compared with the cluster's hash. Run `etcddutl "
              "backup verify` on another machine, or give this member more memory",
              {{"base", chain.base.Name()}, base::LogField(verified.status())});
    return archive::Tested::kRead;
  }
  ETCDD_RETURN_IF_ERROR(verified.status());
  LogBypassed(verified->bypassed);
  if (verified->compared_at.has_value() && verified->compared_at->index == chain.end.index) {
    return archive::Tested::kReplayed;
  }
  return absl::DataLossError(absl::StrCat("the hash of entry ", chain.end.index, " is missing"));
}

// Values in memory give way to a replay. Keys and the reserve for clients do not.
uint64_t DaemonBackup::FreeMemory() const {
  const MemoryBudget budget = parts_.memory->budget();
  if (budget.limit_bytes == 0) return UINT64_MAX / 4;
  const uint64_t fixed = Less(AnonymousBytes(*scratch_fs_), server_->store().stats().value_bytes());
  return Less(UsableBytes(budget.sized_for_bytes()), fixed + budget.transient_bytes_min);
}

absl::Status DaemonBackup::CheckMemory(uint64_t bytes) const {
  const uint64_t free_bytes = FreeMemory();
  if (bytes < free_bytes) return absl::OkStatus();
  return replay::OutOfMemory(absl::StrCat("the replay needs more than the ", free_bytes,
                                          " bytes of memory that this member has free"));
}

}  // namespace etcdd::server
