#include "cmd/etcddutl/undo/lost/old_history.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "cmd/etcddutl/undo/branch.h"
#include "cmd/etcddutl/undo/lost/left_timeline.h"
#include "cmd/etcddutl/undo/lost/stopped_member.h"
#include "server/backup/replay/rebuild.h"
#include "server/base/file_system.h"
#include "server/base/status_macros.h"
#include "server/config/file_names.h"

namespace etcdd::undo {
namespace {

// Whose history was loaded.
struct OldIdentity {
  uint64_t cluster_id = 0;
  std::optional<archive::TimelineId> timeline;
};

absl::StatusOr<const archive::Timeline*> ChooseOldTimeline(const LostWritesFlags& flags,
                                                           const utl::OpenedArchive& opened,
                                                           Cluster& cluster,
                                                           const std::string& own) {
  replay::Timelines others = opened.timelines;
  std::erase(others, TimelineWithName(opened.catalog, own));
  if (others.empty()) {
    return absl::FailedPreconditionError(
        absl::StrCat("the cluster at --endpoints itself writes timeline ", own,
                     ". Give the endpoints of the new cluster, and the old cluster's --timeline or "
                     "--old-data-dir"));
  }
  if (flags.archive.timeline.empty()) {
    ETCDD_ASSIGN_OR_RETURN(const std::optional<uint64_t> failover_id, cluster.FailoverId());
    const archive::Timeline* const left = FindLeftTimeline(opened.catalog, own, failover_id);
    if (left != nullptr) return left;
  } else if (others.size() == 1) {
    return others.front();
  }
  return absl::FailedPreconditionError(absl::StrCat(
      others.size() > 1 ? "the archive has several other timelines"
                        : "the archive lacks the timeline that this cluster has left",
      ". A timeline from before a restore includes any mistake that the restore has undone. "
      "Choose the old one with --timeline:",
      utl::TimelineLines(*opened.store, others)));
}

absl::StatusOr<OldIdentity> LoadTimeline(const LostWritesFlags& flags,
                                         const utl::OpenedArchive& opened, Cluster& cluster,
                                         const std::string& own, const utl::ScratchDir& scratch,
                                         const replay::ReplayOptions& place, OldHistory& old) {
  ETCDD_ASSIGN_OR_RETURN(const archive::Timeline* timeline,
                         ChooseOldTimeline(flags, opened, cluster, own));
  old.timeline = timeline->id.Name();
  for (const archive::Timeline* other : UnsettledTimelines(opened.catalog, own)) {
    if (other == timeline || !flags.archive.timeline.empty()) continue;
    old.warnings.push_back(absl::StrCat(
        "timeline ", other->id.Name(),
        " was not read, and may also have writes that this cluster lacks. They include any mistake "
        "that a restore has undone. --timeline lists them"));
  }
  ETCDD_ASSIGN_OR_RETURN(
      const replay::RecoveryPlan plan,
      replay::PlanRecovery(opened.catalog, {.timeline = old.timeline, .now = place.clock->Wall()}));
  ETCDD_ASSIGN_OR_RETURN(replay::Rebuilt rebuilt,
                         replay::Rebuild(place, *timeline, replay::ChainsTo(*timeline, plan.target),
                                         {plan.target, scratch.PathOf("old")}));
  old.state = std::move(rebuilt.state);
  if (!plan.shortfall.empty()) old.warnings.push_back(plan.shortfall);
  for (const absl::Status& status : rebuilt.bypassed) {
    old.warnings.push_back(absl::StrCat(status.message(), ". The replay did without this file"));
  }
  return OldIdentity{timeline->id.cluster_id, timeline->id};
}

// A member that has not uploaded may not have recorded its timeline yet.
std::optional<archive::TimelineId> OnlyTimelineWithIdsOf(const StoppedMember& member,
                                                         const archive::Catalog& catalog) {
  const auto has_ids = [&](const archive::Timeline& one) {
    return one.id.cluster_id == member.cluster_id && one.BootstrapId() == member.bootstrap_id;
  };
  if (member.bootstrap_id == 0 || std::ranges::count_if(catalog.timelines, has_ids) != 1) {
    return std::nullopt;
  }
  return std::ranges::find_if(catalog.timelines, has_ids)->id;
}

absl::StatusOr<OldIdentity> LoadDirectory(const LostWritesFlags& flags,
                                          const utl::OpenedArchive& opened,
                                          const utl::ScratchDir& scratch,
                                          const replay::ReplayOptions& place, OldHistory& old) {
  ETCDD_ASSIGN_OR_RETURN(StoppedMember member,
                         ReadStoppedMember(flags.old_data_dir, flags.old_wal_dir, scratch, place));
  old.state = std::move(member.state);
  if (!member.timeline.has_value()) member.timeline = OnlyTimelineWithIdsOf(member, opened.catalog);
  if (!flags.archive.timeline.empty()) {
    const archive::TimelineId& named = opened.timelines.front()->id;
    if (named.cluster_id != member.cluster_id || member.timeline.value_or(named) != named) {
      return absl::FailedPreconditionError(
          absl::StrCat(flags.old_data_dir, " does not belong to timeline ", named.Name(),
                       ". Check the directory, or leave out --timeline"));
    }
    member.timeline = named;
  }
  if (member.committed_revision < old.state->revision()) {
    old.warnings.push_back(absl::StrCat(
        "the old member's WAL does not say whether the writes after revision ",
        member.committed_revision,
        " were committed. They are included, because they may have been acknowledged"));
  }
  for (const std::string& name :
       place.fs->List(flags.old_data_dir).value_or(std::vector<std::string>())) {
    if (!name.starts_with(server::kReplacedMemberPrefix)) continue;
    old.warnings.push_back(absl::StrCat(
        base::JoinPath(flags.old_data_dir, name),
        " was not read. If this member has joined the new cluster, the lost writes are there: "
        "give that path as --old-data-dir"));
  }
  const archive::Timeline* const archived =
      member.timeline.has_value() ? opened.catalog.Find(*member.timeline) : nullptr;
  if (archived != nullptr && archived->newest.revision > old.state->revision()) {
    // A key that was put back with an outdated value would count as changed from then on.
    return absl::FailedPreconditionError(absl::StrCat(
        flags.old_data_dir, " ends at revision ", old.state->revision(),
        ", and the archive has more writes, up to revision ", archived->newest.revision,
        ". Leave out --old-data-dir, or use another member's directory"));
  }
  return OldIdentity{member.cluster_id, member.timeline};
}

}  // namespace

absl::StatusOr<OldHistory> OpenOldHistory(const LostWritesFlags& flags,
                                          const utl::OpenedArchive& opened, Cluster& cluster,
                                          const utl::ScratchDir& scratch,
                                          const replay::ReplayOptions& place) {
  const KeyRange all = RangeOfPrefix("");
  ETCDD_ASSIGN_OR_RETURN(const etcdserverpb::ResponseHeader live, cluster.Header(all.key));
  ETCDD_ASSIGN_OR_RETURN(const std::string own, cluster.TimelineName());
  OldHistory old;
  ETCDD_ASSIGN_OR_RETURN(const OldIdentity identity,
                         flags.old_data_dir.empty()
                             ? LoadTimeline(flags, opened, cluster, own, scratch, place, old)
                             : LoadDirectory(flags, opened, scratch, place, old));
  const Descent descent = identity.timeline.has_value()
                              ? FindDescent(opened.catalog, *identity.timeline, own)
                              : Descent();
  ETCDD_ASSIGN_OR_RETURN(const SharedHistory shared,
                         FindSharedHistory(old.state->store(), all, cluster, place.cancelled));

  const bool is_related =
      descent.child != nullptr || shared.at_least > 1 || identity.cluster_id == live.cluster_id();
  if (!is_related && !flags.branch_revision.has_value()) {
    return absl::FailedPreconditionError(
        "the cluster at --endpoints has another ID than the old cluster, and shares no write with "
        "it. Check the endpoints. If it has replaced the old cluster and began empty, give "
        "--branch-revision 1");
  }
  old.branch_revision =
      std::min(flags.branch_revision.value_or(std::max(descent.revision, shared.at_least)),
               old.state->revision());
  if (old.branch_revision > shared.at_most) {
    return absl::FailedPreconditionError(
        absl::StrCat("the two histories should be equal up to revision ", old.branch_revision,
                     ", but they differ at revision ", shared.at_most + 1,
                     ". Check the endpoints and the source, or give a lower --branch-revision"));
  }
  if (descent.revision == 0 && !flags.branch_revision.has_value() &&
      old.state->store().compact_revision() > old.branch_revision) {
    old.warnings.emplace_back(
        "the old history is compacted past the branch, so the branch revision may be too low, and "
        "lost writes may appear as conflicts. Give the last revision before the failover as "
        "--branch-revision");
  }
  old.successor = descent.child;
  old.may_have_later_bump = shared.has_compacted_own_writes ||
                            (descent.child != nullptr && descent.child->id.Name() != own);
  return old;
}

}  // namespace etcdd::undo
