#include "server/backup/archive/shipping/backup_scheduler.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "server/base/log.h"
#include "server/base/status_macros.h"

namespace etcdd::archive {
namespace {

constexpr absl::Duration kSchedulerTick = absl::Seconds(1);
constexpr absl::Duration kBulkPauseMin = absl::Seconds(1);
constexpr absl::Duration kBulkPauseMax = absl::Minutes(10);
// Listings of a large archive take at most this part of the time.
constexpr int kListingTimePart = 20;
// No upload takes that long.
constexpr absl::Duration kAbandonedAfter = absl::Hours(24);
constexpr absl::Duration kSweepInterval = absl::Hours(1);

absl::Status DeleteFiles(objects::ObjectStore& store, const std::vector<File>& files) {
  for (const File& file : files) ETCDD_RETURN_IF_ERROR(store.Delete(file.Name()));
  ETCDD_LOG(kInfo, "deleted backups that are older than --backup-retention",
            {{"files", uint64_t{files.size()}}});
  return absl::OkStatus();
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
          Merger::Limits{options_.merge_files, options_.file_bytes, options_.merge_grace})) {}

BackupScheduler::~BackupScheduler() { context_.loop->Cancel(timer_); }

void BackupScheduler::OnProgress() {
  is_stale_ = true;
  const bool begins = timer_ == 0;
  if (begins) {
    timer_ = context_.loop->PostAfter(kSchedulerTick, [this] { Tick(); });
    listed_tail_.reset();
  }
  if (!listed_tail_ || listed_tail_->generation != wal_archiver_.tail()->generation) List();
}

void BackupScheduler::Finish() {
  is_finishing_ = true;
  if (restore_test_ != nullptr) restore_test_->Cancel();
}

bool BackupScheduler::finished() const {
  if (timer_ == 0 || !wal_archiver_.ships() || !wal_archiver_.failure().ok()) return true;
  return NewestChain() != nullptr || (base_ == nullptr && !base_failure_.ok());
}

std::optional<absl::Time> BackupScheduler::last_proof() const {
  if (timeline_ == nullptr || !timeline_->last_proof.has_value()) return proved_at_;
  return std::max(proved_at_.value_or(absl::InfinitePast()), timeline_->last_proof->proved);
}

// --- What is due ---------------------------------------------------------------------------------

void BackupScheduler::Tick() {
  timer_ = 0;
  if (!wal_archiver_.ships()) return;
  timer_ = context_.loop->PostAfter(kSchedulerTick, [this] { Tick(); });
  const bool bulk_is_due =
      base_ == nullptr && restore_test_ == nullptr && (BaseIsDue() || RestoreTestIsDue());
  const bool may_list = context_.now() - listed_at_ >= list_pause_;
  if (bulk_is_due || (may_list && (is_stale_ || !Expired().empty()))) List();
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

bool BackupScheduler::BaseIsDue() const {
  const absl::Duration now = context_.now();
  if (now < base_backoff_.until || !wal_archiver_.failure().ok()) return false;
  const Chain* chain = NewestChain();
  if (chain == nullptr) return true;
  if (is_finishing_) return false;
  if (broken_bases_.contains(chain->base.Name())) return now >= repair_backoff_.until;
  // Without a proof of the last base, retention could not follow the new ones.
  if (!chain->proof.has_value() && proof_failure_.ok()) return false;
  if (wal_archiver_.tail()->position.index <= chain->base.end.index) return false;
  return context_.clock->Wall() - chain->base.end.time >= options_.base_interval ||
         chain->log_bytes >= std::max(options_.base_log_bytes, 2 * chain->base.bytes);
}

bool BackupScheduler::RestoreTestIsDue() const {
  const Chain* chain = NewestChain();
  if (chain == nullptr || broken_bases_.contains(chain->base.Name()) || is_finishing_) return false;
  if (context_.now() < proof_backoff_.until || !wal_archiver_.failure().ok()) return false;
  if (!chain->proof.has_value() || suspects_damage_ || !proof_failure_.ok()) return true;
  // Another member's clock may have put its proof into the future.
  return context_.now() >= next_proof_at_ &&
         absl::AbsDuration(context_.clock->Wall() - *last_proof()) >= options_.proof_interval;
}

std::vector<File> BackupScheduler::Expired() {
  if (NewestChain() == nullptr || suspects_damage_ || !proof_failure_.ok()) return {};
  return retention_.Expired(*timeline_);
}

// --- A round -------------------------------------------------------------------------------------

void BackupScheduler::List() {
  if (is_listing_ || !wal_archiver_.ships()) return;
  is_listing_ = true;
  is_stale_ = false;
  listed_at_ = context_.now();
  const Tail tail = *wal_archiver_.tail();
  context_.Run(
      context_.chores, lifetime_,
      [store = context_.store, prefix = tail.generation.timeline.Name() + "/"] {
        return ReadCatalog(*store, prefix);
      },
      [this, tail, jobs = bulk_jobs_](absl::StatusOr<Catalog> catalog) {
        OnListed(tail, jobs, std::move(catalog));
      });
}

void BackupScheduler::OnListed(const Tail& tail, uint64_t bulk_jobs,
                               absl::StatusOr<Catalog> catalog) {
  is_listing_ = false;
  list_pause_ =
      std::max(options_.chores_interval, kListingTimePart * (context_.now() - listed_at_));
  if (!catalog.ok()) {
    is_stale_ = true;
    return Report("failed to list the backup; nothing is merged or deleted", catalog.status());
  }
  if (!wal_archiver_.ships()) return;
  if (bulk_jobs != bulk_jobs_ || tail.generation != wal_archiver_.tail()->generation) return List();
  Timeline timeline = catalog->timelines.empty() ? Timeline() : std::move(catalog->timelines[0]);
  for (Chain& chain : timeline.chains) {
    if (broken_bases_.contains(chain.base.Name())) chain.proof.reset();
  }
  timeline_ = std::make_shared<const Timeline>(std::move(timeline));
  listed_tail_ = tail;
  if (base_failure_.ok() && NewestChain() != nullptr) base_backoff_ = {};
  BeginBulkWork();
  if (is_finishing_) return;
  Tidy();
  SweepUploads();
}

void BackupScheduler::BeginBulkWork() {
  if (restore_test_ != nullptr && NewestChain() == nullptr) restore_test_->Cancel();
  if (base_ != nullptr || restore_test_ != nullptr || !context_.source->is_stored()) return;
  if (BaseIsDue()) {
    BeginBase();
  } else if (RestoreTestIsDue()) {
    proved_base_ = NewestChain()->base.Name();
    restore_test_ = std::make_unique<RestoreTestRun>(
        &context_, &wal_archiver_, [this](const absl::Status& status) { OnRestoreTest(status); });
  }
}

void BackupScheduler::BeginBase() {
  uint32_t level = 0;
  if (!timeline_->chains.empty()) {
    const Chain& last = timeline_->chains.back();
    if (last.base.end.index == context_.source->index()) level = last.base.level + 1;
    if (NewestChain() == nullptr && last.base.generation == listed_tail_->generation &&
        broken_bases_.insert(last.base.Name()).second) {
      ETCDD_LOG(kError, "files of the backup are missing; a new base follows",
                {{"base", last.base.Name()}, {"first-missing-index", last.end.index + 1}});
    }
  }
  base_ = std::make_unique<BaseUpload>(&context_, &wal_archiver_, level,
                                       [this](const absl::StatusOr<File>& base) { OnBase(base); });
}

void BackupScheduler::Tidy() {
  if (std::exchange(is_tidying_, true)) return;
  // A proof or a base that runs meanwhile uses only the newest chain, which never expires.
  context_.Run(
      context_.chores, lifetime_,
      [store = context_.store, merger = merger_, timeline = timeline_, expired = Expired(),
       now = context_.now(), tag = context_.NewTag()] {
        if (expired.empty()) return merger->Round(*timeline, now, tag);
        return Merger::Outcome{DeleteFiles(*store, expired), {}, /*has_more=*/true};
      },
      [this](const Merger::Outcome& outcome) {
        is_tidying_ = false;
        is_stale_ |= outcome.has_more || !outcome.failure.ok();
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
      [store = context_.store] { return store->RemoveAbandoned(kAbandonedAfter); },
      [this](const absl::Status& status) {
        Report("failed to remove unfinished uploads of the backup", status);
      });
}

void BackupScheduler::OnBase(const absl::StatusOr<File>& base) {
  ++bulk_jobs_;
  base_failure_ = base.status();
  if (base.ok()) {
    ETCDD_LOG(
        kInfo, "saved a base of the backup",
        {{"name", base->Name()}, {"revision", base->end.revision}, {"bytes", base->stored_bytes}});
    // Until a listing shows it: a store that loses files must not get one base after the other.
    base_backoff_.Fail(context_.now(), kBulkPauseMax);
    proof_backoff_ = {};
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

void BackupScheduler::OnRestoreTest(const absl::Status& status) {
  ++bulk_jobs_;
  const absl::Duration now = context_.now();
  if (status.ok()) {
    ETCDD_LOG(kInfo, "proved that the backup restores");
    proved_at_ = context_.clock->Wall();
    next_proof_at_ = now + options_.proof_interval;
    proof_failure_ = absl::OkStatus();
    proof_backoff_ = repair_backoff_ = {};
    suspects_damage_ = false;
  } else if (absl::IsAborted(status) || absl::IsCancelled(status)) {
    proof_backoff_.until = now + kBulkPauseMin;
  } else if (absl::IsDataLoss(status)) {
    proof_failure_ = status;
    broken_bases_.insert(proved_base_);
    repair_backoff_.Fail(now, options_.base_interval);
    Report("the backup does not restore; a new base follows, and nothing is deleted", status);
  } else {
    proof_failure_ = status;
    proof_backoff_.Fail(now, options_.proof_interval);
    Report("failed to prove that the backup restores; nothing is deleted", status);
  }
  restore_test_.reset();
  List();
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
