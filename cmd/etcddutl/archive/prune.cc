// etcddutl backup prune and delete-timeline: they delete what no member deletes by itself.

#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "cmd/etcddutl/archive/commands.h"
#include "cmd/etcddutl/archive/deletion_hazards.h"
#include "cmd/etcddutl/confirm.h"
#include "cmd/etcddutl/output.h"
#include "cmd/etcddutl/source.h"
#include "cmd/etcddutl/terminal.h"
#include "server/backup/archive/expiry.h"
#include "server/backup/replay/base_load.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"

namespace etcdd::utl {
namespace {

using archive::Timeline;

// What is deleted of one timeline.
struct Deletion {
  const Timeline* timeline = nullptr;
  const archive::Chain* kept = nullptr;  // null: the whole timeline goes
  std::vector<std::string> names;
  uint64_t bytes = 0;
};

Deletion WholeTimeline(const Timeline& timeline) {
  return {&timeline, nullptr, archive::NamesOf(timeline), timeline.stored_bytes};
}

// The newest base of at least `age` that has passed a restore test and is still whole, or null.
absl::StatusOr<const archive::Chain*> KeptChain(objects::ObjectStore& store,
                                                const Timeline& timeline, absl::Time now,
                                                absl::Duration age) {
  for (auto chain = timeline.chains.rbegin(); chain != timeline.chains.rend(); ++chain) {
    const absl::Time written = archive::AgeCountsFrom(timeline, chain->base.end.time, now);
    if (!chain->proof.has_value() || now - written < age) continue;
    const absl::Status read =
        replay::ReadBase(store, chain->base, [](std::string_view) { return absl::OkStatus(); });
    if (read.ok()) return &*chain;
    if (!absl::IsDataLoss(read) && !absl::IsNotFound(read)) return read;
  }
  return nullptr;
}

absl::StatusOr<std::vector<Deletion>> PlanExpired(const BackupFlags& flags,
                                                  const OpenedArchive& opened) {
  const absl::Time now = ThisMachine().clock->Wall();
  std::vector<Deletion> plan;
  for (const Timeline* timeline : opened.timelines) {
    const bool is_named = !flags.archive.timeline.empty();
    if (!is_named && opened.catalog.IsSuperseded(*timeline)) continue;
    const absl::Duration age = flags.retention.value_or(archive::RecordedRetention(*timeline));
    ETCDD_ASSIGN_OR_RETURN(const auto* kept, KeptChain(*opened.store, *timeline, now, age));
    if (kept == nullptr) continue;
    const absl::Time began = archive::AgeCountsFrom(*timeline, timeline->id.began, now);
    for (const Timeline* ancestor :
         archive::ExpiredAncestors(opened.catalog, *timeline, now - began)) {
      if (is_named) break;
      if (std::ranges::find(plan, ancestor, &Deletion::timeline) != plan.end()) continue;
      plan.push_back(WholeTimeline(*ancestor));
    }
    Deletion deletion{timeline, kept, {}, 0};
    for (const archive::File& file : archive::FilesBefore(*timeline, *kept)) {
      deletion.names.push_back(file.Name());
      deletion.bytes += file.stored_bytes;
    }
    if (!deletion.names.empty()) plan.push_back(std::move(deletion));
  }
  return plan;
}

absl::StatusOr<std::vector<Deletion>> PlanWhole(const BackupFlags& flags,
                                                const OpenedArchive& opened) {
  const Timeline& named = *opened.timelines.front();
  if (std::ranges::none_of(opened.catalog.timelines, [&](const Timeline& other) {
        return &other != &named && !other.chains.empty();
      })) {
    return absl::FailedPreconditionError(
        absl::StrCat("no other timeline of the archive can be restored, so ", named.id.Name(),
                     " stays. `backup prune --retention` deletes only its old files"));
  }
  const std::string name = named.id.Name();
  std::string hazards;
  for (const std::string& one :
       DeletionHazards(opened.catalog, named, ThisMachine().clock->Wall())) {
    absl::StrAppend(&hazards, "\n  ", one, ".");
  }
  if (!hazards.empty()) {
    if (!flags.force && !flags.dry_run) {
      return absl::FailedPreconditionError(
          absl::StrCat("this timeline was not deleted:", TimelineLines(*opened.store, {&named}),
                       hazards, "\nTo delete it all the same, add --force"));
    }
    std::fprintf(stderr, "Warning: you may still need timeline %s:%s\n", name.c_str(),
                 hazards.c_str());
  }
  if (!flags.dry_run && !flags.yes && isatty(STDIN_FILENO) == 0) {
    return absl::FailedPreconditionError(absl::StrCat(
        "this deletes a whole timeline. Make sure that its cluster is stopped, and that you need "
        "none of its keys; then add --yes:",
        TimelineLines(*opened.store, {&named})));
  }
  return std::vector<Deletion>{WholeTimeline(named)};
}

std::string DeletionText(const Deletion& deletion) {
  return absl::StrCat(GroupedNumber(deletion.names.size()), " files, ", ShortSize(deletion.bytes),
                      ": ", deletion.kept == nullptr ? "all of" : "old files of", " timeline ",
                      deletion.timeline->id.Name(),
                      deletion.kept == nullptr ? ""
                                               : "; it stays restorable from " +
                                                     replay::PositionText(deletion.kept->base.end));
}

std::string DeletionJson(const Deletion& deletion) {
  return absl::StrCat(R"({"timeline":)", JsonText(deletion.timeline->id.Name()), R"(,"files":)",
                      deletion.names.size(), R"(,"bytes":)", deletion.bytes, R"(,"keptFrom":)",
                      deletion.kept == nullptr ? "null" : PositionJson(deletion.kept->base.end),
                      "}");
}

// No member deletes these, so the operator must know them.
std::string OtherHistoriesText(const OpenedArchive& opened) {
  const replay::Timelines last = replay::TimelinesMeant(opened.timelines, {});
  if (last.size() < 2) return "";
  return absl::StrCat(
      "these timelines are of different clusters; `backup delete-timeline` deletes one:",
      TimelineLines(*opened.store, last), "\n");
}

absl::Status DeleteFiles(const BackupFlags& flags, const std::string& form,
                         absl::StatusOr<std::vector<Deletion>> (*make_plan)(const BackupFlags&,
                                                                            const OpenedArchive&)) {
  ETCDD_ASSIGN_OR_RETURN(const bool is_json, IsJson(form));
  ETCDD_ASSIGN_OR_RETURN(const OpenedArchive opened,
                         OpenArchive(flags.archive, archive::kAllNames));
  ETCDD_RETURN_IF_ERROR(CheckNotEmpty(opened));
  ETCDD_ASSIGN_OR_RETURN(const std::vector<Deletion> plan, make_plan(flags, opened));
  if (make_plan == PlanWhole && !flags.yes && !flags.dry_run) {
    const Deletion& whole = plan.front();
    const std::string keys = KeysText(*opened.store, *whole.timeline);
    ETCDD_RETURN_IF_ERROR(Confirm({"Delete " + DeletionText(whole) + " (" + keys + ")"}, false));
  }
  for (const Deletion& deletion : plan) {
    for (const std::string& name : deletion.names) {
      if (!flags.dry_run) ETCDD_RETURN_IF_ERROR(opened.store->Delete(name));
    }
    if (!flags.dry_run && deletion.kept != nullptr) {
      const absl::Status marked =
          archive::WriteRetentionMark(*opened.store, *deletion.timeline, *deletion.kept);
      if (!marked.ok()) {
        ETCDD_LOG(kWarn, "failed to record the deletion; doctor may report it as a gap",
                  {base::LogField(marked)});
      }
    }
    if (is_json) continue;
    std::printf("%s %s\n", flags.dry_run ? "would delete" : "deleted",
                DeletionText(deletion).c_str());
  }
  const std::string text =
      is_json
          ? absl::StrCat(R"({"dryRun":)", flags.dry_run ? "true" : "false", R"(,"deletions":)",
                         JsonList(plan, DeletionJson), "}\n")
          : absl::StrCat(plan.empty() ? "nothing has expired\n" : "", OtherHistoriesText(opened));
  std::fputs(text.c_str(), stdout);
  return absl::OkStatus();
}

}  // namespace

absl::Status BackupDeleteTimeline(const BackupFlags& flags, const std::string& form) {
  return DeleteFiles(flags, form, PlanWhole);
}

absl::Status BackupPrune(const BackupFlags& flags, const std::string& form) {
  if (flags.accept_loss) return BackupAcceptLoss(flags, form);
  if (flags.archive.timeline.empty() || flags.retention.has_value()) {
    return DeleteFiles(flags, form, PlanExpired);
  }
  // Scripts rely on `prune --timeline NAME --yes`, so the hazards are only warnings here.
  BackupFlags forced = flags;
  forced.force = true;
  return BackupDeleteTimeline(forced, form);
}

}  // namespace etcdd::utl
