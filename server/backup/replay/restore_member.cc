#include "server/backup/replay/restore_member.h"

#include <algorithm>
#include <limits>

#include "absl/strings/str_cat.h"
#include "server/backup/archive/local_record.h"
#include "server/base/status_macros.h"

namespace etcdd::replay {

absl::StatusOr<int64_t> RaisedRevision(const archive::Catalog& catalog) {
  int64_t highest = 0;
  for (const archive::Timeline& timeline : catalog.timelines) {
    highest = std::max(highest, timeline.newest.revision);
  }
  if (highest > std::numeric_limits<int64_t>::max() - 3 * kRaiseStep) {
    return absl::FailedPreconditionError(
        absl::StrCat("revision ", highest, " is too high to be raised; use --keep-revision"));
  }
  return (highest / kRaiseStep + 2) * kRaiseStep;
}

absl::StatusOr<Rebuilt> RebuildIn(
    const RestorePoint& point, const ReplayOptions& place, const std::string& path,
    absl::FunctionRef<absl::Status(const std::shared_ptr<mvcc::Backend>&, const archive::Position&,
                                   uint64_t raise_by)>
        finish) {
  ETCDD_ASSIGN_OR_RETURN(Rebuilt rebuilt,
                         Rebuild(place, *point.timeline, ChainsTo(*point.timeline, point.target),
                                 {point.target, path, point.compare_hash}));
  if (point.raise_to != 0 && point.raise_to <= rebuilt.end.revision) {
    return absl::InvalidArgumentError(
        absl::StrCat("--raise-to must be above the restored revision, ", rebuilt.end.revision));
  }
  const std::shared_ptr<mvcc::Backend> backend = rebuilt.state->store().backend();
  rebuilt.state.reset();
  const int64_t raise_by = point.raise_to == 0 ? 0 : point.raise_to - rebuilt.end.revision;
  ETCDD_RETURN_IF_ERROR(finish(backend, rebuilt.end, static_cast<uint64_t>(raise_by)));
  return rebuilt;
}

absl::StatusOr<Rebuilt> RestoreMember(const RestorePoint& point, const ReplayOptions& place,
                                      const backup::Offline& offline,
                                      backup::RestoreOptions options, const server::DataDir& dir) {
  absl::StatusOr<Rebuilt> rebuilt;
  const auto make_backend = [&](const std::string& path, backup::MakeMember make_member) {
    const auto finish = [&](const std::shared_ptr<mvcc::Backend>& backend,
                            const archive::Position& end, uint64_t raise_by) {
      options.bump_revisions = raise_by;
      options.source_cluster_id = point.timeline->id.cluster_id;
      options.is_newest = end.index >= point.timeline->newest.index;
      // Members that were restored to different states get different ids, and never form a cluster.
      absl::StrAppend(&options.cluster_token, "/", point.timeline->id.Name(), "/", end.index, "/",
                      point.raise_to);
      ETCDD_RETURN_IF_ERROR(
          archive::WriteLocalRecord(*offline.fs, base::ParentOf(path),
                                    archive::RestoredFrom(point.timeline->id, end, raise_by)));
      ETCDD_RETURN_IF_ERROR(backup::ForgetMigration(*backend));
      ETCDD_RETURN_IF_ERROR(make_member(options, *backend));
      return backend->Flush();
    };
    rebuilt = RebuildIn(point, place, path, finish);
    return rebuilt.ok() ? offline.fs->SyncDir(path) : rebuilt.status();
  };
  ETCDD_RETURN_IF_ERROR(backup::RestoreWith(offline, dir, make_backend));
  return rebuilt;
}

}  // namespace etcdd::replay
