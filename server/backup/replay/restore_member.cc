#include "server/backup/replay/restore_member.h"

#include <algorithm>
#include <string>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "absl/time/time.h"
#include "server/backup/archive/local_record.h"
#include "server/backup/archive/log_file.h"
#include "server/backup/replay/check_files.h"
#include "server/backup/replay/next_revision.h"
#include "server/backup/replay/recovery_plan.h"
#include "server/backup/replay/timeline_order.h"
#include "server/base/disk/error_number.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/health/advice.h"
#include "server/membership/cluster.h"

namespace etcdd::replay {
namespace {

// On a share, EIO may be a timeout. Only one that lasts counts as a bad block.
constexpr int kReadTriesMax = 10;

// A file server that loses power may keep only a part of the last upload. The plan ends before an
// empty file, which loses no more than if that upload had not begun.
void DiscountTornUpload(objects::ObjectStore& store, archive::Timeline& timeline) {
  std::vector<archive::File>& logs = timeline.generations.back().logs;
  if (logs.empty() || logs.back().level > 0) return;
  absl::Status read = archive::ReadLog(store, logs.back()).status();
  for (int tries = 1; tries < kReadTriesMax && base::HasErrno(read, EIO); ++tries) {
    absl::SleepFor(absl::Seconds(1));
    read = archive::ReadLog(store, logs.back()).status();
  }
  if (absl::IsDataLoss(read)) logs.back().stored_bytes = 0;
}

absl::StatusOr<std::vector<std::string>> StoredPeerUrls(const mvcc::Backend& backend) {
  membership::Cluster cluster(0, 0);
  ETCDD_RETURN_IF_ERROR(cluster.Restore(*backend.NewView()));
  std::vector<std::string> urls;
  for (const membership::Member& member : cluster.members()) {
    urls.insert(urls.end(), member.peer_urls.begin(), member.peer_urls.end());
  }
  return urls;
}

// The choice is NAME, NAME@TIME or @TIME. A release without times refuses the last two, whereas it
// would ignore a variable of their own and restore the latest state.
absl::StatusOr<RecoveryPlan> PlanForFounder(const archive::Catalog& catalog,
                                            const server::Config& config, absl::Time now) {
  const std::string& choice = config.backup.restore_timeline;
  const size_t at = choice.find('@');
  RecoveryRequest request{.timeline = choice.substr(0, at),
                          .now = now,
                          .peer_urls = server::PeerUrlsOf(config.initial_cluster)};
  if (at == std::string::npos) return PlanRecovery(catalog, request);
  const std::string text = choice.substr(at + 1);
  absl::Time time;
  if (!absl::ParseTime(absl::RFC3339_full, text, &time, nullptr)) {
    return absl::InvalidArgumentError(absl::StrCat(
        "\"", absl::CHexEscape(text), "\" is not a time such as 2026-12-26T10:15:00Z"));
  }
  request.target = RecoveryTarget::OfTime(time);
  ETCDD_ASSIGN_OR_RETURN(RecoveryPlan plan, PlanRecovery(catalog, request));
  // The time may be left over from an earlier restore, and would drop all writes since then.
  if (at == 0 && catalog.IsSuperseded(*plan.timeline)) {
    return absl::FailedPreconditionError(
        absl::StrCat(TimeText(time), " is in timeline ", plan.timeline->id.Name(),
                     ", which a later one has replaced. For the latest state, remove the time"));
  }
  return plan;
}

// The refusals of this folder name the flags of etcddutl. A member has one flag for the timeline
// and the time, and none for a revision.
absl::Status WithMemberFlags(const absl::Status& status) {
  absl::Status reworded(
      status.code(),
      absl::StrReplaceAll(status.message(),
                          {{"give --timeline ", "begin --backup-restore-timeline with "},
                           {"--timeline", "--backup-restore-timeline"},
                           {"--time ", "a time "},
                           {"--revision, or ", ""},
                           {"; use --keep-revision", ""}}));
  status.ForEachPayload([&reworded](absl::string_view url, const absl::Cord& payload) {
    reworded.SetPayload(url, payload);
  });
  return reworded;
}

}  // namespace

absl::StatusOr<Rebuilt> RebuildIn(
    const RestorePoint& point, const ReplayOptions& place, const std::string& path,
    absl::FunctionRef<absl::Status(const std::shared_ptr<mvcc::Backend>&, const archive::Position&,
                                   uint64_t raise_by)>
        finish) {
  ETCDD_ASSIGN_OR_RETURN(Rebuilt rebuilt,
                         Rebuild(place, *point.timeline, ChainsTo(*point.timeline, point.target),
                                 {point.target, path, point.compare_hash}));
  if (point.raise_to != 0) {
    ETCDD_RETURN_IF_ERROR(
        ChooseRevision({.restored = rebuilt.end.revision}, point.raise_to).status());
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
      ETCDD_ASSIGN_OR_RETURN(const std::vector<std::string> old_urls, StoredPeerUrls(*backend));
      ETCDD_RETURN_IF_ERROR(backup::ForgetMigration(*backend));
      ETCDD_RETURN_IF_ERROR(make_member(options, *backend));
      ETCDD_ASSIGN_OR_RETURN(const std::vector<std::string> urls, StoredPeerUrls(*backend));
      archive::LocalRecord record = archive::RestoredFrom(point.timeline->id, end, raise_by);
      if (std::ranges::find_first_of(urls, old_urls) == urls.end()) {
        record.moved_peers = {archive::HashPeerUrls(urls), archive::HashPeerUrls(old_urls)};
      }
      ETCDD_RETURN_IF_ERROR(archive::WriteLocalRecord(*offline.fs, base::ParentOf(path), record));
      return backend->Flush();
    };
    rebuilt = RebuildIn(point, place, path, finish);
    return rebuilt.ok() ? offline.fs->SyncDir(path) : rebuilt.status();
  };
  ETCDD_RETURN_IF_ERROR(backup::RestoreWith(offline, dir, make_backend));
  return rebuilt;
}

