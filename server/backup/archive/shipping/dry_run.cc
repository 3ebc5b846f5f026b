#include "server/backup/archive/shipping/dry_run.h"

#include <algorithm>
#include <map>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/backup/archive/expiry.h"
#include "server/backup/archive/header.h"
#include "server/backup/archive/shipping/whole_seconds.h"
#include "server/backup/replay/check_files.h"
#include "server/backup/replay/recovery_plan.h"
#include "server/backup/replay/time_target.h"
#include "server/base/status_macros.h"
#include "server/membership/revision_reuse.h"

namespace etcdd::archive {
namespace {

// Each plan does without the files that the one before could not read.
constexpr int kPlansMax = 4;

// Why each file cannot be used, by name.
using Unusable = std::map<std::string, std::string>;

absl::Status CheckIsArchiveOf(const Peer& peer, const Catalog& catalog) {
  const std::optional<File> base = ParseName(peer.base);
  if (!base.has_value()) return absl::OkStatus();
  const Timeline* timeline = catalog.Find(base->generation.timeline);
  const auto is_it = [&](const Chain& one) { return one.base.Name() == peer.base; };
  if (timeline != nullptr && (timeline->given_up_before > base->end.index ||
                              std::ranges::any_of(timeline->chains, is_it))) {
    return absl::OkStatus();
  }
  return absl::NotFoundError(absl::StrCat(
      "this member's --backup-url lacks the base backup of member ", peer.name,
      ". Give all members the same URL, and check that its volume is mounted on each"));
}

// A follower of an idle cluster may not notice that its timeline was merged into another.
const Timeline* AfterMerge(const Catalog& catalog, const Timeline& own) {
  for (const Origin& origin : catalog.origins) {
    if (origin.reason != Origin::Reason::kMerge || !own.IsSupersededBy(origin)) continue;
    const Timeline* merged = catalog.Find(origin.timeline);
    if (merged != nullptr && merged->newest.index >= own.newest.index) return merged;
  }
  return &own;
}

bool IsLiveBeside(const Timeline& own, const Timeline& other, const Expectation& expected) {
  return other.last_seen > own.id.began &&
         expected.now - other.last_seen <= kSilenceMax + expected.options.ship_interval;
}

std::string OtherLiveCluster(const Catalog& catalog, const Timeline& own,
                             const Expectation& expected) {
  for (const Timeline& other : catalog.timelines) {
    if (&other == &own || catalog.IsSuperseded(other) || catalog.IsSuperseded(own)) continue;
    const auto is_parent = [&](const Origin& one) { return one.parent == other.id; };
    if (other.id.cluster_id != own.id.cluster_id && std::ranges::none_of(own.origins, is_parent))
      continue;
    if (!IsLiveBeside(own, other, expected)) continue;
    return absl::StrCat("this cluster writes timeline ", own.id.Name(), ", and another one wrote ",
                        other.id.Name(), " at ", replay::TimeText(other.last_seen));
  }
  return "";
}

std::set<std::string> TimelinesWithLog(const Catalog& catalog) {
  std::set<std::string> names;
  for (const Timeline& timeline : catalog.timelines) {
    if (!timeline.generations.back().logs.empty()) names.insert(timeline.id.Name());
  }
  return names;
}

// Null unless `parent` is the parent of `child`.
const Origin* OriginFrom(const Timeline& parent, const Timeline& child) {
  const auto found = std::ranges::find_if(
      child.origins, [&](const Origin& one) { return one.parent == parent.id; });
  return found == child.origins.end() ? nullptr : &*found;
}

// Where this cluster's history has left an ancestor.
struct Branch {
  const Timeline* parent = nullptr;
  const Timeline* child = nullptr;
  const Origin* origin = nullptr;

