#include "cmd/etcddutl/undo/lost/stopped_member.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "cmd/etcddutl/source.h"
#include "mvcc/backend/rocks_backend.h"
#include "server/backup/archive/local_record.h"
#include "server/backup/replay/cancellable_backend.h"
#include "server/backup/salvage.h"
#include "server/base/status_macros.h"
#include "server/config/backend_dir.h"
#include "server/config/data_dir.h"
#include "server/datadir/bootstrap_id_file.h"
#include "server/datadir/member_log.h"
#include "server/membership/etcd_release.h"
#include "server/start/bootstrap.h"

namespace etcdd::undo {
namespace {

using server::DataDir;

absl::Status CopyMember(const DataDir& from, const DataDir& to,
                        const replay::ReplayOptions& place) {
  backup::Offline offline = utl::ThisMachine();
  offline.progress = place.progress;
  ETCDD_ASSIGN_OR_RETURN(const backup::SalvageReport report, backup::Salvage(offline, from, to));
  if (report.lost.empty()) return absl::OkStatus();
  // A key that cannot be read would look like a lost deletion.
  return absl::DataLossError(absl::StrCat(
      "the old data is incomplete: ", report.lost.front().file, ": ", report.lost.front().what,
      ". If the WAL is on another disk, give --old-wal-dir. Otherwise use another member's "
      "directory, or the archive"));
}

absl::StatusOr<StoppedMember> ReplayCopy(const DataDir& copy, const archive::Rules& rules,
                                         const replay::ReplayOptions& place) {
  ETCDD_ASSIGN_OR_RETURN(const server::BackendDir database,
                         server::CurrentBackendDir(*place.fs, copy.SnapDir()));
  ETCDD_ASSIGN_OR_RETURN(
      std::shared_ptr<mvcc::Backend> backend,
      mvcc::OpenRocksBackend(database.path, replay::MemoryShares(place.memory_bytes).backend));
  ETCDD_ASSIGN_OR_RETURN(const uint64_t stored, server::ReadConsistentIndex(*backend));
  ETCDD_ASSIGN_OR_RETURN(const server::LogFacts log, server::ReadLogFacts(*place.fs, copy));

  StoppedMember member;
  member.cluster_id = log.cluster_id;
  archive::File start;
  start.generation.timeline.cluster_id = member.cluster_id;
  start.end.index = stored;
  ETCDD_ASSIGN_OR_RETURN(member.state, replay::Replayer::Open(place, std::move(backend), start));
  member.committed_revision = member.state->revision();
  const auto apply_entry = [&](const raft::Entry& entry) -> absl::Status {
    archive::ArchivedEntry next;
    next.entry = entry;
    next.rules = rules;
    ETCDD_RETURN_IF_ERROR(member.state->Apply(next));
    if (entry.index <= log.commit_index) member.committed_revision = member.state->revision();
    return replay::CheckCancelled(place.cancelled);
  };
  ETCDD_RETURN_IF_ERROR(server::ReplayLog(*place.fs, copy, stored, apply_entry));
  ETCDD_RETURN_IF_ERROR(member.state->Settle());
  return member;
}

}  // namespace

absl::StatusOr<StoppedMember> ReadStoppedMember(const std::string& path, const std::string& wal_dir,
                                                const utl::ScratchDir& scratch,
                                                const replay::ReplayOptions& place) {
  const DataDir dir = server::FindDataDir(*place.fs, path, wal_dir);
  if (!place.fs->Exists(dir.VersionFile())) {
    if (place.fs->Exists(dir.EtcdDbFile()) && !place.fs->List(dir.EtcdDbFile()).ok()) {
      return absl::FailedPreconditionError(
          absl::StrCat(path, " belongs to etcd. Convert it with `etcddutl import --data-dir ", path,
                       " --to NEW`, and give NEW as --old-data-dir"));
    }
    return absl::NotFoundError(absl::StrCat("cannot read the data of an etcdd member in ", path,
                                            ". Check --old-data-dir and its permissions"));
  }
  const DataDir copy(scratch.PathOf("copy"));
  ETCDD_RETURN_IF_ERROR(CopyMember(dir, copy, place));
  archive::Rules rules;
  ETCDD_ASSIGN_OR_RETURN(const std::string release, server::ClusterRelease(*place.fs, dir));
  if (!release.empty()) {
    ETCDD_ASSIGN_OR_RETURN(rules.joined_release, membership::ParseRelease(release));
  }
  ETCDD_ASSIGN_OR_RETURN(StoppedMember member, ReplayCopy(copy, rules, place));
  member.bootstrap_id = server::StoredBootstrapId(*place.fs, dir).value;
  const auto record = archive::ReadLocalRecord(*place.fs, dir.SnapDir());
  if (record.has_value() && record->restored_before == 0) member.timeline = record->timeline;
  return member;
}

}  // namespace etcdd::undo