absl::Status RestoreFounder(const ReplayOptions& place, const server::Config& config,
                            const server::BootstrapOptions& cluster) {
  ETCDD_ASSIGN_OR_RETURN(archive::Catalog catalog, ReadSteadyCatalog(*place.store));
  for (archive::Timeline& timeline : catalog.timelines) DiscountTornUpload(*place.store, timeline);
  if (catalog.timelines.empty())
    return absl::NotFoundError("the backup is gone; start the member again");
  const auto plan = PlanForFounder(catalog, config, place.clock->Wall());
  if (!plan.ok()) {
    return absl::FailedPreconditionError(
        absl::StrCat(WithMemberFlags(plan.status()).message(), ". See ", server::kPageOnTimelines));
  }
  if (!plan->shortfall.empty()) {
    ETCDD_LOG(kWarn, "the backup lacks its newest writes", {{"detail", plan->shortfall}});
  }
  for (const std::string& doubt : {plan->clock_doubt, plan->restore_doubt}) {
    if (doubt.empty()) continue;
    ETCDD_LOG(kWarn, "check that the restored state is the one that you mean",
              {base::LogField(WithMemberFlags(absl::UnknownError(doubt)))});
  }
  RestorePoint point{plan->timeline, plan->target};
  const server::DataDir dir(config.data_dir, config.wal_dir);
  const RevisionSources sources{
      .disk = ReadDiskRevisions(place, dir),
      .archived = HighestRevision(catalog),
      .archive_refuses_writes =
          !config.backup.is_read_only && !place.store->Check(objects::Access::kWriteNow).ok()};
  const absl::StatusOr<int64_t> raise_to = ChooseRevision(sources);
  if (!raise_to.ok()) return WithMemberFlags(raise_to.status());
  point.raise_to = *raise_to;
  backup::RestoreOptions options;
  options.reuse = ReuseAfterRestore(sources, point.raise_to, /*is_given=*/false);
  if (sources.archive_refuses_writes) {
    ETCDD_LOG(kWarn,
              "the archive takes no writes, so an earlier restore may have used the same revisions",
              {{"revision", point.raise_to}, {"remedy", server::kRestartClients}});
  } else if (options.reuse != membership::RevisionReuse::kNone) {
    ETCDD_LOG(kWarn, "an earlier cluster on this disk may have used the restored revisions",
              {{"revision", point.raise_to}, {"remedy", server::kRestartClients}});
  }
  backup::Offline offline;
  offline.fs = place.fs;
  offline.clock = place.clock;
  options.name = cluster.name;
  options.peer_urls = cluster.peer_urls;
  options.others = cluster.others;
  options.member_id = cluster.member_id;
  const absl::StatusOr<Rebuilt> rebuilt = RestoreMember(point, place, offline, options, dir);
  if (!rebuilt.ok()) return WithMemberFlags(rebuilt.status());
  ETCDD_LOG(kWarn, "all members were empty; restored the backup",
            {{"timeline", point.timeline->id.Name()},
             {"restored", PositionText(rebuilt->end)},
             {"raised-revision", point.raise_to}});
  return absl::OkStatus();
}

}  // namespace etcdd::replay
