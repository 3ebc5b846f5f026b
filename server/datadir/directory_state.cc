#include "server/datadir/directory_state.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "server/base/check.h"
#include "server/base/disk/files.h"
#include "server/base/status_macros.h"
#include "server/config/data_dir.h"
#include "server/config/file_names.h"
#include "server/datadir/bootstrap_id_file.h"
#include "server/datadir/directory_id.h"
#include "server/datadir/hidden_files.h"
#include "server/datadir/lost_disk.h"
#include "server/datadir/set_aside.h"
#include "server/health/advice.h"
#include "server/start/damage.h"
#include "wal/wal.h"

namespace etcdd::server {
namespace {

// With the directory id, the mark is a founder's and not that of etcddutl.
bool IsHalfFounded(base::FileSystem& fs, const Config& config, const DataDir& dir) {
  if (!fs.Exists(UnfinishedMarkPath(dir))) return false;
  const uint64_t id = ReadDirectoryId(fs, config);
  // A disk with another log may have been mounted since.
  const auto owner = FindOwner(fs, dir);
  return id != 0 && owner.ok() && (!owner->has_value() || (*owner)->member_id == id);
}

DirectoryState::Layout LayoutOf(const absl::StatusOr<DataDirFindings>& findings) {
  using enum DirectoryState::Layout;
  if (!findings.ok()) return absl::IsDataLoss(findings.status()) ? kVersionLost : kUnusable;
  if (findings->kind == DataDirKind::kEmpty) return kEmpty;
  if (findings->kind == DataDirKind::kEtcdd) return kOurs;
  if (findings->kind == DataDirKind::kEtcd) return kEtcd;
  return findings->kind == DataDirKind::kUnknown ? kVersionLost : kUnusable;
}

void ReadLogState(base::FileSystem& fs, const Config& config, const DataDir& dir,
                  DirectoryState* state) {
  using enum DirectoryState::Log;
  if (!wal::Wal::Exists(fs, dir.WalDir())) {
    state->log = state->had_wal || state->owner.has_value() ? kLost : kNone;
    return;
  }
  state->log = kPresent;
  const bool has_served = fs.Exists(OwnerPath(dir));
  const bool may_be_leftover =
      state->owner && state->owner->peer_urls.empty() && config.initial_cluster.size() > 1;
  const auto failover = ReadFailoverRecord(fs, dir).value_or(std::nullopt);
  const bool asks_peers = config.IsAuto() || (failover.has_value() && failover->asks_peers);
  if (!asks_peers || (has_served && !may_be_leftover)) return;
  absl::StatusOr<LogFacts> log = ReadLogFacts(fs, dir);
  if (!log.ok()) return;  // Bootstrap reports it
  if (!has_served && log->begin_index == 0 && log->last_index == 0) state->log = kEmpty;
  if (log->knows_all_others) state->members = *std::move(log);
}

// A missing WAL is Log::kLost instead, because the database beside it still tells the members.
bool ReadWalOnly(base::FileSystem& fs, const DataDir& dir, DirectoryState* state) {
  const std::optional<LostDisk> lost = FindLostDisk(fs, dir);
  if (!lost || lost->kind == LostDisk::Kind::kWal) return false;
  // A crash may have interrupted the move of the files.
  const std::optional<Damage> note = ReadDamageNote(fs, dir).value_or(std::nullopt);
  if (note && note->added_again && !note->cleared) state->noted = *note;
  state->layout = DirectoryState::Layout::kWalOnly;
  state->noted.part = DamagedPart::kLog;
  state->noted.found =
      absl::StrCat(dir.root(), " does not hold the data that belongs to the WAL in ", dir.WalDir(),
                   ". Check that both disks are mounted");
  state->problem = LogDamage(absl::DataLossError(state->noted.found));
  return true;
}

bool IsAbout(const Damage& note, const std::optional<Owner>& owner) {
  if (!owner.has_value()) return true;
  const uint64_t id = note.cleared ? note.new_id : note.member_id;
  return (id == 0 || id == owner->member_id) &&
         (note.cluster_id == 0 || note.cluster_id == owner->cluster_id);
}

DirectoryState::Note CheckNote(base::FileSystem& fs, const DataDir& dir, DirectoryState* state) {
  using enum DirectoryState::Note;
  const Damage& note = state->noted;
  if (!IsAbout(note, state->owner)) return kOfOtherMember;
  if (note.cleared) return kRejoins;
  if (note.added_again) return kSettingAside;
  if (note.new_id != 0) return kDeleting;
  if (note.removed) return kRemoved;
  if (note.part == DamagedPart::kLog) state->problem = CheckLogAgain(fs, dir, note);
  return state->problem.ok() ? kUnconfirmed : kLogFails;
}

absl::Status ReadFailoverState(base::FileSystem& fs, const DataDir& dir, DirectoryState* state) {
  if (state->log != DirectoryState::Log::kPresent) return absl::OkStatus();
  auto record = ReadFailoverRecord(fs, dir);
  if (!absl::IsDataLoss(record.status())) ETCDD_RETURN_IF_ERROR(record.status());
  if (record.ok() &&
      (!record->has_value() || (*record)->stage == FailoverRecord::Stage::kClaimed)) {
    return absl::OkStatus();
  }
  ETCDD_ASSIGN_OR_RETURN(const LogFacts log, ReadLogFacts(fs, dir));
  if (!record.ok() && log.others.empty()) {
    return absl::FailedPreconditionError(absl::StrCat(
        record.status().message(), ", so a failover may be unfinished. Delete ",
        FailoverRecordPath(dir), ". If this member has not served since, repeat its failover (",
        kPageOnQuorumLoss, ")"));
  }
  state->has_stale_failover = !record.ok() || !(*record)->IsInEffect(log);
  if (!state->has_stale_failover) state->failover = *std::move(record);
  return absl::OkStatus();
}

// etcdd 1.1 wrote neither a mark nor a record when it forced a standby. The standby's vote shows
// that the flag was used, unless the member has not served since it removed the others.
bool HasUsedFlagUnrecorded(base::FileSystem& fs, const Config& config, const DataDir& dir,
                           const DirectoryState& state) {
  if (!config.force_new_cluster || !config.standby || !state.owner.has_value() ||
      fs.Exists(FailoverRecordPath(dir))) {
    return false;
  }
  const absl::StatusOr<LogFacts> log = ReadLogFacts(fs, dir);
  return log.ok() && log->voters.contains(log->member_id) &&
         (!log->others.empty() || state.owner->peer_urls.empty());
}

}  // namespace

void DirectoryState::CheckInvariants() const {
  ETCDD_CHECK(is_locked || (log == Log::kNone && note == Note::kNone && !owner.has_value()));
  // Invariant 1.
  ETCDD_CHECK(!owner || members.member_id == 0 || members.member_id == owner->member_id);
  ETCDD_CHECK(!owner || !failover || failover->member_id == owner->member_id);
  // Invariant 2: Log::kNone is what lets a new member start.
  ETCDD_CHECK(!is_locked || log != Log::kNone || (!had_wal && !owner.has_value()));
  // Invariant 3: a start may delete a WAL that is Log::kEmpty.
  ETCDD_CHECK(log != Log::kEmpty || members.last_index == 0);
  ETCDD_CHECK(!failover || (log == Log::kPresent && !has_stale_failover));
}

// Directories beside this one do not count: several members may share a parent.
std::string FindOtherData(base::FileSystem& fs, const DataDir& dir, const DirectoryState& state) {
  std::vector<std::string> paths;
  for (const std::string& name : state.unknown_names) {
    paths.push_back(DataDir(base::JoinPath(dir.root(), name)).MemberDir());
  }
  if (fs.Exists(BlockedRestorePath(dir))) {
    for (const std::string& path : SetAsideDirs(fs, dir)) paths.push_back(path);
  }
  if (!dir.root().ends_with('.')) paths.push_back(DataDir(ParentOf(dir.root())).MemberDir());
  for (const std::string& path : paths) {
    if (path != dir.MemberDir() && fs.Exists(base::JoinPath(path, "snap"))) return path;
  }
  return "";
}

std::string NoForceMarkPath(const Config& config) {
  return base::JoinPath(DataDir(config.data_dir).SnapDir(), kNoForceMarkName);
}

absl::StatusOr<DirectoryState> ReadDirectory(base::FileSystem& fs, const Config& config,
                                             bool is_locked) {
  const DataDir dir(config.data_dir, config.wal_dir);
  if (!is_locked) ETCDD_RETURN_IF_ERROR(CheckNoHiddenFiles(fs, dir));
  DirectoryState state;
  const absl::StatusOr<DataDirFindings> findings = InspectDataDir(fs, dir);
  state.layout =
      IsHalfFounded(fs, config, dir) ? DirectoryState::Layout::kHalfFounded : LayoutOf(findings);
  state.problem = findings.ok() ? CheckUsable(*findings, dir) : findings.status();
  if (findings.ok()) state.unknown_names = findings->unknown_names;
  state.had_wal = wal::Wal::Exists(fs, dir.WalDir()) || fs.Exists(dir.WalEndFile());
  state.has_note = fs.Exists(DamageNotePath(dir));
  state.is_locked = is_locked;
  const bool may_heal = config.IsAuto() && state.layout != DirectoryState::Layout::kUnusable;
  if (may_heal && ReadWalOnly(fs, dir, &state)) return state;
  if (!is_locked || !state.problem.ok()) return state;

  ETCDD_ASSIGN_OR_RETURN(state.owner, FindOwner(fs, dir));
  ReadLogState(fs, config, dir, &state);
  ETCDD_RETURN_IF_ERROR(ReadFailoverState(fs, dir, &state));
  state.history = StoredBootstrapId(fs, dir);
  state.is_unserved_restore = fs.Exists(RestoredMarkPath(dir));
  state.yielded = ReadYieldMark(fs, dir);
  // To go from `auto` to a cluster of one with a token is a choice, and not a loss of flags.
  state.has_sought_cluster = fs.Exists(DirectoryIdPath(dir)) &&
                             (ReadDirectoryId(fs, config) == 0 ||
                              config.initial_cluster_token == Config().initial_cluster_token);
  state.has_archive = fs.Exists(base::JoinPath(dir.SnapDir(), kTimelineFileName));
  state.has_no_force_mark =
      fs.Exists(NoForceMarkPath(config)) || HasUsedFlagUnrecorded(fs, config, dir, state);
  state.other_data = FindOtherData(fs, dir, state);
  ETCDD_ASSIGN_OR_RETURN(std::optional<Damage> note, ReadDamageNote(fs, dir));
  if (note.has_value()) {
    state.noted = *std::move(note);
    state.note = CheckNote(fs, dir, &state);
  }
  state.CheckInvariants();
  return state;
}

}  // namespace etcdd::server
