#include "server/backup/replay/recovery_plan.h"

#include <algorithm>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "server/backup/archive/expiry.h"
#include "server/backup/replay/time_target.h"
#include "server/base/status_macros.h"

namespace etcdd::replay {
namespace {

using archive::File;
using archive::Origin;
using archive::Position;
using archive::Timeline;

// A file server that loses power may keep a new file's name and none of its bytes.
void StopBeforeEmptyFiles(RecoveryPlan& plan) {
  const archive::Generation& generation = plan.timeline->GenerationOf(plan.chain->base);
  Position end = plan.chain->base.end;
  for (const std::vector<File>* files : {&generation.logs, &generation.spare_logs}) {
    for (const File& file : *files) {
      if (file.stored_bytes > 0 && file.end.index > end.index) end = file.end;
    }
  }
  if (end.index >= plan.chain->end.index) return;
  plan.target = RecoveryTarget::OfIndex(end.index);
  plan.window.last = end;
  plan.shortfall =
      absl::StrCat(generation.logs.back().Name(), " is empty or cut, so the writes after ",
                   PositionText(end), " up to revision ", plan.chain->end.revision, " are lost");
}

// Whether the files show that the timeline had a base before `from`.
bool HadEarlierBase(const Timeline& timeline, const Position& from) {
  const archive::Generation& first = timeline.generations.front();
  if (!first.hashes.empty() && first.hashes.front().end.index < from.index) return true;
  if (!first.proofs.empty() && first.proofs.front().previous_index < from.index) return true;
  if (from.time <= timeline.id.began + archive::kClockSkewMax) return false;
  return first.logs.empty() || first.logs.front().previous_index >= first.id.first_index;
}

void FindGap(const RecoveryRequest& request, RecoveryPlan& plan) {
  const Timeline& timeline = *plan.timeline;
  const Position& from = plan.window.first;
  const absl::Duration retention = request.retention.value_or(
      timeline.origins.empty()
          ? absl::ZeroDuration()
          : std::ranges::min(timeline.origins, {}, &Origin::retention).retention);
  if (timeline.given_up_before >= from.index || request.now - from.time >= retention) return;
  const auto is_gap = [](const Origin& one) { return one.reason == Origin::Reason::kGap; };
  if (timeline.spans.size() > 1) {
    plan.gap = GapText(timeline, timeline.gaps.back());
    plan.has_lost_files = timeline.gaps.back().kind == archive::Gap::Kind::kFilesMissing;
  } else if (HadEarlierBase(timeline, from)) {
    plan.gap = absl::StrCat("the backups before ", PositionText(from),
                            " are missing, although they have not expired");
    plan.has_lost_files = true;
  } else if (timeline.cause == archive::Cause::kGap ||
             std::ranges::any_of(timeline.origins, is_gap)) {
    plan.gap = absl::StrCat("the cluster's writes before ", PositionText(from),
                            " are not all in this archive; check that its volume is mounted");
  }
}

std::string LeftBehindText(const archive::Catalog& catalog, const Timeline& timeline) {
  std::string text;
  const Timelines ancestors = archive::SupersededAncestors(catalog, timeline);
  for (size_t at = 0; at < ancestors.size(); ++at) {
    const Timeline* ancestor = ancestors[at];
    const Origin* child = archive::LeftBehindBy(catalog, *ancestor);
    if (child == nullptr) continue;
    // After several restores from one timeline, only that of this cluster counts.
    const std::vector<Origin>& own =
        (at + 1 < ancestors.size() ? *ancestors[at + 1] : timeline).origins;
    if (child->reason == Origin::Reason::kRestore && !own.empty() &&
        own.front().reason == Origin::Reason::kRestore && own.front().parent == ancestor->id) {
      child = &own.front();
      if (child->branch_index >= ancestor->newest.index) continue;
    }
    absl::StrAppend(&text, text.empty() ? "" : "; ", "the cluster was ",
                    child->reason == Origin::Reason::kForced ? "forced" : "restored",
                    " at revision ", child->branch_revision, ", and timeline ", ancestor->id.Name(),
                    " has later entries, up to ", PositionText(ancestor->newest));
  }
  return text;
}

// A test system that was restored from the archive and uploads to it looks like the cluster's
// successor, as long as the cluster itself writes nothing more.
absl::Status CheckRestores(const archive::Catalog& catalog, const RecoveryRequest& request,
                           RecoveryPlan& plan) {
  for (const Origin* origin : archive::LineageOf(catalog, *plan.timeline)) {
    const Timeline& child = *catalog.Find(origin->timeline);
    const Timeline* const parent = catalog.Find(*origin->parent);
    if (origin->reason != Origin::Reason::kRestore || parent == nullptr) continue;
    const std::string began = absl::StrCat("timeline ", child.id.Name(), " began at ",
                                           TimeText(child.id.began), " with a restore");
    const archive::MovedPeers moved = child.move.value_or(archive::MoveRecord()).peers;
    if (archive::HasAnyPeerUrl(moved.after, request.peer_urls)) break;
    if (plan.restore_doubt.empty()) {
      plan.restore_doubt =
          absl::StrCat(began, ". If that made a test system, give --timeline ", parent->id.Name());
    }
    if (!archive::HasAnyPeerUrl(moved.before, request.peer_urls)) continue;
    return absl::FailedPreconditionError(absl::StrCat(
        "several clusters have written to this archive: ", began,
        " onto other peer URLs than these members have, as for a test system. Choose with "
        "--timeline among ",
        parent->id.Name(), ", ", plan.timeline->id.Name()));
  }
  return absl::OkStatus();
}

}  // namespace

Timelines TimelinesNamed(const archive::Catalog& catalog, const std::string& prefix) {
  Timelines named;
  for (const Timeline& timeline : catalog.timelines) {
    if (timeline.id.Name().starts_with(prefix)) named.push_back(&timeline);
  }
  return named;
}

absl::StatusOr<RecoveryPlan> PlanRecovery(const archive::Catalog& catalog,
                                          const RecoveryRequest& request) {
  if (catalog.timelines.empty()) return absl::NotFoundError("the archive holds no backup");
  const Timelines named = TimelinesNamed(catalog, request.timeline);
  if (!request.timeline.empty() && named.size() != 1) {
    return absl::NotFoundError(absl::StrCat(
        "\"", absl::CHexEscape(request.timeline),
        "\" must name one timeline of `etcddutl backup list`, but names ", named.size()));
  }
  RecoveryPlan plan;
  ETCDD_ASSIGN_OR_RETURN(plan.timeline, ChooseTimeline(named, request.target, request.now));
  if (request.timeline.empty()) ETCDD_RETURN_IF_ERROR(CheckRestores(catalog, request, plan));
  plan.target = request.target;
  if (plan.target.kind == RecoveryTarget::Kind::kTime) {
    plan.clock_doubt = ClockDoubt(*plan.timeline, plan.target.time);
  }
  plan.chain = ChainsTo(*plan.timeline, plan.target).front();
  plan.window = plan.timeline->spans.back();
  if (plan.target.kind == RecoveryTarget::Kind::kNewest) StopBeforeEmptyFiles(plan);
  FindGap(request, plan);
  // No member checks the expired files that a repository refuses to delete.
  for (const archive::Chain& chain : plan.timeline->chains) {
    const uint64_t index = chain.base.end.index;
    if (index > plan.window.first.index && index <= plan.timeline->given_up_before)
      plan.window.first = chain.base.end;
  }
  plan.left_behind = LeftBehindText(catalog, *plan.timeline);
  return plan;
}

}  // namespace etcdd::replay
