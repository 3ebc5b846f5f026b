#include "mvcc/store/store.h"

#include <algorithm>
#include <cstring>
#include <utility>

#include "mvcc/store/range_reader.h"
#include "mvcc/store/store_state.h"
#include "server/base/api_error.h"
#include "server/base/check.h"
#include "server/base/status_macros.h"

namespace etcdd::mvcc {
namespace {

// Eviction passes this many keys per batch, and so many more per change of the batch: where few
// values are in memory, one of them is far from the next.
constexpr uint64_t kEvictKeysPerBatch = 8192;
constexpr uint64_t kEvictKeysPerChange = 256;
// A table that a large batch blew up is given back.
constexpr size_t kKeptEntriesMax = 4096;

// Fetches the block that `bytes` is about to let go of.
void PrefetchBlock(const base::Bytes& bytes) {
  static_assert(sizeof(base::Bytes) == sizeof(void*));
  const void* block;
  std::memcpy(&block, static_cast<const void*>(&bytes), sizeof block);
  __builtin_prefetch(block, /*rw=*/1);
}

// Empties the table, keeping its memory.
template <typename Table>
void Recycle(Table* table) {
  table->clear();
  if (table->capacity() > kKeptEntriesMax) *table = Table();
}

// Whether most of the stored index is about keys and changes that are gone. A new one would be
// smaller than the keys are in memory.
bool IsIndexBloated(const StoreState& s, uint64_t key_bytes) {
  constexpr uint64_t kToleratedRecords = 64;
  const uint64_t record_bytes = s.options_.index_record_bytes;
  return s.journal_.StoredBytes(record_bytes) >
         key_bytes + key_bytes / 2 + kToleratedRecords * record_bytes;
}

// The old base, its journal and a new base can hold each name three times, outside of the quota.
// Where names are much of the quota, that fills the disk and saves a start little time. But a start
// without an index needs memory for each record. Both must hold by the factor `margin`.
bool DoesWithoutIndex(const StoreState& s, const StoreStats& stats, double margin) {
  constexpr uint64_t kStubBytesBesideName = 32;
  constexpr uint64_t kScanBytesPerRecord = 100;
  const auto exceeds = [margin](uint64_t more, uint64_t less) {
    return static_cast<double>(more) > margin * static_cast<double>(less);
  };
  const uint64_t stubs = stats.key_bytes - stats.index_bytes;
  const uint64_t names = stubs - std::min(stubs, stats.index_keys * kStubBytesBesideName);
  // Keys share this memory with values, and never get the last quarter.
  const uint64_t memory = s.options_.resident_bytes_max;
  const uint64_t spare = memory - std::min(stats.key_bytes, memory / 4 * 3);
  return exceeds(names, s.options_.quota_bytes / 100 * 35) &&
         exceeds(spare, s.inventory_.records * kScanBytesPerRecord);
}

// So a store near these bounds does not drop and write its index by turns.
constexpr double kMarginToDropIndex = 1.25;

}  // namespace

Store::Store(std::unique_ptr<StoreState> state) : state_(std::move(state)) {}
Store::~Store() = default;

absl::StatusOr<std::unique_ptr<Store>> Store::Open(std::shared_ptr<Backend> backend,
                                                   LeaseAttacher* leases,
                                                   const StoreOptions& options) {
  auto state = std::make_unique<StoreState>(leases, options);
  // The keys that a scan finds last may need most of the memory, so values get only a part of it.
  const uint64_t parts = backend->SizeBytes() > options.full_scan_bytes_max ? 16 : 1;
  ETCDD_ASSIGN_OR_RETURN(auto content,
                         StoreContent::Read(std::move(backend), options.full_scan_bytes_max,
                                            options.resident_bytes_max / parts));
  state->Load(content.get());
  return std::unique_ptr<Store>(new Store(std::move(state)));
}

void Store::SetObserver(EventObserver* observer) { state_->observer_ = observer; }

absl::StatusOr<std::shared_ptr<StoreContent>> Store::ReadContent(
    std::shared_ptr<Backend> backend, uint64_t room_bytes) const {
  // The present content keeps its memory until Restore.
  const uint64_t resident_max = state_->resident_bytes_max_;
  const uint64_t resident = stats().resident_bytes;
  const uint64_t for_values = resident_max > resident ? resident_max - resident : 0;
  return StoreContent::Read(std::move(backend), state_->options_.full_scan_bytes_max,
                            std::min(for_values, room_bytes / 4), room_bytes);
}

void Store::Restore(const std::shared_ptr<StoreContent>& content) {
  ETCDD_CHECK(settled());
  state_->Load(content.get());
}

void Store::BeginBatch(Batch* batch) {
  ETCDD_CHECK(!batch_open() && batch != nullptr);
  state_->batch_ = batch;
  state_->make_events_ = state_->observer_ != nullptr && state_->observer_->WantsEvents();
}

void Store::HideWrites() {
  ETCDD_CHECK(batch_open() && !holds_writes());
  state_->writes_hidden_ = true;
  const absl::ReaderMutexLock lock(&state_->mu_);
  state_->backend_->HideWrites();
}

void Store::FinishBatch(base::Executor* disposer) {
  StoreState& s = *state_;
  ETCDD_CHECK(batch_open() && !s.txn_open_);
  bool over_limit;
  const int64_t compact_before = compact_revision();
  const int64_t visible_before = s.visible_copy_.load(std::memory_order_relaxed);
  {
    absl::MutexLock lock(&s.mu_);
    if (std::exchange(s.writes_hidden_, false)) s.backend_->ShowWrites();
    s.visible_ = s.latest_;
    s.visible_keys_ = s.LiveKeys();
    s.visible_compact_ = s.latest_compact_;
    s.visible_copy_.store(s.latest_, std::memory_order_release);
    s.visible_compact_copy_.store(s.latest_compact_, std::memory_order_release);
    if (s.accepted_.revision >= 0) s.pending_compaction_ = s.accepted_;
    s.spare_superseded_.swap(s.superseded_);
    s.spare_live_changes_.swap(s.live_changes_);
    over_limit = s.resident_.all > s.resident_bytes_max_;
  }
  s.accepted_ = {};
  s.batch_ = nullptr;
  const uint64_t changes = s.spare_superseded_.size() + s.spare_live_changes_.size();
  if (disposer != nullptr) {
    disposer->Post([superseded = std::exchange(s.spare_superseded_, {}),
                    live_changes = std::exchange(s.spare_live_changes_, {})] {});
  }
  // Released outside of the lock.
  constexpr size_t kAhead = 12;
  for (size_t i = 0; i < s.spare_superseded_.size(); ++i) {
    if (i + kAhead < s.spare_superseded_.size()) {
      PrefetchBlock(s.spare_superseded_[i + kAhead].second);
    }
    s.spare_superseded_[i].second = base::Bytes();
  }
  Recycle(&s.spare_superseded_);
  Recycle(&s.spare_live_changes_);
  if (s.make_events_) {
    std::vector<RevisionEvents> queued = std::exchange(s.queued_events_, {});
    for (RevisionEvents& events : queued) s.observer_->OnRevision(std::move(events));
  } else if (s.observer_ != nullptr && s.latest_ > visible_before) {
    s.observer_->OnSilentRevisions(s.latest_);
  }
  if (s.observer_ != nullptr && s.latest_compact_ > compact_before) {
    s.observer_->OnCompaction(compact_before);
  }
  if (over_limit) s.Evict(kEvictKeysPerBatch + changes * kEvictKeysPerChange);
}

void Store::EndReads() { state_->reads_ended_.store(true, std::memory_order_relaxed); }

bool Store::batch_open() const { return state_->batch_ != nullptr; }

void Store::Foresee(absl::Span<const std::string_view> keys, Access access) const {
  static_assert(kForeseenKeysMax <= TreeIndex::kPrefetchKeysMax);
  absl::ReaderMutexLock lock(&state_->mu_);
  state_->index_->Prefetch(keys, /*whole=*/access == Access::kRead);
}

WriteTxn Store::NewWriteTxn(base::PausableWork* work) {
  ETCDD_CHECK(batch_open() && !state_->txn_open_);
  return WriteTxn(state_.get(), state_->latest_, state_->latest_compact_, work);
}

int64_t Store::latest_revision() const { return state_->latest_; }
int64_t Store::latest_compact_revision() const { return state_->latest_compact_; }

absl::Status Store::ScheduleCompaction(int64_t rev) {
  StoreState& s = *state_;
  ETCDD_CHECK(batch_open() && !s.txn_open_ && !holds_writes());
  if (rev <= s.latest_compact_) return base::ApiError(base::ErrorId::kCompacted);
  if (rev > s.latest_) return base::ApiError(base::ErrorId::kFutureRev);
  // MAINT-029: a hash only if everything accepted before is also finished.
  const bool all_finished = finished_compact_revision() == s.latest_compact_;
  s.accepted_ = {.revision = rev, .previous_revision = s.latest_compact_,
                 .keep_hash = all_finished};
  s.latest_compact_ = rev;
  s.batch_->Put(Bucket::kMeta, kScheduledCompactKey, EncodeRevision({rev, 0}));
  s.journal_.OnCompaction(s.latest_, rev, s.batch_);
  return absl::OkStatus();
}

Progress Store::ProgressAt(uint64_t index) const {
  return {.index = index,
          .revision = state_->latest_,
          .finished_compact = state_->inventory_compact_,
          .inventory = state_->inventory_};
}

void Store::TakeOffRemoved(Compaction* compaction) {
  state_->inventory_.Remove(std::exchange(compaction->not_taken_off_, {}));
  state_->inventory_compact_ = compaction->revision();
  absl::MutexLock lock(&state_->mu_);
  state_->inventory_.Remove(std::exchange(state_->removed_early_, {}));
}

int64_t Store::revision() const { return state_->visible_copy_.load(std::memory_order_acquire); }

int64_t Store::compact_revision() const {
  return state_->visible_compact_copy_.load(std::memory_order_acquire);
}

int64_t Store::finished_compact_revision() const {
  absl::ReaderMutexLock lock(&state_->mu_);
  return state_->finished_compact_;
}

absl::StatusOr<RangeResult> Store::Range(const RangeOptions& options, base::Reply* kvs,
                                         ReadBudget* budget) const {
  if (options.revision > 0) {
    if (options.revision > revision()) return base::ApiError(base::ErrorId::kFutureRev);
    return ReadRange(state_.get(), options, EndOf(options.revision), nullptr, budget, kvs);
  }
  const base::Reply::Mark begin = kvs->mark();
  auto result = ReadRange(state_.get(), options, kReadVisible, nullptr, budget, kvs);
  // Each further round needs an image that replaces the content while it runs.
  while (!result.ok() && base::IsApiError(result.status(), base::ErrorId::kCompacted)) {
    kvs->ReturnTo(begin);
    result = NewHeldReadTxn().Within(budget).Range(options, kvs);
  }
  return result;
}

ReadTxn Store::NewReadTxn() const {
  absl::ReaderMutexLock lock(&state_->mu_);
  return ReadTxn(state_.get(), state_->visible_, state_->visible_compact_, EndOf(state_->visible_));
}

ReadTxn Store::NewHeldReadTxn() const {
  while (true) {
    ReadTxn txn = NewReadTxn();
    txn.hold_ = std::make_shared<HistoryHold>(state_.get(), txn.compact_revision());
    // Else a compaction may have begun between the two.
    if (compact_revision() == txn.compact_revision()) return txn;
  }
}

std::shared_ptr<const HistoryHold> Store::HoldHistory(int64_t rev) const {
  return std::make_shared<HistoryHold>(state_.get(), rev);
}

bool Store::Keeps(const HistoryHold& hold) const {
  absl::ReaderMutexLock lock(&state_->mu_);
  return hold.holds();
}

absl::StatusOr<base::Bytes> Store::GetAt(std::string_view key, int64_t rev,
                                         const HistoryHold* hold) const {
  if (rev <= 0) rev = revision();
  if (rev > revision()) return base::ApiError(base::ErrorId::kFutureRev);
  return RangeReader(state_.get(), key, {}, EndOf(rev), hold).ReadOne(/*stubs_do=*/false);
}

std::vector<HashKvResult> Store::compaction_hashes() const {
  absl::ReaderMutexLock lock(&state_->mu_);
  return {state_->compaction_hashes_.begin(), state_->compaction_hashes_.end()};
}

std::unique_ptr<Compaction> Store::NewCompaction() {
  absl::MutexLock lock(&state_->mu_);
  if (state_->index_is_written_) return nullptr;
  PendingCompaction& pending = state_->pending_compaction_;
  int64_t revision = pending.revision;
  if (!state_->held_.empty()) revision = std::min(revision, *state_->held_.begin());
  if (revision <= state_->finished_compact_) return nullptr;
  // Members are in different places: a hash of a part, or of the rest, would tell them apart.
  if (revision < pending.revision) pending.keep_hash = false;
  state_->begun_compact_ = std::max(state_->begun_compact_, revision);
  state_->deferred_hash_ = nullptr;
  return std::unique_ptr<Compaction>(new Compaction(
      state_.get(), revision, pending.previous_revision, pending.keep_hash));
}

bool Store::GiveBack(uint64_t keys_max) { return state_->Evict(keys_max); }

void Store::SetResidentBytesMax(uint64_t bytes) { state_->resident_bytes_max_.store(bytes); }

uint64_t Store::records() const { return state_->inventory_.records; }

void Store::TrimIndex(Batch* batch, bool may_rewrite) {
  StoreState& s = *state_;
  ETCDD_CHECK(settled());
  // A new base would have the names of the present one, so that has to go first.
  const bool is_stuck = s.journal_.HasBaseAt(s.latest_) || (!may_rewrite && s.journal_.complete());
  if (is_stuck && IsIndexBloated(s, stats().key_bytes)) s.journal_.Drop();
  if (s.journal_.complete() && DoesWithoutIndex(s, stats(), kMarginToDropIndex)) {
    s.journal_.Drop();
  }
  s.journal_.DeleteStale(SIZE_MAX, batch);
}

std::unique_ptr<IndexWriter> Store::NewIndexWriter() {
  StoreState& s = *state_;
  ETCDD_CHECK(settled());
  const StoreOptions& options = s.options_;
  const uint64_t changes_max = std::max(options.index_changes_max, s.journal_.base_keys() / 2);
  const bool is_outdated =
      s.journal_.changes() > changes_max || s.journal_.MayAddSizes(s.latest_) ||
      (!s.journal_.HasBaseAt(s.latest_) && IsIndexBloated(s, stats().key_bytes));
  const bool due = s.journal_.complete()
                       ? is_outdated
                       : backend()->SizeBytes() > options.full_scan_bytes_max / 2 &&
                             !DoesWithoutIndex(s, stats(), /*margin=*/1);
  if (!due || !knows_sizes()) return nullptr;
  {
    absl::MutexLock lock(&s.mu_);
    // A compaction must not take keys out behind the writer's back. One that has not begun can
    // wait: under steady compactions another one is always pending.
    if (s.index_is_written_ || s.begun_compact_ > s.finished_compact_) return nullptr;
    s.index_is_written_ = true;
  }
  s.journal_.BeginBase(s.latest_);
  return std::unique_ptr<IndexWriter>(new IndexWriter(&s, s.latest_));
}

std::unique_ptr<ValuePrefetch> Store::NewValuePrefetch() {
  if (stats().evicted_values == 0) return nullptr;
  return std::unique_ptr<ValuePrefetch>(new ValuePrefetch(state_.get()));
}

std::shared_ptr<Backend> Store::backend() const {
  absl::ReaderMutexLock lock(&state_->mu_);
  return state_->backend_;
}

StoreStats Store::stats() const {
  absl::ReaderMutexLock lock(&state_->mu_);
  StoreStats stats;
  stats.keys = state_->visible_keys_;
  stats.index_keys = state_->index_->size();
  stats.index_bytes = state_->index_->bytes();
  stats.key_bytes = stats.index_bytes + state_->stub_bytes_;
  stats.resident_bytes = state_->resident_.all;
  stats.evicted_values = state_->evicted_;
  stats.compactable_bytes = state_->index_->compactable_bytes();
  stats.last_deletion_bytes = state_->index_->BytesDeletedAt(state_->index_revision_);
  return stats;
}

void Store::CheckInvariants() const { state_->CheckInvariants(); }

}  // namespace etcdd::mvcc
