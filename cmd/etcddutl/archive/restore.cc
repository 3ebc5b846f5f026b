// etcddutl backup restore: a moment of an archive becomes a data directory, or a backup file.

#include "server/backup/restore.h"

#include <algorithm>
#include <cstdio>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "cmd/etcddutl/archive/commands.h"
#include "cmd/etcddutl/archive/work.h"
#include "cmd/etcddutl/lowered_view.h"
#include "cmd/etcddutl/restore_loss.h"
#include "cmd/etcddutl/restore_options.h"
#include "cmd/etcddutl/restore_target.h"
#include "cmd/etcddutl/restore_warning.h"
#include "cmd/etcddutl/source.h"
#include "cmd/etcddutl/terminal.h"
#include "server/backup/backup_file.h"
#include "server/backup/replay/restore_member.h"
#include "server/backup/replay/timeline_order.h"
#include "server/base/status_macros.h"
#include "server/os/detached.h"
#include "server/start/applied_revision.h"

namespace etcdd::utl {
namespace {

using WarningKind = RestoreWarning::Kind;

struct RestoreRequest : replay::RestorePoint {
  const BackupFlags* flags = nullptr;
  backup::RestoreOptions options;
  ChosenMembers members;  // MakeDataDir fills it
};

// A dead file server never answers, and is a usual reason to restore from elsewhere.
constexpr absl::Duration kOwnArchiveWaitMax = absl::Seconds(30);

// 0 if it cannot be read.
int64_t HighestArchivedRevision(const server::BackupConfig& config, RestoreWarnings* warnings) {
  if (config.url.empty()) return 0;
  using Revision = absl::StatusOr<int64_t>;
  const os::DetachedCall<Revision> call([config]() -> Revision {
    const objects::StoreOptions options = {
        .key_file = config.key_file, .retry_time = absl::ZeroDuration(), .keeps_owner = true};
    ETCDD_ASSIGN_OR_RETURN(const auto store, objects::OpenObjectStore(config.url, options));
    ETCDD_ASSIGN_OR_RETURN(const archive::Catalog catalog, archive::ReadCatalog(*store));
    return replay::HighestRevision(catalog);
  });
  const Revision* const revision = call.Await(kOwnArchiveWaitMax);
  if (revision != nullptr && revision->ok()) return **revision;
  const std::string why =
      revision == nullptr
          ? "has not answered within " + absl::FormatDuration(kOwnArchiveWaitMax)
          : absl::StrCat("cannot be read (", ForTerminal(std::string(revision->status().message())),
                         ")");
  warnings->push_back({WarningKind::kRevisionMayRepeat,
                       absl::StrCat("the member's own archive ", why,
                                    ", so the new revision may not be above its revisions")});
  return 0;
}

absl::Status CheckClusterIsNamed(const RestoreFlags& member) {
  const RestoreFlags defaults;
  if (member.name == defaults.name || member.initial_cluster != defaults.initial_cluster) {
    return absl::OkStatus();
  }
  return absl::InvalidArgumentError(absl::StrCat(
      "--name needs --initial-cluster with all members; for this one alone: --initial-cluster ",
      ForTerminal(member.name + "=" + member.peer_urls)));
}

// Empty if the flags name no members, as for a copy to look at.
std::vector<std::string> ListedPeerUrls(const RestoreFlags& member) {
  const auto listed = server::ParseInitialCluster(member.initial_cluster);
  if (!listed.ok() || member.initial_cluster == RestoreFlags().initial_cluster) return {};
  return server::PeerUrlsOf(*listed);
}

// By the names of the files, since the replay comes after the plan. It errs towards a larger loss.
RestoreLoss LossOf(const replay::RecoveryPlan& plan, int64_t replaced_revision) {
  archive::Position end = plan.chain->base.end;
  for (const archive::File& log : plan.timeline->GenerationOf(plan.chain->base).logs) {
    if (log.end.index > end.index && plan.target.Passes(log.end)) end = log.end;
  }
  using Kind = replay::RecoveryTarget::Kind;
  if (plan.target.kind == Kind::kRevision) end.revision = plan.target.revision;
  if (plan.target.kind == Kind::kTime) end.time = plan.target.time;
  return {end.revision, replaced_revision, plan.timeline->newest.revision,
          ThisMachine().clock->Wall() - end.time, /*is_exact=*/false};
}

// Checks the member's flags, and asks if the restore replaces data.
absl::Status PrepareDataDir(RestoreRequest& request, const replay::RecoveryPlan& plan,
                            int64_t replaced_revision) {
  const RestoreFlags& member = request.flags->member;
  ETCDD_RETURN_IF_ERROR(CheckClusterIsNamed(member));
  ETCDD_ASSIGN_OR_RETURN(request.options, OptionsOf(member, &request.members));
  const bool is_newest = plan.target.kind == replay::RecoveryTarget::Kind::kNewest;
  return ApproveRestore(
      absl::StrCat(is_newest ? replay::PositionText(plan.window.last) : plan.target.ToString(),
                   " of timeline ", plan.timeline->id.Name()),
      {"Discard " + LossText(LossOf(plan, replaced_revision)), RaiseStep(request.raise_to)},
      member);
}

// `aside` gets the path of the old data, if there was any.
absl::StatusOr<replay::Rebuilt> MakeDataDir(RestoreRequest& request,
                                            const replay::ReplayOptions& place,
                                            std::string* aside) {
  backup::Offline offline = ThisMachine();
  absl::StatusOr<replay::Rebuilt> rebuilt;
  const auto make = [&](base::FileSystem& fs, const server::DataDir& dir) {
    offline.fs = &fs;
    rebuilt = replay::RestoreMember(request, place, offline, request.options, dir);
    return rebuilt.status();
  };
  ETCDD_ASSIGN_OR_RETURN(*aside, RestoreInto(request.flags->member, make));
  return rebuilt;
}

absl::Status CheckFileIsNew(base::FileSystem& fs, const std::string& path) {
  if (!fs.Exists(path)) return absl::OkStatus();
  return absl::AlreadyExistsError(
      absl::StrCat(ForTerminal(path), " exists. Remove it, or give --to-file another name"));
}

absl::StatusOr<replay::Rebuilt> MakeBackupFile(const RestoreRequest& request,
                                               const replay::ReplayOptions& place) {
  const BackupFlags& flags = *request.flags;
  if (!flags.target_version.empty()) {  // a mistake shows before the long work
    ETCDD_RETURN_IF_ERROR(ParseTargetVersion(flags.target_version).status());
  }
  ETCDD_RETURN_IF_ERROR(CheckFileIsNew(*place.fs, flags.to_file));
  ETCDD_RETURN_IF_ERROR(place.fs->CheckWritable(server::ParentOf(flags.to_file)));
  ETCDD_ASSIGN_OR_RETURN(const auto scratch, ScratchDir::Make(flags.scratch_dir.empty()
                                                                  ? server::ParentOf(flags.to_file)
                                                                  : flags.scratch_dir));
  const auto finish = [&](const std::shared_ptr<mvcc::Backend>& backend,
                          const archive::Position& /*end*/, uint64_t raise_by) {
    if (raise_by > 0) {
      const std::unique_ptr<mvcc::Batch> batch = backend->NewBatch();
      ETCDD_RETURN_IF_ERROR(server::BumpRevision(*backend->NewView(), raise_by, *batch));
      server::DropAppliedRevision(batch.get());
      ETCDD_RETURN_IF_ERROR(backend->Write(*batch));
    }
    std::unique_ptr<const mvcc::View> view = backend->NewView();
    if (!flags.target_version.empty()) {
      ETCDD_ASSIGN_OR_RETURN(view, LowerVersion(std::move(view), flags.target_version));
    }
    ETCDD_RETURN_IF_ERROR(CheckFileIsNew(*place.fs, flags.to_file));  // the replay took time
    backup::BackupStream stream(backend, std::move(view));
    return backup::SaveBackup(*place.fs, stream, flags.to_file, place.progress);
  };
  return replay::RebuildIn(request, place, scratch->PathOf("db"), finish);
}

RestoreWarnings WarningsOf(const RestoreRequest& request, const OpenedArchive& opened,
                           const replay::Rebuilt& rebuilt) {
  RestoreWarnings warnings = WarningsOfKind(WarningKind::kMembers, request.members.warnings);
  for (const absl::Status& status : rebuilt.bypassed) {
    warnings.push_back({WarningKind::kUnusedFile,
                        absl::StrCat(status.message(), ". The restore did without this file")});
  }
  if (replay::MayLackWrites(*request.timeline, rebuilt.end, request.target)) {
    warnings.push_back(
        {WarningKind::kWritesMayLack,
         absl::StrCat(
             "the timeline ends at ", replay::TimeText(request.timeline->last_seen),
             ". The cluster was idle from then on, or its writes did not reach the archive")});
  }
  if (opened.timelines.size() > 1) {
    warnings.push_back({WarningKind::kOtherTimelines,
                        "the archive has several timelines; --timeline chooses among " +
                            TimelineNames(opened.timelines)});
  }
  for (const objects::ObjectInfo& file : opened.catalog.foreign) {
    if (!file.name.starts_with(request.timeline->id.Name())) continue;
    warnings.push_back({WarningKind::kUnusedFile, "foreign file, which is not used: " + file.name});
  }
  return warnings;
}

RestoreResult ResultOf(const RestoreRequest& request, const replay::Rebuilt& rebuilt,
                       const std::string& aside) {
  const std::string timeline = request.timeline->id.Name();
  RestoreResult result{
      absl::StrCat(replay::PositionText(rebuilt.end), " of timeline ", timeline),
      absl::StrCat("--timeline ", timeline, " --log-index ", rebuilt.end.index, " "),
      request.raise_to, aside, request.members};
  result.file = request.flags->to_file;
  if (rebuilt.compared_at.has_value()) {
    result.checks = absl::StrCat("the hash equals the live cluster's at revision ",
                                 rebuilt.compared_at->revision, "\n");
  }
  return result;
}

std::string ResultJson(const RestoreRequest& request, const replay::Rebuilt& rebuilt,
                       const std::string& aside, const RestoreWarnings& warnings) {
  const BackupFlags& flags = *request.flags;
  const bool is_file = !flags.to_file.empty();
  return absl::StrCat(
      R"({"timeline":)", JsonText(request.timeline->id.Name()), R"(,"revision":)",
      rebuilt.end.revision, R"(,"time":)", JsonText(replay::TimeText(rebuilt.end.time)),
      R"(,"logIndex":)", rebuilt.end.index, R"(,"newestRevision":)",
      request.timeline->newest.revision, R"(,"raisedTo":)",
      request.raise_to == 0 ? "null" : absl::StrCat(request.raise_to),
      is_file ? R"(,"file":)" : R"(,"dataDir":)",
      JsonText(is_file ? flags.to_file : flags.member.DataDirOrDefault()), R"(,"base":)",
      JsonText(rebuilt.base.Name()), R"(,"entries":)", rebuilt.end.index - rebuilt.base.end.index,
      R"(,"hashComparedAt":)",
      rebuilt.compared_at.has_value() ? PositionJson(*rebuilt.compared_at) : "null",
      R"(,"flagsForOtherMembers":)", JsonText(ResultOf(request, rebuilt, aside).FlagsForOthers()),
      flags.member.IsDryRun() ? R"(,"dryRun":true)" : "",
      aside.empty() ? "" : R"(,"oldData":)" + JsonText(aside), ",", WarningsAsJsonFields(warnings),
      "}\n");
}

}  // namespace

absl::StatusOr<RestoreRevision> RevisionOfRestore(const BackupFlags& flags,
                                                  replay::RevisionSources sources,
                                                  RestoreWarnings* warnings) {
  if (flags.keep_revision && !flags.to_file.empty()) return RestoreRevision();
  if (flags.to_file.empty()) sources.disk = OldRevisions(flags.member);
  if (!flags.keep_revision && flags.own_archive.url != flags.archive.url) {
    sources.archived =
        std::max(sources.archived, HighestArchivedRevision(flags.own_archive, warnings));
  }
  int64_t chosen = 0;
  if (!flags.keep_revision) {
    ETCDD_ASSIGN_OR_RETURN(chosen, replay::ChooseRevision(sources, flags.raise_to));
  }
  const bool is_given = flags.raise_to.has_value();
  if (const auto doubt = replay::FindRevisionDoubt(sources, chosen, is_given)) {
    warnings->push_back({doubt->lacks_old_revision ? WarningKind::kOldRevisionUnknown
                                                   : WarningKind::kRevisionMayRepeat,
                         doubt->text});
  }
  return RestoreRevision{chosen, replay::ReuseAfterRestore(sources, chosen, is_given),
                         sources.disk.current};
}

absl::Status BackupRestore(const BackupFlags& flags, const std::string& form) {
  ETCDD_ASSIGN_OR_RETURN(const bool is_json, IsJson(form));
  const base::Clock& clock = *ThisMachine().clock;
  RestoreRequest request;
  request.flags = &flags;
  request.compare_hash = !flags.member.skip_hash_check;
  ETCDD_ASSIGN_OR_RETURN(request.target, RecoveryTargetOf(flags.target, clock.Wall()));
  ETCDD_ASSIGN_OR_RETURN(const OpenedArchive opened, OpenArchive(flags.archive));
  ETCDD_RETURN_IF_ERROR(CheckNotEmpty(opened));
  ETCDD_ASSIGN_OR_RETURN(const replay::RecoveryPlan plan,
                         PlanRecovery(opened, {.timeline = flags.archive.timeline,
                                               .target = request.target,
                                               .now = clock.Wall(),
                                               .peer_urls = ListedPeerUrls(flags.member)}));
  // The operator must read these before the question.
  RestoreWarnings of_choice = {{WarningKind::kClockStepped, plan.clock_doubt},
                               {WarningKind::kOtherTimelines, plan.restore_doubt}};
  std::erase_if(of_choice, [](const RestoreWarning& one) { return one.text.empty(); });
  PrintRestoreWarnings(of_choice);
  request.timeline = plan.timeline;
  request.target = plan.target;
  const replay::RevisionSources of_archive{.archived = replay::HighestRevision(opened.catalog)};
  RestoreWarnings doubts;
  ETCDD_ASSIGN_OR_RETURN(const RestoreRevision next, RevisionOfRestore(flags, of_archive, &doubts));
  request.raise_to = next.raise_to;
  if (flags.to_file.empty()) ETCDD_RETURN_IF_ERROR(PrepareDataDir(request, plan, next.replaced));
  request.options.reuse = next.reuse;
  Work work(opened.store.get(), "restoring");
  std::string aside;
  ETCDD_ASSIGN_OR_RETURN(const replay::Rebuilt rebuilt,
                         flags.to_file.empty() ? MakeDataDir(request, work.place(), &aside)
                                               : MakeBackupFile(request, work.place()));
  work.WipeBar();
  RestoreWarnings warnings = WarningsOf(request, opened, rebuilt);
  warnings.insert(warnings.end(), doubts.begin(), doubts.end());
  if (!request.options.others.empty() && !flags.raise_to &&
      request.raise_to > replay::ChooseRevision(of_archive).value_or(0)) {
    warnings.push_back(
        {WarningKind::kNeedsSameBump,
         absl::StrCat(
             "the old cluster's revision is higher than this archive's. Restore every member with "
             "--raise-to ",
             request.raise_to, ", or they may form two clusters")});
  }
  if (!plan.shortfall.empty()) warnings.push_back({WarningKind::kWritesMayLack, plan.shortfall});
  if (!plan.left_behind.empty())
    warnings.push_back({WarningKind::kOtherTimelines, plan.left_behind});
  PrintRestoreWarnings(warnings);
  warnings.insert(warnings.end(), of_choice.begin(), of_choice.end());
  std::fputs((is_json ? ResultJson(request, rebuilt, aside, warnings)
                      : ResultOf(request, rebuilt, aside).Text(flags.member))
                 .c_str(),
             stdout);
  return absl::OkStatus();
}

}  // namespace etcdd::utl
