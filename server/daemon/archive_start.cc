#include "server/daemon/archive_start.h"

#include "absl/strings/str_cat.h"
#include "server/backup/archive/log_file.h"
#include "server/backup/progress.h"
#include "server/backup/replay/check_files.h"
#include "server/backup/replay/recovery_plan.h"
#include "server/backup/replay/restore_member.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/os/memory/memory_budget.h"

namespace etcdd::server {
namespace {

constexpr absl::Duration kArchiveWaitBeforeForcing = absl::Seconds(3);

auto OpenWithoutRetries(const BackupConfig& config) {
  return objects::OpenObjectStore(
      config.url, {.key_file = config.key_file, .retry_time = absl::ZeroDuration()});
}

// A file server that loses power may keep only a part of the last upload. The plan ends before an
// empty file, which loses no more than if that upload had not begun.
void DiscountTornUpload(objects::ObjectStore& store, archive::Timeline& timeline) {
  std::vector<archive::File>& logs = timeline.generations.back().logs;
  if (logs.empty() || logs.back().level > 0) return;
  if (absl::IsDataLoss(archive::ReadLog(store, logs.back()).status())) logs.back().stored_bytes = 0;
}

ArchivedHistory HistoryIn(const archive::Catalog& catalog, const FailoverRecord& member) {
  ArchivedHistory history;
  for (const archive::Timeline& timeline : catalog.timelines) {
    const uint64_t id = timeline.BootstrapId();
    const bool both_known = id != 0 && member.bootstrap_id != 0;
    if (timeline.id.cluster_id != member.cluster_id || (both_known && id != member.bootstrap_id))
      continue;
    history.timeline = timeline.id.Name();
    history.index = timeline.newest.index;
    history.revision = timeline.newest.revision;
    for (const archive::Origin& child : catalog.origins) {
      if (both_known && child.parent == timeline.id && child.bootstrap_id != id &&
          child.reason == archive::Origin::Reason::kForced) {
        history.forced_timeline = child.timeline.Name();
      }
    }
  }
  return history;
}

}  // namespace

absl::StatusOr<ArchivedHistory> ReadArchivedHistory(DaemonHost& host, const BackupConfig& config,
                                                    const FailoverRecord& member) {
  if (config.url.empty()) return ArchivedHistory();
  const auto read = [config, member]() -> absl::StatusOr<ArchivedHistory> {
    ETCDD_ASSIGN_OR_RETURN(const auto store, OpenWithoutRetries(config));
    ETCDD_ASSIGN_OR_RETURN(const archive::Catalog catalog, archive::ReadCatalog(*store));
    return HistoryIn(catalog, member);
  };
  const absl::Duration end = host.clock().Monotonic() + kArchiveWaitBeforeForcing;
  auto history = os::DetachedCall<absl::StatusOr<ArchivedHistory>>(read).AwaitWhile(
      [&] { return host.Wait(absl::Milliseconds(1)) && host.clock().Monotonic() < end; });
  if (!absl::IsCancelled(history.status())) return history;
  return absl::DeadlineExceededError("no answer within " +
                                     absl::FormatDuration(kArchiveWaitBeforeForcing));
}

absl::Status ReadArchive(DaemonHost& host, const BackupConfig& config) {
  if (config.url.empty()) return absl::OkStatus();
  const auto is_empty = host.Await<bool>([config]() -> absl::StatusOr<bool> {
    ETCDD_ASSIGN_OR_RETURN(const auto store, OpenWithoutRetries(config));
    const absl::StatusOr<archive::Catalog> found = archive::ReadCatalog(*store);
    if (found.ok()) return found->timelines.empty();
    if (config.restores_if_empty) return found.status();
    // Only this check creates the directory of a new archive.
    ETCDD_RETURN_IF_ERROR(store->Check(objects::Access::kWrite));
    ETCDD_ASSIGN_OR_RETURN(const archive::Catalog catalog, archive::ReadCatalog(*store));
    return catalog.timelines.empty();
  });
  if (!is_empty.ok()) return absl::UnavailableError(is_empty.status().message());
  return *is_empty ? absl::OkStatus() : absl::AlreadyExistsError("the archive holds a backup");
}

absl::Status RestoreArchive(DaemonHost& host, const Config& config, const BootstrapOptions& cluster,
                            uint64_t memory_limit_bytes) {
  ETCDD_ASSIGN_OR_RETURN(const auto store,
                         objects::OpenObjectStore(config.backup.url, {config.backup.key_file}));
  ETCDD_ASSIGN_OR_RETURN(archive::Catalog catalog, replay::ReadSteadyCatalog(*store));
  for (archive::Timeline& timeline : catalog.timelines) DiscountTornUpload(*store, timeline);
  if (catalog.timelines.empty())
    return absl::NotFoundError("the backup is gone; start the member again");
  const auto plan = replay::PlanRecovery(
      catalog, {.timeline = config.backup.restore_timeline, .now = host.clock().Wall()});
  if (!plan.ok()) {
    return absl::FailedPreconditionError(
        absl::StrCat(plan.status().message(),
                     ". Restore each member with `etcddutl backup restore`, or name a timeline "
                     "with --backup-restore-timeline"));
  }
  if (!plan->shortfall.empty()) {
    ETCDD_LOG(kWarn, "the backup lacks its newest writes", {{"detail", plan->shortfall}});
  }
  replay::RestorePoint point{plan->timeline, plan->target};
  ETCDD_ASSIGN_OR_RETURN(point.raise_to, replay::RaisedRevision(catalog));
  replay::ReplayOptions place;
  place.store = store.get();
  place.fs = &host.fs();
  place.clock = &host.clock();
  place.memory_bytes = memory_limit_bytes > 0 ? UsableBytes(memory_limit_bytes) : UINT64_MAX;
  place.progress = backup::LogProgress(host.clock(), "restoring the backup",
                                       [&host] { return !host.Wait(absl::ZeroDuration()); });
  backup::Offline offline;
  offline.fs = place.fs;
  offline.clock = place.clock;
  backup::RestoreOptions options;
  options.name = cluster.name;
  options.peer_urls = cluster.peer_urls;
  options.others = cluster.others;
  options.member_id = cluster.member_id;
  ETCDD_ASSIGN_OR_RETURN(const replay::Rebuilt rebuilt,
                         replay::RestoreMember(point, place, offline, options,
                                               DataDir(config.data_dir, config.wal_dir)));
  ETCDD_LOG(kWarn, "all members were empty; restored the backup",
            {{"timeline", point.timeline->id.Name()},
             {"restored", replay::PositionText(rebuilt.end)},
             {"raised-revision", point.raise_to}});
  return absl::OkStatus();
}

}  // namespace etcdd::server
