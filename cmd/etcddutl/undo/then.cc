#include "cmd/etcddutl/undo/then.h"

#include <algorithm>
#include <cstdio>
#include <optional>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "cmd/etcddutl/archive/work.h"
#include "cmd/etcddutl/source.h"
#include "cmd/etcddutl/terminal.h"
#include "cmd/etcddutl/undo/branch.h"
#include "cmd/etcddutl/undo/kubernetes/deletion.h"
#include "cmd/etcddutl/undo/kubernetes/selection.h"
#include "cmd/etcddutl/undo/recent_deletions.h"
#include "cmd/etcddutl/undo/store_reader.h"
#include "server/backup/replay/cancellable_backend.h"
#include "server/backup/replay/rebuild.h"
#include "server/base/api_error.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"

namespace etcdd::undo {
namespace {

using Kind = replay::RecoveryTarget::Kind;

// A write is in the archive within about a second.
constexpr absl::Duration kShippingWaitMax = absl::Seconds(3);
constexpr absl::Duration kShippingPoll = absl::Milliseconds(250);

struct ChosenArchive {
  utl::OpenedArchive opened;
  const archive::Timeline* timeline = nullptr;
};

absl::StatusOr<Plan> PlanFrom(const Past& then, int64_t same_history_up_to, const Flags& flags,
                              Cluster& cluster, const std::atomic<bool>* cancelled,
                              std::optional<int64_t> branch_revision = std::nullopt) {
  PlanOptions options{
      {RangeOfPrefix(flags.prefix)}, flags.namespace_name, flags.keep_new,
      flags.without_lease,           same_history_up_to,   utl::ScratchParent(flags.scratch_dir)};
  options.branch_revision = branch_revision;
  if (!flags.namespace_name.empty()) {
    ETCDD_ASSIGN_OR_RETURN(options.ranges, RangesOfNamespace(flags.namespace_name, then));
  }
  utl::ProgressBar bar("comparing keys", utl::ProgressBar::Unit::kItems);
  return MakePlan(options, then, cluster, [&](uint64_t keys) {
    bar.Show(keys, 0);
    return replay::CheckCancelled(cancelled);
  });
}

// Requires: the catalog was read before `live`.
absl::StatusOr<const archive::Timeline*> TimelineOfCluster(
    const utl::OpenedArchive& opened, const etcdserverpb::ResponseHeader& live) {
  std::vector<const archive::Timeline*> with_id;
  for (const archive::Timeline* timeline : opened.timelines) {
    if (timeline->id.cluster_id == live.cluster_id()) with_id.push_back(timeline);
  }
  const archive::Timeline* own = with_id.empty() ? nullptr : with_id.back();
  if (own != nullptr) {  // a copy of this cluster may write to the archive, too
    const auto newest = utl::ChooseTimeline(with_id, replay::RecoveryTarget(), own->newest.time);
    if (absl::IsFailedPrecondition(newest.status())) return newest.status();
  }
  if (own != nullptr && own->newest.revision <= live.revision()) return own;
  const std::string cause =
      own == nullptr ? absl::StrCat("is of another cluster: this one has the id ",
                                    base::LogId(live.cluster_id()))
                     : absl::StrCat("is of another history: it has revision ", own->newest.revision,
                                    ", and this cluster is at ", live.revision());
  return absl::FailedPreconditionError(
      absl::StrCat("the archive ", cause, ". To take keys from it all the same, give --timeline ",
                   "with one of ", utl::TimelineNames(opened.timelines)));
}

absl::Status CheckHasTarget(const ChosenArchive& chosen, const replay::RecoveryTarget& target,
                            absl::Time now) {
  absl::Status status = utl::ChooseTimeline({chosen.timeline}, target, now).status();
  if (status.ok() || chosen.opened.timelines.size() == 1) return status;
  return absl::OutOfRangeError(absl::StrCat(status.message(), ". --timeline chooses among ",
                                            utl::TimelineNames(chosen.opened.timelines)));
}

// A time behind the end of a timeline means its last state only if the cluster was idle. Writes
// that the archive lacks may be from before that time, and an undo would take them back.
absl::StatusOr<ChosenArchive> ChooseArchive(const Flags& flags,
                                            const replay::RecoveryTarget& target,
                                            const base::Clock& clock, Cluster& cluster) {
  const absl::Duration deadline = clock.Monotonic() + kShippingWaitMax;
  for (std::optional<int64_t> written;; absl::SleepFor(kShippingPoll)) {
    const bool is_last_look = written.has_value() && clock.Monotonic() >= deadline;
    ChosenArchive chosen;
    ETCDD_ASSIGN_OR_RETURN(chosen.opened, utl::OpenArchive(flags.archive));
    ETCDD_RETURN_IF_ERROR(utl::CheckNotEmpty(chosen.opened));
    chosen.timeline = chosen.opened.timelines.back();
    if (flags.archive.timeline.empty()) {
      ETCDD_ASSIGN_OR_RETURN(const auto live, cluster.Header(RangeOfPrefix(flags.prefix).key));
      ETCDD_ASSIGN_OR_RETURN(chosen.timeline, TimelineOfCluster(chosen.opened, live));
      written = written.value_or(live.revision());
    }
    ETCDD_RETURN_IF_ERROR(CheckHasTarget(chosen, target, clock.Wall()));
    const archive::Position& end = chosen.timeline->newest;
    if (target.kind != Kind::kTime || target.time < end.time ||
        written.value_or(0) <= end.revision) {
      return chosen;
    }
    if (!is_last_look) continue;
    return absl::OutOfRangeError(
        absl::StrCat(target.ToString(), " is not known: the archive ends at ",
                     replay::PositionText(end), ", and lacks the cluster's writes up to revision ",
                     *written, ". Mend the backup, or give --revision"));
  }
}

// For a namespace, moves `then` to before its deletion began.
absl::Status StepBack(const Flags& flags, Past& then) {
  if (flags.namespace_name.empty()) return absl::OkStatus();
  return StepBackToActive(flags.namespace_name, flags.target.revision || flags.target.time, then);
}

absl::StatusOr<replay::Rebuilt> Replay(const ChosenArchive& chosen,
                                       const replay::RecoveryTarget& target,
                                       const std::string& directory, utl::Work& work,
                                       absl::Time now) {
  ETCDD_RETURN_IF_ERROR(CheckHasTarget(chosen, target, now));
  ETCDD_ASSIGN_OR_RETURN(
      replay::Rebuilt rebuilt,
      replay::Rebuild(work.place(), *chosen.timeline, replay::ChainsTo(*chosen.timeline, target),
                      {target, directory}));
  work.WipeBar();
  for (const absl::Status& status : rebuilt.bypassed) {
    std::fprintf(stderr, "Warning: %s. The undo does without this file\n",
                 utl::ForTerminal(std::string(status.message())).c_str());
  }
  return rebuilt;
}

// Returns the last revision that the cluster shares with the named timeline, or nothing if
// `revision` of that timeline is in the cluster's own past.
absl::StatusOr<std::optional<int64_t>> BranchBefore(int64_t revision, const Flags& flags,
                                                    const ChosenArchive& chosen,
                                                    const mvcc::Store& store, Cluster& cluster,
                                                    const std::atomic<bool>* cancelled) {
  if (flags.archive.timeline.empty()) return std::nullopt;
  ETCDD_ASSIGN_OR_RETURN(const std::string own, cluster.TimelineName());
  if (own == chosen.timeline->id.Name()) return std::nullopt;
  const int64_t recorded = FindDescent(chosen.opened.catalog, chosen.timeline->id, own).revision;
  if (revision <= recorded) return std::nullopt;
  ETCDD_ASSIGN_OR_RETURN(const SharedHistory shared,
                         FindSharedHistory(store, RangeOfPrefix(flags.prefix), cluster, cancelled));
  if (revision <= shared.at_least) return std::nullopt;
  return std::optional<int64_t>(std::clamp(recorded, shared.at_least, shared.at_most));
}

// `is_search`: the namespace was deleted at `target` or before, and the log tells where.
absl::StatusOr<Comparison> CompareWithArchive(const Flags& flags, replay::RecoveryTarget target,
                                              bool is_search, const base::Clock& clock,
                                              Cluster& cluster) {
  ETCDD_ASSIGN_OR_RETURN(const ChosenArchive chosen, ChooseArchive(flags, target, clock, cluster));
  const archive::Timeline& timeline = *chosen.timeline;
  const bool is_named = !flags.archive.timeline.empty();
  // The cluster cannot tell what a named timeline lacks.
  if (is_named && target.kind == Kind::kTime && target.time > timeline.newest.time) {
    std::fprintf(stderr,
                 "Warning: the timeline ends at %s. If its cluster wrote between then and --time, "
                 "the undo takes those writes back, too\n",
                 replay::PositionText(timeline.newest).c_str());
  }
  utl::Work work(chosen.opened.store.get(), "replaying the archive");
  ETCDD_ASSIGN_OR_RETURN(const auto scratch,
                         utl::ScratchDir::Make(utl::ScratchParent(flags.scratch_dir)));
  // Each round goes further back. Only a namespace can need more than one.
  for (uint64_t last_index = timeline.newest.index;;) {
    if (is_search) {
      ETCDD_ASSIGN_OR_RETURN(
          const uint64_t deletion,
          FindDeletionInLog(flags.namespace_name, last_index, timeline, work.place()));
      last_index = deletion - 1;
      target = replay::RecoveryTarget::OfIndex(last_index);
    }
    ETCDD_ASSIGN_OR_RETURN(const replay::Rebuilt rebuilt,
                           Replay(chosen, target, scratch->PathOf("db"), work, clock.Wall()));
    Past then{ReaderOf(rebuilt.state->store()), rebuilt.end.revision};
    const absl::Status status = StepBack(flags, then);
    if (absl::IsNotFound(status) && is_search) continue;  // that request deleted nothing
    if (IsCompacted(status)) {
      target = replay::RecoveryTarget::OfRevision(then.revision);
      is_search = false;
      continue;
    }
    ETCDD_RETURN_IF_ERROR(status);
    ETCDD_ASSIGN_OR_RETURN(const std::optional<int64_t> branch,
                           BranchBefore(then.revision, flags, chosen, rebuilt.state->store(),
                                        cluster, work.place().cancelled));
    ETCDD_ASSIGN_OR_RETURN(Plan plan, PlanFrom(then, is_named ? 0 : then.revision, flags, cluster,
                                               work.place().cancelled, branch));
    return Comparison{std::move(plan), then.revision, timeline.id.Name(), branch};
  }
}

}  // namespace

absl::StatusOr<Comparison> CompareWithThen(const Flags& flags, Cluster& cluster) {
  const base::Clock& clock = *utl::ThisMachine().clock;
  ETCDD_ASSIGN_OR_RETURN(const replay::RecoveryTarget target,
                         utl::RecoveryTargetOf(flags.target, clock.Wall()));
  const bool has_archive = !flags.archive.url.empty();
  bool is_search = target.kind == Kind::kNewest;
  if (is_search && flags.namespace_name.empty()) {
    const absl::StatusOr<std::string> found = RecentDeletionsText(flags.prefix, cluster);
    return absl::InvalidArgumentError(absl::StrCat(
        "undo needs the moment to go back to: --revision or --time\n",
        found.ok() ? *found
                   : absl::StrCat("Cannot list the deletions: ", found.status().message())));
  }
  if (target.kind == Kind::kTime && !has_archive) {
    return absl::InvalidArgumentError(
        "--time needs --from with the URL of the archive, since a cluster's history has no times. "
        "Without an archive use --revision. --env-file takes the URL from a member's settings");
  }
  Past then{cluster.Reader(), target.revision};
  if (!flags.namespace_name.empty()) {
    ETCDD_ASSIGN_OR_RETURN(const int64_t gone, LastRevisionWithout(flags.namespace_name, cluster));
    if (is_search) then.revision = gone;
  }
  // A revision of a named timeline may be another state than the cluster's of that number.
  if (target.kind == Kind::kTime || !flags.archive.timeline.empty()) {
    return CompareWithArchive(flags, target, is_search, clock, cluster);
  }
  absl::Status status;
  if (is_search) status = StepBackToNamespace(flags.namespace_name, cluster, then);
  if (status.ok()) {
    is_search = false;
    status = StepBack(flags, then);
  }
  if (status.ok()) {
    absl::StatusOr<Plan> plan = PlanFrom(then, 0, flags, cluster, nullptr);
    if (plan.ok()) return Comparison{*std::move(plan), then.revision, ""};
    status = plan.status();
  }
  if (client::IsAnswer(status, base::ErrorId::kFutureRev)) {
    return absl::OutOfRangeError(
        absl::StrCat("revision ", target.revision, " is in the future of this cluster"));
  }
  if (!IsCompacted(status)) return status;
  if (has_archive) {
    return CompareWithArchive(flags, replay::RecoveryTarget::OfRevision(then.revision), is_search,
                              clock, cluster);
  }
  return absl::OutOfRangeError(absl::StrCat(
      is_search ? "the namespace's deletion is not in the history: " : "", "revision ",
      then.revision,
      " has been compacted. Give the URL of the cluster's archive (--backup-url) with --from, "
      "or a member's settings with --env-file"));
}

}  // namespace etcdd::undo
