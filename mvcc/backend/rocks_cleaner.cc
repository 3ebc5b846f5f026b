#include "mvcc/backend/rocks_cleaner.h"

#include <algorithm>
#include <set>
#include <utility>

#include "absl/strings/str_cat.h"
#include "mvcc/backend/rocks_options.h"
#include "mvcc/backend/rocks_status.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/base/threads/low_priority.h"

namespace etcdd::mvcc {
namespace {

// Nobody reports that a view has ended, or that the free disk space has changed.
constexpr absl::Duration kIdleInterval = absl::Seconds(1);
// Bounds the flushes for a client that compacts after each write.
constexpr absl::Duration kBusyInterval = absl::Milliseconds(100);
constexpr absl::Duration kDeletionAwaited = absl::Seconds(2);
// Only flushed deletions can be measured. They are flushed once they reach this part of the data.
constexpr uint64_t kUnmeasuredParts = 100;

}  // namespace

RocksCleaner::RocksCleaner(Parts parts)
    : parts_(std::move(parts)),
      db_(parts_.compaction.db),
      meter_(db_->GetEnv(), parts_.compaction.canceled),
      state_{.quota_bytes = parts_.quota_bytes} {
  strand_->Post([] { base::LowerThreadPriority(kCompactionNice); });
}

// The two threads post to each other, so the one that ends last joins the other.
void RocksCleaner::Stop() {
  strand_->Post([this] { flush_thread_.reset(); });
  thread_.reset();
}

uint64_t RocksCleaner::UnmeasuredGarbageBytes() const {
  const uint64_t measured = measured_deleted_bytes_;
  return has_measured_ ? deleted_bytes_ - measured : UINT64_MAX;
}

void RocksCleaner::OnNewFiles() {
  have_files_changed_ = true;
  strand_->Post([this] { RunAfter(absl::ZeroDuration()); });
}

void RocksCleaner::OnDeleted(uint64_t bytes) {
  const Hint hint{db_->GetLatestSequenceNumber(), deleted_bytes_ += bytes};
  if (bytes > 0) {
    const absl::MutexLock lock(&hints_mu_);
    hints_.push_back(hint);
  }
  strand_->Post([this] { RunAfter(kBusyInterval); });
}

void RocksCleaner::OnIndexDeleted() {
  strand_->Post([this, sequence = db_->GetLatestSequenceNumber()] {
    index_deleted_at_ = sequence;
    RunAfter(kBusyInterval);
  });
}

void RocksCleaner::Defragment(Backend::Compacted done) {
  ++defragmentations_count_;
  Defragmentation call{db_->GetLatestSequenceNumber(), std::move(done)};
  strand_->Post([this, call = std::move(call)]() mutable {
    defragmentations_.push_back(std::move(call));
    RunAfter(absl::ZeroDuration());
  });
}

void RocksCleaner::RunAfter(absl::Duration delay) {
  if (delay >= timer_delay_) return;
  strand_->Cancel(timer_);
  timer_delay_ = delay;
  timer_ = strand_->PostAfter(delay, [this] { Run(); });
}

void RocksCleaner::Run() {
  timer_delay_ = absl::InfiniteDuration();
  if (*parts_.compaction.canceled) return;
  if (!defragmentations_.empty() && !HasViewBelow(defragmentations_.front().sequence)) {
    const absl::Status status = RemoveAllGarbage();
    state_.defragment_up_to = 0;
    Report(status);
    --defragmentations_count_;
    defragmentations_.front().done(status);
    defragmentations_.pop_front();
  }
  const absl::StatusOr<bool> has_stepped = Iterate();
  Report(has_stepped.status());
  if (has_stepped.value_or(false)) RunAfter(absl::ZeroDuration());
  RunAfter(defragmentations_.empty() && !is_flushing_ ? kIdleInterval : kBusyInterval);
}

absl::StatusOr<bool> RocksCleaner::Iterate() {
  ETCDD_RETURN_IF_ERROR(parts_.health());
  FlushDeletions();
  ETCDD_ASSIGN_OR_RETURN(const CleanupPlan plan, MeasureAndPlan());
  // A lack of disk space for one job does not stop the other.
  absl::Status status;
  if (index_deleted_at_ && !HasViewBelow(*index_deleted_at_)) status = CleanOtherBuckets();
  if (plan.step) {
    ETCDD_RETURN_IF_ERROR(Execute(*plan.step));
    return true;
  }
  if (plan.awaits_disk_space) status.Update(CleanupStatus(rocksdb::Status::NoSpace()));
  ETCDD_RETURN_IF_ERROR(status);
  return false;
}

absl::Status RocksCleaner::RemoveAllGarbage() {
  ETCDD_RETURN_IF_ERROR(parts_.health());
  parts_.compaction.space->TryAgain();
  failed_step_bytes_ = UINT64_MAX;
  ETCDD_RETURN_IF_ERROR(Flush());
  ETCDD_RETURN_IF_ERROR(MeasureAndPlan().status());
  // The merge of records can leave tables in level 0 that have only deletions.
  const uint64_t last_flush = measured_flush_;
  const auto is_unmerged = [last_flush](const TableState& table) {
    return table.level == 0 && table.oldest_file <= last_flush;
  };
  do {
    if (const auto merge = MergeStep(state_)) ETCDD_RETURN_IF_ERROR(Execute(*merge));
    ETCDD_RETURN_IF_ERROR(MeasureAndPlan().status());
  } while (std::ranges::any_of(state_.tables, is_unmerged));
  state_.defragment_up_to = meter_.NewestFile();
  // Writes go on meanwhile, so the usual steps run too.
  const auto has_old_garbage = [this](const TableState& table) {
    return table.level == kRecordsLevel && table.garbage_bytes > 0 &&
           table.oldest_file <= state_.defragment_up_to;
  };
  for (bool more = true; more && std::ranges::any_of(state_.tables, has_old_garbage);) {
    ETCDD_ASSIGN_OR_RETURN(more, Iterate());
    ETCDD_RETURN_IF_ERROR(MeasureAndPlan().status());
  }
  ETCDD_RETURN_IF_ERROR(CleanOtherBuckets());
  // RocksDB's threads may still be deleting the old files. Under load they are never all idle.
  rocksdb::WaitForCompactOptions wait;
  wait.wait_for_purge = true;
  wait.timeout = absl::ToChronoMicroseconds(kDeletionAwaited);
  const rocksdb::Status waited = db_->WaitForCompact(wait);
  return waited.IsTimedOut() ? absl::OkStatus() : CleanupStatus(waited);
}

// Under load a flush takes seconds, so the steps do not wait for it.
void RocksCleaner::FlushDeletions() {
  const uint64_t flushed = flushed_deleted_bytes_;
  if (deleted_bytes_ - flushed <= parts_.sizes->in_use_bytes() / kUnmeasuredParts) return;
  if (is_flushing_.exchange(true)) return;
  flush_strand_->Post([this] {
    if (Flush().ok()) OnNewFiles();  // otherwise a later iteration tries again
    flush_strand_->PostAfter(kBusyInterval, [this] { is_flushing_ = false; });
  });
}

absl::Status RocksCleaner::Flush() {
  // A flush that fails for lack of disk space would stop the member.
  if (parts_.compaction.space->StepBytes() == 0) return CleanupStatus(rocksdb::Status::NoSpace());
  const absl::MutexLock lock(&flush_mu_);
  const uint64_t deleted_bytes = deleted_bytes_;
  ETCDD_RETURN_IF_ERROR(CleanupStatus(parts_.flush()));
  have_files_changed_ = true;
  flushed_deleted_bytes_ = deleted_bytes;
  return absl::OkStatus();
}

// Any flush can take deletions along. If they still counted as unmeasured, the size would be too
// low. A compaction ends with a record in the other family, and both families are flushed together.
uint64_t RocksCleaner::TakeFlushedHints(uint64_t known_bytes) {
  rocksdb::ColumnFamilyMetaData files;
  db_->GetColumnFamilyMetaData(parts_.compaction.families.other, &files);
  uint64_t sequence = 0;
  for (const rocksdb::LevelMetaData& level : files.levels) {
    for (const auto& table : level.files) sequence = std::max(sequence, table.largest_seqno);
  }
  const absl::MutexLock lock(&hints_mu_);
  for (; !hints_.empty(); hints_.pop_front()) {
    if (hints_.front().sequence > sequence && hints_.front().deleted_bytes > known_bytes) break;
    known_bytes = std::max(known_bytes, hints_.front().deleted_bytes);
  }
  return known_bytes;
}

absl::StatusOr<CleanupPlan> RocksCleaner::MeasureAndPlan() {
  uint64_t deleted_bytes = std::max<uint64_t>(flushed_deleted_bytes_, measured_deleted_bytes_);
  absl::Status status;
  if (have_files_changed_.exchange(false)) {
    deleted_bytes = TakeFlushedHints(deleted_bytes);
    measured_flush_ = parts_.sizes->last_flush();
    rocksdb::ColumnFamilyMetaData files;
    db_->GetColumnFamilyMetaData(parts_.compaction.families.key, &files);
    // RocksDB reports a flush a moment after its table has appeared.
    for (const rocksdb::SstFileMetaData& table : files.levels.front().files) {
      measured_flush_ = std::max(measured_flush_, table.file_number);
    }
    status = meter_.Update(files);
  }
  if (status.ok()) status = meter_.Recount();
  if (!status.ok()) {
    have_files_changed_ = true;
    if (absl::IsDataLoss(status)) parts_.on_corruption(status);
    return status;
  }
  const bool kept_before = std::ranges::any_of(state_.tables, &TableState::is_kept);
  state_.tables = meter_.States(parts_.views->Sequences());
  KeepGrowingTables(parts_.sizes->grown_bytes_max(), parts_.sizes->BytesAfter(measured_flush_),
                    &state_.tables);
  if (!kept_before && parts_.sizes->size_bytes_max() > 0 &&
      std::ranges::any_of(state_.tables, &TableState::is_kept)) {
    ETCDD_LOG(kWarn,
              "the files of a received snapshot keep their garbage, because rewriting them would "
              "fill the quota; a restored backup may not fit; raise --quota-backend-bytes, or "
              "delete keys and compact",
              {{"quota-size-bytes", parts_.sizes->size_bytes_max()}});
  }
  state_.disk_bytes = std::min(parts_.compaction.space->StepBytes(), failed_step_bytes_);
  CleanupPlan plan = PlanCleanup(state_);
  if (!plan.step) failed_step_bytes_ = UINT64_MAX;
  parts_.sizes->OnMeasured(measured_flush_, state_.tables, plan.pressure);
  measured_deleted_bytes_ = deleted_bytes;
  has_measured_ = true;
  return plan;
}

absl::Status RocksCleaner::Execute(const CleanupStep& step) {
  const rocksdb::Status status = RunStep(parts_.compaction, step);
  if (status.IsNoSpace()) failed_step_bytes_ = step.written_bytes;
  have_files_changed_ = true;
  return CleanupStatus(status);
}

absl::Status RocksCleaner::CleanOtherBuckets() {
  if (parts_.compaction.space->StepBytes() == 0) return CleanupStatus(rocksdb::Status::NoSpace());
  ETCDD_RETURN_IF_ERROR(CleanupStatus(RewriteOtherBuckets(parts_.compaction)));
  index_deleted_at_.reset();
  parts_.sizes->Refresh();
  return absl::OkStatus();
}

absl::Status RocksCleaner::CleanupStatus(const rocksdb::Status& status) const {
  if (!status.IsNoSpace()) return ToStatus("cannot remove the database's garbage", status);
  return absl::ResourceExhaustedError(
      absl::StrCat("not enough free disk space to remove the database's garbage; free some space "
                   "on the disk of ",
                   db_->GetName(), ", or enlarge it"));
}

bool RocksCleaner::HasViewBelow(uint64_t sequence) const {
  const std::multiset<uint64_t> views = parts_.views->Sequences();
  return !views.empty() && *views.begin() < sequence;
}

// A failed step loses nothing. RocksDB reports a fault of the disk to the backend by itself.
void RocksCleaner::Report(const absl::Status& status) {
  awaits_disk_space_ = absl::IsResourceExhausted(status);
  const bool is_repeated = std::exchange(last_code_, status.code()) == status.code();
  if (status.ok() || is_repeated || *parts_.compaction.canceled) return;
  ETCDD_LOG(kWarn, "storage compaction failed", {base::LogField(status)});
}

}  // namespace etcdd::mvcc
