#include "server/backup/archive/shipping/recovery_check.h"

#include <algorithm>
#include <set>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "server/backup/archive/header.h"
#include "server/backup/replay/check_files.h"
#include "server/backup/replay/recovery_plan.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"

namespace etcdd::archive {
namespace {

constexpr absl::Duration kDryRunTick = absl::Seconds(1);
// S3 charges for each listing.
constexpr absl::Duration kUploaderDryRunInterval = absl::Minutes(1);
constexpr absl::Duration kFollowerDryRunInterval = absl::Minutes(5);
constexpr absl::Duration kFailedDryRunInterval = absl::Seconds(20);
constexpr absl::Duration kDryRunPauseMin = absl::Milliseconds(200);
constexpr absl::Duration kDryRunTimeout = absl::Minutes(2);
// Regular dry runs take at most this part of the time.
constexpr int kDryRunTimePart = 20;

// What the member knew before the listing, and the listing must therefore show.
struct Expectation {
  Options options;
  absl::Time now;
  std::optional<Tail> tail;
  std::vector<Peer> peers;
  std::set<std::string> damaged;
  bool opens_bases = false;  // which downloads megabytes
  int plans_left = 4;        // each one does without the files that the last could not read
};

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

// A follower of an idle cluster does not notice that its timeline was merged into another.
const Timeline* AfterMerge(const Catalog& catalog, const Timeline& own) {
  for (const Origin& origin : catalog.origins) {
    if (origin.reason != Origin::Reason::kMerge || !own.IsSupersededBy(origin)) continue;
    const Timeline* merged = catalog.Find(origin.timeline);
    if (merged != nullptr && merged->newest.index >= own.newest.index) return merged;
  }
  return &own;
}

std::string OtherLiveCluster(const Catalog& catalog, const Timeline& own,
                             const Expectation& expected) {
  for (const Timeline& other : catalog.timelines) {
    if (&other == &own || catalog.IsSuperseded(other) || catalog.IsSuperseded(own)) continue;
    const auto is_parent = [&](const Origin& one) { return one.parent == other.id; };
    if (other.id.cluster_id != own.id.cluster_id && std::ranges::none_of(own.origins, is_parent))
      continue;
    if (other.last_seen <= own.id.began ||
        expected.now - other.last_seen > kSilenceMax + expected.options.ship_interval)
      continue;
    return absl::StrCat("this cluster writes timeline ", own.id.Name(), ", and another one wrote ",
                        other.id.Name(), " at ", replay::TimeText(other.last_seen));
  }
  return "";
}

// Whether a restore that is not told this member's timeline would take it.
absl::Status CheckIsChosen(const Catalog& catalog, const Timeline& own,
                           const Expectation& expected) {
  const std::string& flag = expected.options.restore_timeline;
  const auto plan = replay::PlanRecovery(catalog, {.timeline = flag, .now = expected.now});
  if (plan.ok() && plan->timeline == &own) return absl::OkStatus();
  if (!flag.empty()) {
    return absl::FailedPreconditionError(
        absl::StrCat("--backup-restore-timeline does not name this cluster's timeline, ",
                     own.id.Name(), ". Remove the flag"));
  }
  const replay::Timelines meant = replay::TimelinesMeant(replay::TimelinesNamed(catalog, ""), {});
  const Timeline* other = meant.front() == &own ? meant.back() : meant.front();
  for (const Origin& origin : own.origins) {
    if (origin.parent != other->id || (origin.IsBesideParent() && own.cause != Cause::kForced))
      continue;
    return absl::FailedPreconditionError(absl::StrCat(
        "several clusters have written to the archive. This one left timeline ", other->id.Name(),
        " at revision ", origin.branch_revision, ", which goes on to ",
        replay::PositionText(other->newest),
        ". If this cluster replaces that one, run `etcddutl backup prune URL --timeline ",
        own.id.Name(), " --accept-loss`"));
  }
  return absl::FailedPreconditionError(
      absl::StrCat("several clusters have written to the archive; this one writes ", own.id.Name(),
                   ". If `backup list` shows nothing that you need in the other, run `etcddutl "
                   "backup prune URL --timeline ",
                   other->id.Name(), "`"));
}

// The names of the plan's files that are empty, or of its first and last base if they do not open.
absl::StatusOr<std::set<std::string>> UnusableFiles(objects::ObjectStore& store,
                                                    const replay::RecoveryPlan& plan,
                                                    bool opens_bases) {
  std::set<std::string> names;
  for (const Generation& generation : plan.timeline->generations) {
    for (const File& log : generation.logs) {
      if (log.stored_bytes == 0 && log.end.index > plan.window.first.index)
        names.insert(log.Name());
    }
  }
  for (const Chain& chain : plan.timeline->chains) {
    if (&chain != plan.chain && chain.base.end != plan.window.first) continue;
    const absl::Status read =
        opens_bases ? OpenFile(store, chain.base, 0).status() : absl::OkStatus();
    if (chain.base.stored_bytes == 0 || absl::IsDataLoss(read) || objects::IsInColdStorage(read)) {
      names.insert(chain.base.Name());
    } else if (!read.ok() && !absl::IsNotFound(read)) {
      return read;
    }
  }
  return names;
}

absl::Status Rehearse(objects::ObjectStore& store, const Expectation& expected, DryRun* result) {
  ETCDD_ASSIGN_OR_RETURN(const Catalog catalog,
                         replay::ReadSteadyCatalog(store, {}, expected.damaged));
  for (const Peer& peer : expected.peers) ETCDD_RETURN_IF_ERROR(CheckIsArchiveOf(peer, catalog));
  // After its start, a member may need a moment to find its timeline.
  if (!expected.tail.has_value()) return absl::OkStatus();
  const Timeline* own = catalog.Find(expected.tail->generation.timeline);
  if (own == nullptr || own->newest.index < expected.tail->position.index) {
    return absl::NotFoundError("the archive lacks the newest files of this cluster");
  }
  own = AfterMerge(catalog, *own);
  result->other_cluster = OtherLiveCluster(catalog, *own, expected);
  const replay::RecoveryRequest request{
      own->id.Name(), {}, expected.now, expected.options.retention};
  ETCDD_ASSIGN_OR_RETURN(const replay::RecoveryPlan plan, replay::PlanRecovery(catalog, request));
  result->gap = plan.gap;
  result->left_behind = plan.left_behind;
  if (plan.has_lost_files) result->files_lost_before = plan.window.first.revision;
  ETCDD_ASSIGN_OR_RETURN(std::set<std::string> unusable,
                         UnusableFiles(store, plan, expected.opens_bases));
  if (!unusable.empty()) {
    const std::string remedy =
        *unusable.begin() + " cannot be read. Put it back from a copy, or delete it";
    Expectation without = expected;
    without.damaged.merge(unusable);
    without.peers.clear();
    if (--without.plans_left == 0 || !Rehearse(store, without, result).ok())
      return absl::DataLossError(remedy);
    if (!result->gap.empty()) absl::StrAppend(&result->gap, "; ", remedy);
    return absl::OkStatus();
  }
  ETCDD_RETURN_IF_ERROR(CheckIsChosen(catalog, *own, expected));
  const Generation& generation = own->GenerationOf(plan.chain->base);
  if (plan.chain->end.index > plan.chain->base.end.index) {
    // This tests the permission to read. A merge may have removed the file since the listing.
    const absl::Status read = ReadTail(store, generation.logs.back()).status();
    if (!absl::IsNotFound(read)) ETCDD_RETURN_IF_ERROR(read);
  }
  result->window = plan.window;
  result->window->last.time = generation.LastSeenAt(plan.window.last);
  return absl::OkStatus();
}

}  // namespace

RecoveryCheck::RecoveryCheck(const Context* context, const WalArchiver* wal_archiver,
                             const BackupScheduler* scheduler)
    : context_(*context), wal_archiver_(*wal_archiver), scheduler_(*scheduler) {
  timer_ = context_.loop->PostAfter(kDryRunTick, [this] { Tick(); });
}

void RecoveryCheck::CheckAgain() {
  is_wanted_ = !Circumstances().empty();
  BeginIfDue();
}

void RecoveryCheck::Tick() {
  timer_ = context_.loop->PostAfter(kDryRunTick, [this] { Tick(); });
  if (is_running_ && context_.now() - begun_at_ > kDryRunTimeout) {
    last_.window.reset();
    last_.failure = "the backup repository does not answer";
  }
  BeginIfDue();
}

std::string RecoveryCheck::Circumstances() const {
  std::string text;
  if (const std::optional<Tail>& tail = wal_archiver_.tail()) {
    absl::StrAppend(&text, tail->generation.Prefix(), wal_archiver_.failure().raw_code());
  }
  if (const Timeline* listed = scheduler_.timeline(); listed != nullptr && !listed->spans.empty()) {
    absl::StrAppend(&text, " ", listed->spans.back().first.index, " ", listed->gaps.size(), " ",
                    listed->chains.back().base.tag);
  }
  for (const Peer& peer : context_.peers()) text += peer.base;
  return text;
}

void RecoveryCheck::BeginIfDue() {
  const absl::Duration since = context_.now() - begun_at_;
  if (is_running_ || since < took_ + kDryRunPauseMin) return;
  absl::Duration interval =
      wal_archiver_.ships() ? kUploaderDryRunInterval : kFollowerDryRunInterval;
  if (!last_.failure.empty()) interval = kFailedDryRunInterval;
  interval = std::max({interval, context_.options.chores_interval, kDryRunTimePart * took_});
  std::string circumstances = Circumstances();
  const bool has_cause = std::exchange(is_wanted_, false) || circumstances != circumstances_;
  if ((!has_cause && since < interval) || circumstances.empty()) return;
  circumstances_ = std::move(circumstances);
  is_running_ = true;
  begun_at_ = context_.now();
  Expectation expected{
      context_.options, context_.clock->Wall(), wal_archiver_.tail(), context_.peers(), {}};
  expected.opens_bases = has_cause || !last_.failure.empty() || !last_.gap.empty();
  if (wal_archiver_.ships()) expected.damaged = scheduler_.DamagedFiles();
  context_.Run(
      context_.checks, lifetime_,
      [store = context_.store, check_key = context_.check_key, expected = std::move(expected)] {
        DryRun result;
        result.time = expected.now;
        absl::Status status = check_key();
        if (status.ok()) status = Rehearse(*store, expected, &result);
        result.failure = std::string(status.message());
        return result;
      },
      [this](DryRun result) { OnResult(std::move(result)); });
}

void RecoveryCheck::OnResult(DryRun result) {
  is_running_ = false;
  took_ = context_.now() - begun_at_;
  if (wal_archiver_.ships() && result.files_lost_before.has_value() &&
      std::exchange(reported_loss_, result.files_lost_before) != result.files_lost_before) {
    ++losses_;
    ETCDD_LOG(kError, "the backup cannot restore every moment of --backup-retention",
              {{"restorable-from-revision", *result.files_lost_before},
               {"remedy", "run `etcddutl backup verify`, and put the files back from a copy"}});
  }
  if (!result.left_behind.empty() && last_.left_behind.empty()) {
    ETCDD_LOG(kWarn, "the backup has writes that this cluster lacks",
              {{"detail", result.left_behind}});
  }
  if (!result.other_cluster.empty() && last_.other_cluster.empty()) {
    ETCDD_LOG(kError, "two clusters are live and write to this backup; stop one of them",
              {{"detail", result.other_cluster}});
  }
  last_ = std::move(result);
}

}  // namespace etcdd::archive
