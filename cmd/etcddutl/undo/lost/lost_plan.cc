#include "cmd/etcddutl/undo/lost/lost_plan.h"

#include <optional>
#include <string_view>
#include <utility>

#include "absl/strings/str_cat.h"
#include "cmd/etcddutl/archive/work.h"
#include "cmd/etcddutl/terminal.h"
#include "cmd/etcddutl/undo/kubernetes/selection.h"
#include "cmd/etcddutl/undo/lost/deletions.h"
#include "cmd/etcddutl/undo/lost/old_history.h"
#include "cmd/etcddutl/undo/store_reader.h"
#include "server/backup/replay/cancellable_backend.h"
#include "server/base/status_macros.h"

namespace etcdd::undo {
namespace {

constexpr char kDeletionsUnknown[] =
    "not checked: this cluster may have deleted it since the branch";
constexpr char kLeaseIsAlive[] =
    "the old history deleted it, but its lease is alive in this cluster";

absl::StatusOr<std::optional<Difference>> MergeKey(const mvccpb::KeyValue* old,
                                                   const mvccpb::KeyValue* now, int64_t branch,
                                                   bool without_lease, Cluster& cluster) {
  const bool is_lost =
      old != nullptr ? old->mod_revision() > branch : now->create_revision() <= branch;
  if (!is_lost) return std::nullopt;
  if (now != nullptr && now->mod_revision() > branch) {
    // The write was repeated, with another lease or with none.
    if (old != nullptr && old->value() == now->value()) return std::nullopt;
    return DifferenceOf(old, now, Action::kKeep, kWrittenSinceBranch);
  }
  if (now == nullptr && old->create_revision() <= branch) {
    return DifferenceOf(old, now, Action::kKeep, kDeletedSinceBranch);
  }
  if (const char* const why = WhyLeftOut(old, now, /*is_of_namespace=*/false)) {
    return DifferenceOf(old, now, Action::kSkip, why);
  }
  if (old != nullptr) return PutOf(*old, now, without_lease, cluster);
  // A lease expires in the old site when its client moves here. That client still holds its lock.
  if (now->lease() != 0) return DifferenceOf(old, now, Action::kSkip, kLeaseIsAlive);
  return DifferenceOf(old, now, Action::kDelete);
}

// Changes the plan so that it creates no key that the cluster has deleted, or may have.
absl::Status RespectDeletions(const LostWritesFlags& flags, const OldHistory& old, Cluster& cluster,
                              const utl::ScratchDir& scratch, const replay::ReplayOptions& place,
                              LostPlan& lost) {
  ETCDD_RETURN_IF_ERROR(lost.plan.ForEach([&](const Difference& one) {
    if (one.action == Action::kRestore) lost.created.insert(one.key);
    return absl::OkStatus();
  }));
  if (lost.created.empty()) return absl::OkStatus();
  const KeyRange range = RangeOfPrefix(flags.prefix);
  ETCDD_ASSIGN_OR_RETURN(const etcdserverpb::ResponseHeader before, cluster.Header(range.key));
  const auto forget = [&](std::string_view key) { lost.created.erase(std::string(key)); };
  ETCDD_ASSIGN_OR_RETURN(const std::string why_unknown,
                         VisitDeletionsSinceBranch(old, range, cluster, scratch, place, forget));
  // A replay of the archive may have taken minutes.
  ETCDD_ASSIGN_OR_RETURN(const etcdserverpb::ResponseHeader after, cluster.Header(range.key));
  ETCDD_RETURN_IF_ERROR(VisitDeletionsFrom(before.revision() + 1, range, cluster, forget));
  lost.checked_revision = after.revision();

  const bool may_create = why_unknown.empty() || flags.include_unchecked;
  ETCDD_ASSIGN_OR_RETURN(Plan checked, Plan::Begin(utl::ScratchParent(flags.scratch_dir)));
  ETCDD_RETURN_IF_ERROR(lost.plan.ForEach([&](Difference& one) {
    const bool is_deleted = !lost.created.contains(one.key);
    if (one.action != Action::kRestore || (may_create && !is_deleted)) return checked.Add(one);
    Difference left;
    left.key = one.key;
    left.action = is_deleted ? Action::kKeep : Action::kSkip;
    left.why_skipped = is_deleted ? kDeletedSinceBranch : kDeletionsUnknown;
    return checked.Add(left);
  }));
  lost.plan = std::move(checked);
  if (!may_create && !lost.created.empty()) {
    lost.unchecked = std::exchange(lost.created, {}).size();
    lost.warnings.push_back(absl::StrCat(why_unknown,
                                         ". --include-unchecked creates the keys that are not "
                                         "checked, even if a client has deleted them"));
  }
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<LostPlan> PlanLostWrites(const LostWritesFlags& flags, Cluster& cluster) {
  utl::OpenedArchive opened;
  if (!flags.archive.url.empty()) {
    ETCDD_ASSIGN_OR_RETURN(opened, utl::OpenArchive(flags.archive));
    ETCDD_RETURN_IF_ERROR(utl::CheckNotEmpty(opened));
  }
  utl::Work work(opened.store.get(), "replaying the history");
  const std::string scratch_parent = utl::ScratchParent(flags.scratch_dir);
  ETCDD_ASSIGN_OR_RETURN(const auto scratch, utl::ScratchDir::Make(scratch_parent));
  ETCDD_ASSIGN_OR_RETURN(OldHistory old,
                         OpenOldHistory(flags, opened, cluster, *scratch, work.place()));
  work.WipeBar();

  const auto merge = [&](const mvccpb::KeyValue* then, const mvccpb::KeyValue* now) {
    return MergeKey(then, now, old.branch_revision, flags.without_lease, cluster);
  };
  utl::ProgressBar bar("comparing keys", utl::ProgressBar::Unit::kItems);
  const auto progress = [&](uint64_t keys) {
    bar.Show(keys, 0);
    return replay::CheckCancelled(work.place().cancelled);
  };
  const int64_t end = old.state->revision();
  ETCDD_ASSIGN_OR_RETURN(Plan plan, MakePlanByRule(merge, {RangeOfPrefix(flags.prefix)},
                                                   {ReaderOf(old.state->store()), end}, cluster,
                                                   scratch_parent, progress));
  bar.Wipe();
  old.state.reset();  // the next step may need the memory for a second replay
  LostPlan lost{std::move(plan), old.timeline, old.branch_revision, end};
  lost.warnings = old.warnings;
  ETCDD_RETURN_IF_ERROR(RespectDeletions(flags, old, cluster, *scratch, work.place(), lost));
  return lost;
}

}  // namespace etcdd::undo
