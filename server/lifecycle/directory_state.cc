#include "server/lifecycle/directory_state.h"

#include <utility>

#include "server/base/disk/files.h"
#include "server/base/status_macros.h"
#include "server/config/data_dir.h"
#include "server/lifecycle/joining/directory_id.h"
#include "server/lifecycle/repair/hidden_files.h"
#include "wal/wal.h"

namespace etcdd::server {
namespace {

// With the directory id, the mark is a founder's and not that of etcddutl.
bool IsHalfFounded(base::FileSystem& fs, const Config& config, const DataDir& dir) {
  if (!fs.Exists(UnfinishedMarkPath(dir))) return false;
  const uint64_t id = joining::ReadDirectoryId(fs, config);
  // A disk with another log may have been mounted since.
  const auto owner = repair::FindOwner(fs, dir);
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
  const bool has_served = fs.Exists(repair::OwnerPath(dir));
  const bool may_be_leftover =
      state->owner && state->owner->peer_urls.empty() && config.initial_cluster.size() > 1;
  if (!config.IsAuto() || (has_served && !may_be_leftover && !config.force_new_cluster)) return;
  absl::StatusOr<repair::LogFacts> log = repair::ReadLogFacts(fs, dir);
  if (!log.ok()) return;  // Bootstrap reports it
  if (!has_served && log->begin_index == 0 && log->last_index == 0) state->log = kEmpty;
  if (log->knows_all_others) state->members = *std::move(log);
}

bool IsAbout(const repair::Damage& note, const std::optional<repair::Owner>& owner) {
  if (!owner.has_value()) return true;
  const uint64_t id = note.cleared ? note.new_id : note.member_id;
  return (id == 0 || id == owner->member_id) &&
         (note.cluster_id == 0 || note.cluster_id == owner->cluster_id);
}

DirectoryState::Note CheckNote(base::FileSystem& fs, const DataDir& dir, DirectoryState* state) {
  using enum DirectoryState::Note;
  const repair::Damage& note = state->noted;
  if (!IsAbout(note, state->owner)) return kOfOtherMember;
  if (note.cleared) return kRejoins;
  if (note.added_again) return kSettingAside;
  if (note.new_id != 0) return kDeleting;
  if (note.part == DamagedPart::kLog) state->problem = repair::CheckLogAgain(fs, dir, note);
  return state->problem.ok() ? kUnconfirmed : kLogFails;
}

// Directories beside this one do not count: several members may share a parent.
}  // namespace

std::string FindOtherData(base::FileSystem& fs, const DataDir& dir, const DirectoryState& state) {
  std::vector<std::string> paths;
  for (const std::string& name : state.unknown_names) {
    paths.push_back(DataDir(base::JoinPath(dir.root(), name)).MemberDir());
  }
  if (!dir.root().ends_with('.')) paths.push_back(DataDir(ParentOf(dir.root())).MemberDir());
  for (const std::string& path : paths) {
    if (path != dir.MemberDir() && fs.Exists(base::JoinPath(path, "snap"))) return path;
  }
  return "";
}

std::string NoForceMarkPath(const Config& config) {
  return base::JoinPath(DataDir(config.data_dir).SnapDir(), "etcdd.no-force");
}

absl::StatusOr<DirectoryState> ReadDirectory(base::FileSystem& fs, const Config& config,
                                             bool is_locked) {
  const DataDir dir(config.data_dir, config.wal_dir);
  if (!is_locked) ETCDD_RETURN_IF_ERROR(repair::CheckNoHiddenFiles(fs, dir));
  DirectoryState state;
  const absl::StatusOr<DataDirFindings> findings = InspectDataDir(fs, dir);
  state.layout =
      IsHalfFounded(fs, config, dir) ? DirectoryState::Layout::kHalfFounded : LayoutOf(findings);
  state.problem = findings.ok() ? CheckUsable(*findings, dir) : findings.status();
  if (findings.ok()) state.unknown_names = findings->unknown_names;
  state.had_wal = wal::Wal::Exists(fs, dir.WalDir()) || fs.Exists(dir.WalEndFile());
  state.has_note = fs.Exists(repair::NotePath(dir));
  state.is_locked = is_locked;
  if (!is_locked || !state.problem.ok()) return state;

  ETCDD_ASSIGN_OR_RETURN(state.owner, repair::FindOwner(fs, dir));
  ReadLogState(fs, config, dir, &state);
  state.has_no_force_mark = fs.Exists(NoForceMarkPath(config));
  state.other_data = FindOtherData(fs, dir, state);
  ETCDD_ASSIGN_OR_RETURN(std::optional<repair::Damage> note, repair::ReadNote(fs, dir));
  if (!note.has_value()) return state;
  state.noted = *std::move(note);
  state.note = CheckNote(fs, dir, &state);
  return state;
}

}  // namespace etcdd::server
