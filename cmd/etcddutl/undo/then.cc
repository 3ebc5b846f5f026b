#include "cmd/etcddutl/undo/then.h"

#include <cstdio>
#include <optional>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "cmd/etcddutl/archive/work.h"
#include "cmd/etcddutl/source.h"
#include "cmd/etcddutl/terminal.h"
#include "server/backup/replay/cancellable_backend.h"
#include "server/backup/replay/rebuild.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"

namespace etcdd::undo {
namespace {

constexpr uint64_t kStorePageBytes = 1 << 20;
// A write is in the archive within about a second.
constexpr absl::Duration kShippingWaitMax = absl::Seconds(3);
constexpr absl::Duration kShippingPoll = absl::Milliseconds(250);

struct ChosenArchive {
  utl::OpenedArchive opened;
  const archive::Timeline* timeline = nullptr;
};

absl::StatusOr<Plan> PlanFrom(const PageReader& then, int64_t same_history_up_to,
                              const Flags& flags, Cluster& cluster,
                              const std::atomic<bool>* cancelled) {
  const PlanOptions options{RangeOfPrefix(flags.prefix), flags.keep_new, flags.without_lease,
                            same_history_up_to, utl::ScratchParent(flags.scratch_dir)};
  utl::ProgressBar bar("comparing keys", utl::ProgressBar::Unit::kItems);
  return MakePlan(options, then, cluster, [&](uint64_t keys) {
    bar.Show(keys, 0);
    return replay::CheckCancelled(cancelled);
  });
}

// `store` must outlive the reader.
PageReader PagesOfStore(const mvcc::Store& store, std::string range_end) {
  return [&store, range_end = std::move(range_end)](
             const std::string& first_key) -> absl::StatusOr<etcdserverpb::RangeResponse> {
    mvcc::RangeOptions options{.key = first_key, .range_end = range_end, .skip_count = true};
    options.page_bytes = kStorePageBytes;
    base::Reply pairs;
    ETCDD_ASSIGN_OR_RETURN(const mvcc::RangeResult result, store.Range(options, &pairs));
    etcdserverpb::RangeResponse page;
    if (!page.ParseFromString(pairs.ToString())) {
      return absl::DataLossError("the restored keys cannot be read");
    }
    page.set_more(result.more);
    return page;
  };
}

absl::StatusOr<etcdserverpb::ResponseHeader> LiveHeader(const Flags& flags, Cluster& cluster) {
  etcdserverpb::RangeRequest request;
  request.set_key(RangeOfPrefix(flags.prefix).key);
  request.set_count_only(true);
  ETCDD_ASSIGN_OR_RETURN(const etcdserverpb::RangeResponse live, cluster.Range(request));
  return live.header();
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
      ETCDD_ASSIGN_OR_RETURN(const auto live, LiveHeader(flags, cluster));
      ETCDD_ASSIGN_OR_RETURN(chosen.timeline, TimelineOfCluster(chosen.opened, live));
      written = written.value_or(live.revision());
    }
    ETCDD_RETURN_IF_ERROR(CheckHasTarget(chosen, target, clock.Wall()));
    const archive::Position& end = chosen.timeline->newest;
    if (target.kind != replay::RecoveryTarget::Kind::kTime || target.time < end.time ||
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

absl::StatusOr<Comparison> CompareWithArchive(const Flags& flags,
                                              const replay::RecoveryTarget& target,
                                              const base::Clock& clock, Cluster& cluster) {
  ETCDD_ASSIGN_OR_RETURN(const ChosenArchive chosen, ChooseArchive(flags, target, clock, cluster));
  const archive::Timeline* timeline = chosen.timeline;
  const bool is_named = !flags.archive.timeline.empty();
  utl::Work work(chosen.opened.store.get(), "replaying the archive");
  ETCDD_ASSIGN_OR_RETURN(const auto scratch,
                         utl::ScratchDir::Make(utl::ScratchParent(flags.scratch_dir)));
  ETCDD_ASSIGN_OR_RETURN(
      const replay::Rebuilt then,
      replay::Rebuild(work.place(), *timeline, replay::ChainsTo(*timeline, target),
                      {target, scratch->PathOf("db")}));
  work.WipeBar();
  for (const absl::Status& status : then.bypassed) {
    std::fprintf(stderr, "Warning: %s. The undo does without this file\n",
                 utl::ForTerminal(std::string(status.message())).c_str());
  }
  // The cluster cannot tell what a named timeline lacks.
  if (is_named && target.kind == replay::RecoveryTarget::Kind::kTime &&
      target.time > timeline->newest.time) {
    std::fprintf(stderr,
                 "Warning: the timeline ends at %s. If its cluster wrote between then and --time, "
                 "the undo takes those writes back, too\n",
                 replay::PositionText(timeline->newest).c_str());
  }
  const PageReader pages = PagesOfStore(then.state->store(), RangeOfPrefix(flags.prefix).end);
  ETCDD_ASSIGN_OR_RETURN(Plan plan, PlanFrom(pages, is_named ? 0 : then.end.revision, flags,
                                             cluster, work.place().cancelled));
  return Comparison{std::move(plan), then.end.revision, timeline->id.Name()};
}

}  // namespace

absl::StatusOr<Comparison> CompareWithThen(const Flags& flags, Cluster& cluster) {
  const base::Clock& clock = *utl::ThisMachine({}).clock;
  ETCDD_ASSIGN_OR_RETURN(const replay::RecoveryTarget target,
                         utl::RecoveryTargetOf(flags.target, clock.Wall()));
  const bool has_archive = !flags.archive.url.empty();
  if (target.kind == replay::RecoveryTarget::Kind::kNewest) {
    return absl::InvalidArgumentError("undo needs the moment to go back to: --revision or --time");
  }
  if (target.kind == replay::RecoveryTarget::Kind::kTime && !has_archive) {
    return absl::InvalidArgumentError(
        "--time needs --from with the URL of the archive, since a cluster's history has no times. "
        "Without an archive use --revision");
  }
  // A revision of a named timeline may be another state than the cluster's of that number.
  if (target.kind == replay::RecoveryTarget::Kind::kTime || !flags.archive.timeline.empty()) {
    return CompareWithArchive(flags, target, clock, cluster);
  }
  const PageReader history = cluster.Pages(RangeOfPrefix(flags.prefix).end, target.revision);
  absl::StatusOr<Plan> plan = PlanFrom(history, 0, flags, cluster, nullptr);
  if (plan.ok()) return Comparison{*std::move(plan), target.revision, ""};
  if (absl::StrContains(plan.status().message(), "is a future revision")) {
    return absl::OutOfRangeError(
        absl::StrCat("revision ", target.revision, " is in the future of this cluster"));
  }
  if (!IsCompacted(plan.status())) return plan.status();
  if (has_archive) return CompareWithArchive(flags, target, clock, cluster);
  return absl::OutOfRangeError(absl::StrCat("revision ", target.revision,
                                            " has been compacted. Give the URL of the ",
                                            "cluster's archive (--backup-url) with --from"));
}

}  // namespace etcdd::undo