  bool LacksWrites() const { return parent->newest.revision > origin->branch_revision; }
  bool RepeatsRevisions() const {
    int64_t first = std::max(origin->branch_revision, origin->first_own_revision - 1);
    // The record lacks the bump of a member that was ahead of the archive.
    if (child->cause == Cause::kForced && !child->spans.empty()) {
      first = std::max(first, child->spans.front().first.revision);
    }
    return membership::FindRevisionReuse(
               {.headroom = first - parent->newest.revision, .may_lack_writes = LacksWrites()}) !=
           membership::RevisionReuse::kNone;
  }
};

// The branch from `other`, if that is an ancestor of `own`.
std::optional<Branch> BranchFrom(const Catalog& catalog, const Timeline& other,
                                 const Timeline& own) {
  if (const Origin* origin = OriginFrom(other, own)) return Branch{&other, &own, origin};
  for (const Origin* origin : LineageOf(catalog, own)) {
    if (origin->parent == other.id) return Branch{&other, catalog.Find(origin->timeline), origin};
  }
  return std::nullopt;
}

// The operator must hear of lost writes before an `accept-loss` gives them up.
const Timeline& ChooseRival(const Catalog& catalog, const Timeline& own) {
  const replay::Timelines meant = replay::TimelinesMeant(replay::TimelinesNamed(catalog, ""), {});
  for (const Timeline* other : meant) {
    const std::optional<Branch> branch = BranchFrom(catalog, *other, own);
    if (branch.has_value() && branch->LacksWrites()) return *other;
  }
  return *(meant.front() == &own ? meant.back() : meant.front());
}

Rival::Kind KindOfAncestor(const Branch& branch, bool is_live) {
  using enum Rival::Kind;
  if (!branch.origin->IsBesideParent() || branch.child->cause == Cause::kForced) return kParent;
  // A copy beside its live parent is a clone.
  if (is_live) return kEarlier;
  const bool is_moved = branch.origin->reason == Origin::Reason::kCopy && !branch.LacksWrites();
  return is_moved ? kOriginal : kParent;
}

Rival::Kind KindOfRival(const Timeline& own, const Timeline& other) {
  using enum Rival::Kind;
  if (OriginFrom(own, other) != nullptr) return other.cause == Cause::kForced ? kSuccessor : kOther;
  // Whoever restored this cluster has chosen among the timelines that were there.
  const bool is_restored =
      !own.origins.empty() && own.origins.front().reason == Origin::Reason::kRestore;
  return other.id.began < own.id.began && !is_restored ? kEarlier : kOther;
}

// Whether a restore that is not told this member's timeline would take it.
absl::Status CheckIsChosen(const Catalog& catalog, const Timeline& own, const Expectation& expected,
                           DryRun* result) {
  const std::string& flag = expected.options.restore_timeline;
  const auto plan = replay::PlanRecovery(catalog, {.timeline = flag, .now = expected.now});
  if (plan.ok() && plan->timeline == &own) return absl::OkStatus();
  if (!flag.empty()) {
    return absl::FailedPreconditionError(
        absl::StrCat("--backup-restore-timeline does not name this cluster's timeline, ",
                     own.id.Name(), ". Remove the flag"));
  }
  const Timeline& other = ChooseRival(catalog, own);
  const bool is_live = IsLiveBeside(own, other, expected);
  const std::optional<Branch> branch = BranchFrom(catalog, other, own);
  const Rival::Kind kind = branch ? KindOfAncestor(*branch, is_live) : KindOfRival(own, other);
  result->rival = Rival{other.id.Name(), kind, !other.chains.empty(), is_live};
  if (kind == Rival::Kind::kOriginal) {
    return absl::FailedPreconditionError(absl::StrCat(
        "several clusters have written to the archive. This one has all writes of timeline ",
        other.id.Name(), ", and left it with another member name, machine or data directory"));
  }
  if (kind == Rival::Kind::kParent) {
    result->repeats_revisions = branch->RepeatsRevisions();
    return absl::FailedPreconditionError(
        absl::StrCat("several clusters have written to the archive. This one left timeline ",
                     other.id.Name(), " at revision ", branch->origin->branch_revision,
                     ", which goes on to ", replay::PositionText(other.newest)));
  }
  return absl::FailedPreconditionError(absl::StrCat(
      "several clusters have written to the archive; this one writes ", own.id.Name(),
      ". Timeline ", other.id.Name(), " ends at ", replay::PositionText(other.newest)));
}

// A file that is gone is no error: a merge or retention may have removed it since the listing.
absl::Status TryToOpen(objects::ObjectStore& store, const File& file, const Expectation& expected) {
  const absl::Status status = expected.reads_headers ? ReadHeader(store, file, 0).status()
                                                     : store.NewHeadReader(file.Name(), 0).status();
  return absl::IsNotFound(status) ? absl::OkStatus() : status;
}

std::string UnreadableText(const std::string& name) {
  return name + " cannot be read. Put it back from a copy, or delete it";
}

// The plan's files that are empty, and its first and last base if they do not open.
absl::StatusOr<Unusable> UnusableFiles(objects::ObjectStore& store,
                                       const replay::RecoveryPlan& plan,
                                       const Expectation& expected) {
  Unusable files;
  for (const Generation& generation : plan.timeline->generations) {
    for (const File& log : generation.logs) {
      if (log.stored_bytes == 0 && log.end.index > plan.window.first.index)
        files[log.Name()] = UnreadableText(log.Name());
    }
  }
  for (const Chain& chain : plan.timeline->chains) {
    if (&chain != plan.chain && chain.base.end != plan.window.first) continue;
    const absl::Status read = TryToOpen(store, chain.base, expected);
    if (objects::IsInaccessible(read)) {
      files[chain.base.Name()] = std::string(read.message());
    } else if (chain.base.stored_bytes == 0 || absl::IsDataLoss(read)) {
      files[chain.base.Name()] = UnreadableText(chain.base.Name());
    } else if (!read.ok()) {
      return read;
    }
  }
  return files;
}

std::optional<File> LastTest(const Timeline& timeline) {
  for (auto chain = timeline.chains.rbegin(); chain != timeline.chains.rend(); ++chain) {
    if (chain->proof.has_value()) return chain->proof;
  }
  return std::nullopt;
}

std::optional<Position> LastReplayedBase(const Catalog& catalog, const Timeline& own) {
  std::vector<const Timeline*> history = SupersededAncestors(catalog, own);
  history.push_back(&own);
  std::optional<Position> base;
  for (const Timeline* timeline : history) {
    const File* const replay = LastReplay(*timeline);
    for (const Chain& chain : timeline->chains) {
      if (replay != nullptr && chain.base.tag == replay->base_tag) base = chain.base.end;
    }
  }
  return base;
}

// The recorded timeline, or else the only one with the member's bootstrap id. May be null.
const Timeline* TimelineOfDirectory(const Catalog& catalog, const Expectation& expected) {
  replay::Timelines related;
  for (const Timeline& one : catalog.timelines) {
    if (catalog.IsSuperseded(one)) continue;
    if (one.id == expected.recorded_timeline) return &one;
    if (expected.bootstrap_id != 0 && one.BootstrapId() == expected.bootstrap_id)
      related.push_back(&one);
  }
  return related.size() == 1 ? related.front() : nullptr;
}

// Null: the member has not found its timeline yet.
absl::StatusOr<const Timeline*> OwnTimeline(const Catalog& catalog, const Expectation& expected,
                                            DryRun* result) {
  if (!expected.tail.has_value()) return TimelineOfDirectory(catalog, expected);
  const Timeline* own = catalog.Find(expected.tail->generation.timeline);
  if (own == nullptr ||
      replay::TimelinesMeant(replay::TimelinesNamed(catalog, ""), {}) != replay::Timelines{own})
    result->contenders = TimelinesWithLog(catalog);
  if (own == nullptr || own->newest.index < expected.tail->position.index) {
    return absl::NotFoundError("the archive lacks the newest files of this cluster");
  }
  return AfterMerge(catalog, *own);
}

void NoteLosses(const Catalog& catalog, const replay::RecoveryPlan& plan, DryRun* result) {
  result->gap = plan.gap;
  if (plan.has_lost_files) result->files_lost_before = plan.window.first.revision;
  result->left_behind = plan.left_behind;
  result->left_timelines.clear();
  const auto note_restores = [result](const Timeline& child) {
    for (const Origin& origin : child.origins) {
      if (origin.reason != Origin::Reason::kRestore || !origin.parent.has_value()) continue;
      result->restored_from.insert(origin.parent->Name());
    }
  };
  note_restores(*plan.timeline);
  for (const Timeline* ancestor : SupersededAncestors(catalog, *plan.timeline)) {
    note_restores(*ancestor);
    if (LeftBehindBy(catalog, *ancestor) != nullptr)
      result->left_timelines.push_back(ancestor->id.Name());
  }
}

// A time between two entries is refused if the second one's time is late, which no name shows. So
// both ends are times that the archive has recorded.
std::optional<Period> PeriodOf(const Timeline& timeline, const Span& window) {
  std::optional<Period> period;
  const auto include = [&](absl::Time time) {
    if (time < window.first.time || time > window.last.time) return;
    const auto hides_it = [time](const File& step) { return replay::IsHiddenByStep(step, time); };
    if (std::ranges::any_of(timeline.clock_steps, hides_it)) return;
    const Period known = period.value_or(Period{time, time});
    period = Period{std::min(known.from, time), std::max(known.to, time)};
  };
  include(window.first.time);
  include(window.last.time);
  for (const Generation& generation : timeline.generations) {
    for (const File& log : generation.logs) include(log.end.time);
  }
  return period;
}

// Tries one plan. If that returns files, the next plan must do without them.
absl::StatusOr<Unusable> Rehearse(objects::ObjectStore& store, const Expectation& expected,
                                  DryRun* result) {
  ETCDD_ASSIGN_OR_RETURN(const Catalog catalog,
                         replay::ReadSteadyCatalog(store, {}, expected.damaged));
  const absl::StatusOr<const Timeline*> found = OwnTimeline(catalog, expected, result);
  for (const Peer& peer : expected.peers) ETCDD_RETURN_IF_ERROR(CheckIsArchiveOf(peer, catalog));
  if (!found.ok()) return found.status();
  if (*found == nullptr) return Unusable();
  const Timeline& own = **found;
  result->timeline = own.id.Name();
  result->proof = LastTest(own);
  result->replayed_base = LastReplayedBase(catalog, own);
  if (expected.trusts_records) result->recorded = RecordedFaults(catalog, own);
  result->other_cluster = OtherLiveCluster(catalog, own, expected);
  result->is_left_for_clock = std::ranges::any_of(catalog.origins, [&](const Origin& one) {
    return one.parent == own.id && one.reason == Origin::Reason::kClock;
  });
  const replay::RecoveryRequest request{
      own.id.Name(), {}, expected.now, expected.options.retention};
  ETCDD_ASSIGN_OR_RETURN(const replay::RecoveryPlan plan, replay::PlanRecovery(catalog, request));
  NoteLosses(catalog, plan, result);
  ETCDD_ASSIGN_OR_RETURN(Unusable unusable, UnusableFiles(store, plan, expected));
  for (const std::string& name : result->recorded.damaged) {
    if (!expected.damaged.contains(name)) unusable.emplace(name, name + " is recorded as damaged");
  }
  if (!unusable.empty()) return unusable;
  ETCDD_RETURN_IF_ERROR(CheckIsChosen(catalog, own, expected, result));
  const Generation& generation = own.GenerationOf(plan.chain->base);
  if (plan.chain->end.index > plan.chain->base.end.index)
    ETCDD_RETURN_IF_ERROR(TryToOpen(store, generation.logs.back(), expected));
  result->window = plan.window;
  result->window->last.time = generation.LastSeenAt(plan.window.last);
  result->period = PeriodOf(own, *result->window);
  if (result->period.has_value()) {
    result->rounded_period = expected.reads_headers ? RoundInward(store, own, plan.window,
                                                                  *result->period, expected.options)
                                                    : *result->period;
  }
  return Unusable();
}

}  // namespace

DryRun MakeDryRun(objects::ObjectStore& store, Expectation expected) {
  DryRun result;
  std::string cause;  // the first file that could not be used
  for (int plans = 0; plans < kPlansMax; ++plans) {
    const absl::StatusOr<Unusable> unusable = Rehearse(store, expected, &result);
    if (!unusable.ok()) {
      if (cause.empty() || result.rival.has_value())
        cause = std::string(unusable.status().message());
      break;
    }
    if (unusable->empty()) {
      if (!result.gap.empty() && !cause.empty()) absl::StrAppend(&result.gap, "; ", cause);
      return result;
    }
    if (cause.empty()) cause = unusable->begin()->second;
    for (const auto& [name, why] : *unusable) expected.damaged.insert(name);
    expected.peers.clear();
    expected.trusts_records = false;
  }
  result.failure = std::move(cause);
  return result;
}

}  // namespace etcdd::archive
