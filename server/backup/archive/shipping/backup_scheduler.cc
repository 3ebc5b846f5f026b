#include "server/backup/archive/shipping/backup_scheduler.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "server/backup/archive/expiry.h"
#include "server/base/check.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"

namespace etcdd::archive {
namespace {

constexpr absl::Duration kSchedulerTick = absl::Seconds(1);
constexpr absl::Duration kBulkPauseMin = absl::Seconds(1);
constexpr absl::Duration kBulkPauseMax = absl::Minutes(10);
// Listings of a large archive take at most this part of the time.
constexpr int kListingTimePart = 20;
// Bases for the amount of log, with their restore tests, take about a twentieth of the time.
constexpr absl::Duration kRestPerBusyTick = absl::Seconds(20);
// In the long run, failed restore tests take at most this part of the time.
constexpr int kFailedTestTimePart = 200;
// Damaged files are read again at the first rate, which slows down to the second.
constexpr double kRecheckBytesPerSecondMax = 10e6;
constexpr double kRecheckBytesPerSecondMin = 10e3;
// No upload takes that long.
constexpr absl::Duration kAbandonedAfter = absl::Hours(24);
constexpr absl::Duration kSweepInterval = absl::Hours(1);

// A full store fails restore tests, each server with another error, and only deletions make room.
bool MayBeFullStore(const absl::Status& status) {
  return absl::IsUnavailable(status) || absl::IsPermissionDenied(status) ||
         absl::IsFailedPrecondition(status);
}

absl::Status DeleteFiles(objects::ObjectStore& store, const std::vector<std::string>& names) {
  if (names.empty()) return absl::OkStatus();
  for (const std::string& name : names) ETCDD_RETURN_IF_ERROR(store.Delete(name));
  ETCDD_LOG(kInfo, "deleted backups that are older than --backup-retention",
            {{"files", uint64_t{names.size()}}});
  return absl::OkStatus();
}

// An estimate of what a new base saves a restore: history that is not compacted is in the base too.
uint64_t CompactedLogBytes(const Chain& chain, int64_t compact_revision) {
  const int64_t first = chain.base.end.revision;
  const int64_t last = std::max(chain.end.revision, first);
  const double part = static_cast<double>(std::clamp(compact_revision, first, last) - first + 1) /
                      static_cast<double>(last - first + 1);
  return static_cast<uint64_t>(part * static_cast<double>(chain.log_bytes));
}

// An empty timeline if the catalog lacks it.
std::shared_ptr<const Timeline> TimelineIn(const std::shared_ptr<const Catalog>& catalog,
                                           const TimelineId& id) {
  const Timeline* found = catalog->Find(id);
  return found == nullptr ? std::make_shared<const Timeline>()
                          : std::shared_ptr<const Timeline>(catalog, found);
}

}  // namespace

void BackupScheduler::Backoff::Fail(absl::Duration now, absl::Duration max) {
  pause = std::max(kBulkPauseMin, std::min(2 * pause, max));
  until = now + pause;
}

BackupScheduler::BackupScheduler(const Context* context, WalArchiver* wal_archiver)
    : context_(*context),
      options_(context->options),
      wal_archiver_(*wal_archiver),
      retention_(context->clock, options_.retention, options_.base_interval),
      merger_(std::make_shared<Merger>(
          context->store,
          Merger::Limits{options_.merge_files, options_.file_bytes, options_.merge_grace})),
      checker_(std::make_shared<FileChecker>(context->store)) {}

BackupScheduler::~BackupScheduler() {
  context_.loop->Cancel(timer_);
  *stops_check_ = true;
}

void BackupScheduler::OnProgress() {
  OnArchiveChanged();
  const bool begins = timer_ == 0;
  if (begins) {
    timer_ = context_.loop->PostAfter(kSchedulerTick, [this] { Tick(); });
    listed_tail_.reset();
    // Other members have written and deleted meanwhile.
    retention_.OnTakeover(wal_archiver_.tail()->position.time);
    is_taking_over_ = true;
    file_check_.MoveTo(FileCheckState::kRequired);
  }
  if (listed_tail_ &&
      listed_tail_->generation.timeline != wal_archiver_.tail()->generation.timeline) {
    // A late base would make the abandoned timeline look like another cluster's.
    if (job_ == BackupJob::kBase) job_.MoveTo(BackupJob::kNone);
    base_.reset();
    is_taking_over_ = true;
  }
  if (!listed_tail_ || listed_tail_->generation != wal_archiver_.tail()->generation) List();
}

void BackupScheduler::Finish() {
  is_finishing_ = true;
  *stops_check_ = true;
  if (restore_test_ != nullptr) restore_test_->Cancel();
}

bool BackupScheduler::finished() const {
  if (timer_ == 0 || !wal_archiver_.ships() || !wal_archiver_.failure().ok()) return true;
  return NewestChain() != nullptr || (job_ != BackupJob::kBase && !base_failure_.ok());
}

std::optional<absl::Time> BackupScheduler::last_proof() const {
  if (timeline_ == nullptr || !timeline_->last_proof.has_value()) return proved_at_;
  return std::max(proved_at_.value_or(absl::InfinitePast()), timeline_->last_proof->proved);
}

std::set<std::string> BackupScheduler::DamagedFiles() const {
  std::set<std::string> names;
  for (const auto& [name, damage] : files_.damaged) names.insert(name);
  return names;
}

// --- What is due ---------------------------------------------------------------------------------

void BackupScheduler::Tick() {
  timer_ = 0;
  if (!wal_archiver_.ships()) return;
  timer_ = context_.loop->PostAfter(kSchedulerTick, [this] { Tick(); });
  // Later restore tests do not count: they grow with the log, which only a new base shortens.
  const bool is_busy = job_ != BackupJob::kNone;
  if (job_ == BackupJob::kBase || (is_busy && NewestChain() != nullptr && !NewestChain()->proof)) {
    rests_until_ = std::max(rests_until_, context_.now()) + kRestPerBusyTick;
  }
  const bool is_job_due = !is_busy && NextJob(Facts()) != BackupJob::kNone;
  const bool is_stale =
      listing_ == ListingState::kStale || listing_ == ListingState::kRunningButStale;
  const bool may_list = context_.now() - listed_at_ >= list_pause_;
  if (is_job_due || (may_list && (is_stale || !Expired().empty()))) List();
}

const Chain* BackupScheduler::NewestChain() const {
  if (timeline_ == nullptr || !listed_tail_.has_value()) return nullptr;
  const auto found =
      std::find_if(timeline_->chains.rbegin(), timeline_->chains.rend(), [&](const Chain& one) {
        return one.base.generation == wal_archiver_.tail()->generation &&
               one.end.index >= listed_tail_->position.index;
      });
  return found == timeline_->chains.rend() ? nullptr : &*found;
}

JobFacts BackupScheduler::Facts() const {
  const absl::Duration now = context_.now();
  const Chain* chain = NewestChain();
  const auto state_of_chain = [&] {
    if (chain == nullptr) return ChainState::kMissing;
    if (broken_bases_.contains(chain->base.Name())) return ChainState::kBroken;
    return chain->proof.has_value() ? ChainState::kTested : ChainState::kUntested;
  };
  return {.is_listed = timeline_ != nullptr,
          .is_finishing = is_finishing_,
          .uploads_fail = !wal_archiver_.failure().ok(),
          .chain = state_of_chain(),
          .is_base_outdated = chain != nullptr && IsBaseOutdated(*chain),
          .has_test_failed = !proof_failure_.ok(),
          .is_test_outdated = chain != nullptr && IsTestOutdated(*chain),
          .file_check = file_check_.get(),
          .has_damaged_files = !files_.damaged.empty(),
          .base_pauses = now < base_backoff_.until,
          .repair_pauses = now < repair_backoff_.until,
          .test_pauses = now < proof_backoff_.until,
          .recheck_pauses = now < recheck_backoff_.until};
}

bool BackupScheduler::IsBaseOutdated(const Chain& chain) const {
  if (wal_archiver_.tail()->position.index <= chain.base.end.index) return false;
  if (context_.clock->Wall() - chain.base.end.time >= options_.base_interval) return true;
  const uint64_t saved = CompactedLogBytes(chain, context_.source->compact_revision());
  return context_.now() >= rests_until_ &&
         saved >= std::max(options_.base_log_bytes, 2 * chain.base.bytes);
}

bool BackupScheduler::IsTestOutdated(const Chain& chain) const {
  if (!chain.proof.has_value() || suspects_damage_) return true;
  // This process may have more memory than the one that could only read the files.
  if (chain.proof->IsOnlyRead() && !proved_at_.has_value()) return true;
  // Another member's clock may have put its proof into the future.
  return context_.now() >= next_proof_at_ &&
         absl::AbsDuration(context_.clock->Wall() - *last_proof()) >= options_.proof_interval;
}

// Each member records its retention in the archive, unless a longer one is there.
absl::Duration BackupScheduler::ClusterRetention() const {
  absl::Duration longest = options_.retention;
  for (const Peer& peer : context_.peers()) {
    longest = std::max(longest, peer.retention.value_or(RecordedRetention(*timeline_)));
  }
  return longest;
}

std::vector<std::string> BackupScheduler::Expired() {
  if (timeline_ == nullptr || suspects_damage_) return {};
  if (!proof_failure_.ok() && !MayBeFullStore(proof_failure_)) return {};
  retention_.set_period(ClusterRetention());
  return retention_.Expired(*catalog_, *timeline_, files_.whole_bases);
}

// --- A round -------------------------------------------------------------------------------------

void BackupScheduler::OnArchiveChanged() {
  listing_.MoveTo(IsListing() ? ListingState::kRunningButStale : ListingState::kStale);
}

void BackupScheduler::List() {
  if (IsListing() || !wal_archiver_.ships()) return;
  listing_.MoveTo(ListingState::kRunning);
  listed_at_ = context_.now();
  const Tail tail = *wal_archiver_.tail();
  const TimelineId& id = tail.generation.timeline;
  // The other timelines matter only for the deletion of ancestors. After each base backup and each
  // restore test it looks for them again.
  const bool is_alone = listed_tail_.has_value() && timeline_->id == id &&
                        jobs_listed_ == bulk_jobs_ &&
                        SupersededAncestors(*catalog_, *timeline_).empty();
  context_.Run(
      context_.chores, lifetime_,
      [store = context_.store, prefix = is_alone ? id.Name() + "/" : "", id,
       takes_over = is_taking_over_, damaged = DamagedFiles()]() mutable -> absl::StatusOr<Listed> {
        ETCDD_ASSIGN_OR_RETURN(Listing listing, ListArchive(*store, {prefix}));
        Listed listed{MakeCatalog(listing.names, listing.listed_from), {}, {}};
        if (takes_over) {
          const Timeline* own = listed.catalog.Find(id);
          listed.recorded = own == nullptr ? Faults() : RecordedFaults(listed.catalog, *own);
          damaged = listed.recorded->damaged;
        }
        for (const objects::ObjectInfo& one : listing.names) {
          if (!damaged.contains(one.name)) continue;
          listed.damaged.insert(one.name);
          listed.damaged_bytes += one.size;
        }
        if (!listed.damaged.empty())
          listed.usable = MakeCatalogWithout(std::move(listing), listed.damaged);
        return listed;
      },
      [this, tail, jobs = bulk_jobs_](absl::StatusOr<Listed> listing) {
        OnListed(tail, jobs, std::move(listing));
      });
}

void BackupScheduler::OnListed(const Tail& tail, uint64_t bulk_jobs,
                               absl::StatusOr<Listed> listing) {
  const bool is_current = listing.ok() && listing_ == ListingState::kRunning;
  listing_.MoveTo(is_current ? ListingState::kCurrent : ListingState::kStale);
  list_pause_ =
      std::max(options_.chores_interval, kListingTimePart * (context_.now() - listed_at_));
  if (!listing.ok()) {
    return Report("failed to list the backup; nothing is merged or deleted", listing.status());
  }
  if (!wal_archiver_.ships()) return;
  if (bulk_jobs != bulk_jobs_ || tail.generation != wal_archiver_.tail()->generation) return List();
  if (is_taking_over_) {
    if (!listing->recorded.has_value()) return List();
    TakeOver(*listing->recorded);
  }
  // A file with another size was replaced.
  if (std::exchange(damaged_bytes_, listing->damaged_bytes) != listing->damaged_bytes)
    recheck_backoff_ = {};
  for (Timeline& timeline : listing->catalog.timelines) {
    for (Chain& chain : timeline.chains) {
      if (broken_bases_.contains(chain.base.Name())) chain.proof.reset();
    }
  }
  const TimelineId& id = tail.generation.timeline;
  catalog_ = std::make_shared<const Catalog>(std::move(listing->catalog));
  timeline_ = TimelineIn(catalog_, id);
  std::erase_if(files_.damaged,
                [&](const auto& one) { return !listing->damaged.contains(one.first); });
  usable_ = files_.damaged.empty()
                ? timeline_
                : TimelineIn(std::make_shared<const Catalog>(std::move(listing->usable)), id);
  listed_tail_ = tail;
  jobs_listed_ = bulk_jobs;
  if (context_.now() >= rests_until_ && !IsBaseNeeded(Facts())) base_failure_ = absl::OkStatus();
  if (base_failure_.ok() && NewestChain() != nullptr) base_backoff_ = {};
  UpdateFaultRecords();
  BeginJob();
  if (is_finishing_) return;
  Tidy();
  SweepUploads();
}

void BackupScheduler::TakeOver(const Faults& recorded) {
  is_taking_over_ = false;
  files_.damaged.clear();
  for (const std::string& name : recorded.damaged) {
    files_.damaged[name] = absl::DataLossError("the archive records that " + name + " is damaged");
    files_.whole_bases.erase(name);
  }
  failed_base_ = recorded.failed_base;
  proof_failure_ = RecordedTestFailure(recorded);
  base_failure_ = absl::OkStatus();
  proof_backoff_ = {};
}

void BackupScheduler::BeginJob() {
  const BackupJob due = NextJob(Facts());
  if (NewestChain() == nullptr) {  // a base backup comes before all else
    if (job_ == BackupJob::kRestoreTest) restore_test_->Cancel();
    const bool is_checking = job_ == BackupJob::kFileCheck || job_ == BackupJob::kRecheck;
    if (is_checking && due == BackupJob::kBase) *stops_check_ = true;
  }
  if (job_ != BackupJob::kNone || !context_.source->is_stored()) return;
  bulk_begun_at_ = context_.now();
  job_.MoveTo(due);
  switch (due) {
    case BackupJob::kNone:
      return;
    case BackupJob::kBase:
      return BeginBase();
    case BackupJob::kFileCheck:
      return CheckFiles();
    case BackupJob::kRecheck:
      return RecheckDamagedFiles();
    case BackupJob::kRestoreTest:
      proved_base_ = NewestChain()->base.Name();
      restore_test_ = std::make_unique<RestoreTestRun>(
          &context_, &wal_archiver_,
          [this](const absl::StatusOr<Tested>& tested) { OnRestoreTest(tested); });
  }
}

void BackupScheduler::EndJob(BackupJob job) {
  ETCDD_CHECK(job_ == job);
  job_.MoveTo(BackupJob::kNone);
  ++bulk_jobs_;
}

void BackupScheduler::BeginBase() {
  uint32_t level = 0;
  if (!timeline_->chains.empty()) {
    const Chain& last = timeline_->chains.back();
    if (last.base.end.index == context_.source->index()) level = last.base.level + 1;
    if (NewestChain() == nullptr && last.base.generation == listed_tail_->generation &&
        broken_bases_.insert(last.base.Name()).second) {
      ++losses_;
      ETCDD_LOG(kError, "files of the backup are missing; a new base follows",
                {{"base", last.base.Name()}, {"first-missing-index", last.end.index + 1}});
    }
  }
  base_ = std::make_unique<BaseUpload>(&context_, &wal_archiver_, level,
                                       [this](const absl::StatusOr<File>& base) { OnBase(base); });
}

void BackupScheduler::CheckFiles() {
  *stops_check_ = false;
  // Each file is read about twice more before it expires.
  const double part = 2 * absl::FDivDuration(options_.proof_interval, options_.retention);
  const auto bytes =
      static_cast<uint64_t>(std::min(part, 1.0) * static_cast<double>(timeline_->stored_bytes));
  context_.Run(
      context_.bulk, lifetime_,
      [checker = checker_, catalog = catalog_, timeline = timeline_, stops = stops_check_,
       since = context_.clock->Wall() - ClusterRetention(),
       bytes = std::max(bytes, options_.read_again_bytes)] {
        std::vector<const Timeline*> timelines = SupersededAncestors(*catalog, *timeline);
        timelines.push_back(timeline.get());
        return checker->Round(timelines, since, bytes, *stops);
      },
      [this](absl::StatusOr<FileChecker::Findings> found) { OnFilesChecked(std::move(found)); });
}

void BackupScheduler::OnFilesChecked(absl::StatusOr<FileChecker::Findings> findings) {
  EndJob(BackupJob::kFileCheck);
  if (findings.ok()) {
    file_check_.MoveTo(FileCheckState::kDone);
    const Chain* newest = NewestChain();
    for (const auto& [name, damage] : findings->damaged) {
      const auto known = files_.damaged.find(name);
      if (known != files_.damaged.end() && known->second == damage) continue;
      ++failures_;
      ETCDD_LOG(kError, "a file of the backup is damaged", {base::LogField(damage)});
      const File file = ParseName(name).value_or(File());
      if (newest != nullptr && file.generation == newest->base.generation &&
          (file.kind == FileKind::kLog ? file.end.index > newest->base.end.index
                                       : name == newest->base.Name())) {
        OnBrokenChain(newest->base.Name(), damage);
      }
    }
    files_ = *std::move(findings);
  } else if (!absl::IsCancelled(findings.status())) {
    OnUntested(findings.status());
  }
  List();
}

void BackupScheduler::OutdateFileCheck() {
  if (file_check_ == FileCheckState::kDone) file_check_.MoveTo(FileCheckState::kOutdated);
}

void BackupScheduler::RecheckDamagedFiles() {
  *stops_check_ = false;
  context_.Run(
      context_.bulk, lifetime_,
      [checker = checker_, catalog = catalog_, known = files_, stops = stops_check_] {
        return checker->Recheck(*catalog, known, *stops);
      },
      [this](FileChecker::Findings found) {
        EndJob(BackupJob::kRecheck);
        files_ = std::move(found);
        const auto time_at = [this](double rate) {
          return absl::Seconds(static_cast<double>(damaged_bytes_) / rate);
        };
        recheck_backoff_.pause =
            std::max(recheck_backoff_.pause, time_at(kRecheckBytesPerSecondMax));
        const absl::Duration slowest = std::max(list_pause_, time_at(kRecheckBytesPerSecondMin));
        recheck_backoff_.Fail(context_.now(), std::min(slowest, options_.proof_interval));
        List();
      });
}

void BackupScheduler::UpdateFaultRecords() {
  context_.Run(
      context_.chores, lifetime_,
      [store = context_.store, catalog = catalog_, timeline = timeline_,
       faults = Faults{DamagedFiles(), timeline_->chains.empty() ? "" : failed_base_}] {
        return RecordFaults(*store, *catalog, *timeline, faults);
      },
      [this](const absl::Status& status) {
        Report("failed to record a fault of the backup in the archive", status);
      });
}

void BackupScheduler::Tidy() {
  if (std::exchange(is_tidying_, true)) return;
  retention_.set_period(ClusterRetention());
  const Chain* kept = retention_.Kept(*timeline_, files_.whole_bases);
  // A proof or a base that runs meanwhile uses only the newest chain, which never expires.
  context_.Run(
      context_.chores, lifetime_,
      [store = context_.store, merger = merger_, timeline = timeline_, kept, expired = Expired(),
       now = context_.now(), tag = context_.NewTag()] {
        const bool is_marked = kept == nullptr || WriteRetentionMark(*store, *timeline, *kept).ok();
        const absl::Status deleted = DeleteFiles(*store, expired);
        // A full store has room for the mark only now. Without it, the files would count as lost.
        if (!is_marked) WriteRetentionMark(*store, *timeline, *kept).IgnoreError();
        if (!expired.empty() && deleted.ok()) return Merger::Outcome{{}, {}, /*has_more=*/true};
        // A store that refuses this keeps them until they expire.
        for (const File& heartbeat : ReplacedHeartbeats(*timeline)) {
          if (!store->Delete(heartbeat.Name()).ok()) break;
        }
        Merger::Outcome outcome = merger->Round(*timeline, now, tag);
        outcome.failure.Update(deleted);
        return outcome;
      },
      [this](const Merger::Outcome& outcome) {
        is_tidying_ = false;
        if (outcome.has_more || !outcome.failure.ok()) OnArchiveChanged();
        suspects_damage_ |= !outcome.damage.empty();
        for (const absl::Status& damage : outcome.damage) {
          ETCDD_LOG(kError, "a file of the backup is damaged", {base::LogField(damage)});
        }
        Report("failed to merge or delete files of the backup", outcome.failure);
      });
}

void BackupScheduler::SweepUploads() {
  if (context_.now() - swept_at_ < kSweepInterval) return;
  swept_at_ = context_.now();
  context_.Run(
      context_.chores, lifetime_,
      [store = context_.store] {
        const auto is_own = [](std::string_view name) { return ParseName(name).has_value(); };
        return store->RemoveAbandoned(kAbandonedAfter, is_own);
      },
      [this](const absl::Status& status) {
        Report("failed to remove unfinished uploads of the backup", status);
      });
}

void BackupScheduler::OnBase(const absl::StatusOr<File>& base) {
  EndJob(BackupJob::kBase);
  base_failure_ = base.status();
  if (base.ok()) {
    ETCDD_LOG(
        kInfo, "saved a base of the backup",
        {{"name", base->Name()}, {"revision", base->end.revision}, {"bytes", base->stored_bytes}});
    // Until a listing shows it: a store that loses files must not get one base after the other.
    base_backoff_.Fail(context_.now(), kBulkPauseMax);
    proof_backoff_ = {};
    OutdateFileCheck();
  } else if (absl::IsAborted(base_failure_)) {
    base_backoff_.until = context_.now() + kBulkPauseMin;
  } else {
    base_backoff_.Fail(context_.now(), std::min(kBulkPauseMax, options_.base_interval));
    Report("failed to save a base of the backup", base_failure_);
  }
  base_.reset();
  listed_tail_.reset();  // nothing is decided from the listing before
  List();
}

void BackupScheduler::OnRestoreTest(const absl::StatusOr<Tested>& tested) {
  const absl::Status& status = tested.status();
  EndJob(BackupJob::kRestoreTest);
  const absl::Duration now = context_.now();
  if (status.ok()) {
    if (*tested == Tested::kReplayed) ETCDD_LOG(kInfo, "proved that the backup restores");
    proved_at_ = context_.clock->Wall();
    next_proof_at_ = now + options_.proof_interval;
    proof_failure_ = absl::OkStatus();
    failed_base_.clear();
    proof_backoff_ = repair_backoff_ = {};
    suspects_damage_ = false;
    OutdateFileCheck();
  } else if (absl::IsAborted(status) || absl::IsCancelled(status)) {
    proof_backoff_.until = now + kBulkPauseMin;
  } else if (absl::IsDataLoss(status)) {
    OnBrokenChain(proved_base_, status);
  } else {
    // An outage of the store is no fault of the archive.
    if (!absl::IsUnavailable(status)) failed_base_ = proved_base_;
    OnUntested(status);
  }
  restore_test_.reset();
  List();
}

void BackupScheduler::OnBrokenChain(const std::string& base, const absl::Status& status) {
  if (!broken_bases_.insert(base).second) return;
  ++losses_;
  proof_failure_ = status;
  failed_base_ = base;
  repair_backoff_.Fail(context_.now(), options_.base_interval);
  Report("the backup does not restore; a new base follows, and nothing is deleted", status);
}

void BackupScheduler::OnUntested(const absl::Status& status) {
  proof_failure_ = status;
  // A test that fails early costs little, so it need not wait for hours after its cause has ended.
  const absl::Duration pause =
      std::max(kBulkPauseMax, kFailedTestTimePart * (context_.now() - bulk_begun_at_));
  proof_backoff_.Fail(context_.now(), std::min(pause, options_.proof_interval));
  Report(MayBeFullStore(status) ? "failed to prove that the backup restores"
                                : "failed to prove that the backup restores; nothing is deleted",
         status);
}

void BackupScheduler::Report(std::string_view what, const absl::Status& status) {
  if (status.ok()) return;
  ++failures_;
  if (const uint64_t times = lines_.Note(what, context_.now()); times > 0) {
    ETCDD_LOG(
        kError, what,
        {{"backup-url", context_.store->Description()}, {"times", times}, base::LogField(status)});
  }
}

}  // namespace etcdd::archive
