#include "mvcc/store/store_txn.h"

#include <algorithm>
#include <utility>

#include "mvcc/record.h"
#include "mvcc/store/range_reader.h"
#include "mvcc/store/store_state.h"
#include "server/base/api_error.h"
#include "server/base/check.h"
#include "server/base/status_macros.h"
#include "server/base/threads/pausable_work.h"

namespace etcdd::mvcc {
namespace {

KeyState StateOf(std::string_view record) {
  const auto fields = DecodeRecord(record);
  ETCDD_CHECK(fields.has_value());
  return {.exists = true, .create_revision = fields->create_revision,
          .mod_revision = fields->mod_revision, .version = fields->version,
          .lease = fields->lease, .key = fields->key, .value = fields->value};
}

}  // namespace

absl::Status ReadTxn::CheckRangeRevision(int64_t rev) const {
  if (rev == 0) return absl::OkStatus();
  if (rev > base_revision_) return base::ApiError(base::ErrorId::kFutureRev);
  if (rev < compact_revision_) return base::ApiError(base::ErrorId::kCompacted);
  return absl::OkStatus();
}

absl::StatusOr<RangeResult> ReadTxn::Range(const RangeOptions& options, base::Reply* kvs) const {
  Revision read_at = read_at_;
  if (options.revision > 0) {
    ETCDD_RETURN_IF_ERROR(CheckRangeRevision(options.revision));
    read_at = EndOf(options.revision);
  }
  auto result = ReadRange(state_, options, read_at, hold_.get(), budget_, kvs);
  if (!result.ok()) return result;
  result->revision = revision_;
  if (read_at == kReadLatest) result->read_revision = revision_;
  return result;
}

absl::StatusOr<KeyLookup> ReadTxn::Lookup(std::string_view key, bool want_value) const {
  RangeReader reader(state_, key, {}, read_at_, hold_.get(), budget_);
  KeyLookup lookup;
  ETCDD_ASSIGN_OR_RETURN(lookup.record, reader.ReadOne(/*stubs_do=*/!want_value));
  if (!lookup.record.empty()) lookup.state = StateOf(lookup.record.view());
  return lookup;
}

absl::Status ReadTxn::ForEach(std::string_view key, std::string_view range_end, bool want_value,
                              absl::FunctionRef<bool(const KeyState&)> visit) const {
  RangeReader reader(state_, key, range_end, read_at_, hold_.get(), budget_);
  bool go_on = true;
  while (go_on && !reader.done()) {
    // Pairs are visited where they are; from the first one on that is not in memory, the rest of
    // the slice waits for the backend.
    std::vector<Pair> waiting;
    size_t slice_bytes = 0;
    ETCDD_RETURN_IF_ERROR(reader.NextSlice(
        [&](const KeySlot& slot, const KeyRevision& revision, bool current)
            ABSL_NO_THREAD_SAFETY_ANALYSIS {
          if (slice_bytes >= state_->options_.read_slice_bytes_max) return false;
          if (want_value) slice_bytes += slot.record().size();
          if (waiting.empty() && current && (slot.resident() || !want_value)) {
            if (want_value) slot.Touch();
            go_on = visit(StateOf(slot.record()));
            return go_on;
          }
          waiting.push_back(reader.MakePair(slot, revision, current));
          return true;
        }));
    for (absl::Span<Pair> rest = absl::MakeSpan(waiting); go_on && !rest.empty();) {
      ETCDD_ASSIGN_OR_RETURN(const size_t complete,
                             reader.CompleteFirst(rest, /*stubs_do=*/!want_value));
      for (size_t i = 0; go_on && i < complete; ++i) {
        go_on = visit(StateOf(std::exchange(rest[i].record, {}).view()));
      }
      rest.remove_prefix(complete);
    }
  }
  return absl::OkStatus();
}

uint64_t ReadTxn::CountNewest(std::string_view key, std::string_view range_end) const {
  absl::ReaderMutexLock lock(&state_->mu_);
  if (range_end.empty()) {
    const KeySlot* const slot = state_->index_->Find(key);
    return slot != nullptr && state_->IsAlive(*slot) ? 1 : 0;
  }
  if (range_end == kToTheEnd) return state_->index_->CountLive(key, {});
  return range_end <= key ? 0 : state_->index_->CountLive(key, range_end);
}

WriteTxn::WriteTxn(StoreState* state, int64_t revision, int64_t compact_revision,
                   base::PausableWork* work)
    : ReadTxn(state, revision, compact_revision, kReadLatest), work_(work) {
  state_->txn_open_ = true;
}

WriteTxn::WriteTxn(WriteTxn&& other) noexcept
    : ReadTxn(other), work_(other.work_), changes_(other.changes_), pause_at_(other.pause_at_),
      put_bytes_(other.put_bytes_), events_(std::move(other.events_)),
      unlisted_(std::move(other.unlisted_)), sweeps_ranges_(other.sweeps_ranges_),
      ended_(std::exchange(other.ended_, true)) {}

WriteTxn::~WriteTxn() { ETCDD_CHECK(ended_); }

absl::Status WriteTxn::Put(std::string_view key, std::string_view value,
                           const PutOptions& options) {
  ETCDD_CHECK(!ended_ && !key.empty());
  MaybePause();
  LeaseAttacher* leases = state_->leases_;
  if (options.lease != 0 && leases != nullptr && !leases->Exists(options.lease)) {
    return base::ApiError(base::ErrorId::kLeaseNotFound);
  }
  int64_t lease = options.lease;
  KeyLookup kept;  // owns the value that ignore_value keeps
  if (options.ignore_value || options.ignore_lease) {
    ETCDD_ASSIGN_OR_RETURN(kept, Lookup(key, options.ignore_value));
    if (!kept.state.exists) return base::ApiError(base::ErrorId::kKeyNotFound);
    if (options.ignore_value) value = kept.state.value;
    if (options.ignore_lease) lease = kept.state.lease;
  }
  put_bytes_ += value.size();
  const IndexChange change = state_->ApplyPut(key, value, lease, NextRevision());
  if (!change.swept_record.empty()) state_->Detach(change.swept_record);
  const int64_t old_lease = change.had_pair ? StateOf(change.old_record.view()).lease : 0;
  Record(change, lease, old_lease);
  return absl::OkStatus();
}

void WriteTxn::Record(const IndexChange& change, int64_t lease, int64_t old_lease) {
  const bool is_delete = change.revision.tombstone;
  const std::string_view record = change.record.view();
  const std::string_view key = RecordKey(record);
  LeaseAttacher* leases = state_->leases_;
  if (leases != nullptr && lease != old_lease) {
    if (old_lease != 0) leases->Detach(old_lease, key);  // KV-033, KV-036
    if (lease != 0) leases->Attach(lease, key);
  }
  const std::string_view stored = is_delete ? StoredDeletion(record) : record;
  state_->revision_key_.clear();
  AppendRevision(change.revision.revision, is_delete, &state_->revision_key_);
  state_->batch_->Put(Bucket::kKey, state_->revision_key_, stored);
  state_->journal_.Add(record, change.revision);
  state_->inventory_.Add(change.revision);
  revision_ = base_revision_ + 1;
  ++changes_;
  if (change.had_pair && state_->on_replaced_ != nullptr) {
    state_->on_replaced_(key, key.size() + SplitValue(change.old_record.view()).value_bytes,
                         revision_);
  }
  if (state_->make_events_) AddEvent(change);
}

void WriteTxn::AddEvent(const IndexChange& change) {
  const bool is_delete = change.revision.tombstone;
  const std::string_view record = change.record.view();
  const std::string_view key = RecordKey(record);
  Event event;
  event.is_delete = is_delete;
  event.kv = change.record;
  event.key = key;
  if (change.had_pair && change.old_revision.revision.main == revision_) {
    // WATCH-029: all events of a key changed twice carry the pair of the revision before, but for
    // creations.
    const bool creation = !is_delete && StateOf(record).create_revision == revision_;
    // The key's last event has that pair already. If it is a creation, the deletion before it has.
    int64_t last = change.old_revision.revision.sub;
    if (const auto it = state_->deleted_before_.find(last); it != state_->deleted_before_.end()) {
      last = it->second;
    }
    if (creation) {
      state_->deleted_before_[change.revision.revision.sub] = last;
    } else if (unlisted_.empty()) {  // the events of a revision with a sweep are dropped
      const Event& earlier = events_.at(static_cast<size_t>(last));
      ETCDD_CHECK(earlier.key == key);
      event.prev_kv = earlier.prev_kv;
      event.prev_revision = earlier.prev_revision;
    }
  } else if (change.had_pair) {
    if (change.old_resident) event.prev_kv = change.old_record;
    event.prev_revision = change.old_revision.revision;
  }
  events_.push_back(std::move(event));
}

int64_t WriteTxn::DeleteRange(std::string_view key, std::string_view range_end) {
  ETCDD_CHECK(!ended_ && !key.empty());
  const int64_t changes_before = changes_;
  if (sweeps_ranges_ && !range_end.empty() && SweepRange(KeySpan::OfRange(key, range_end))) {
    return changes_ - changes_before;
  }
  std::vector<IndexChange> changes;
  const std::string_view end = range_end == kToTheEnd ? std::string_view() : range_end;
  std::string next(key);
  if (!range_end.empty()) {
    absl::MutexLock lock(&state_->mu_);
    state_->ExpectDeletes(state_->index_->CountLive(key, end));
  }
  for (bool more = true; more;) {
    {
      absl::MutexLock lock(&state_->mu_);
      if (range_end.empty()) {
        state_->ApplyDelete(key, NextRevision(), &changes);
        more = false;
      } else {
        more = state_->ApplyDeletes(&next, end, NextRevision(), &changes);
      }
    }
    RecordDeletions(&changes);
  }
  return changes_ - changes_before;
}

bool WriteTxn::SweepRange(const KeySpan& span) {
  auto deferred = std::make_unique<DeferredDelete>();
  {
    absl::ReaderMutexLock lock(&state_->mu_);
    if (!state_->IsSwept(span)) deferred->covered = state_->index_->CountLive(span.begin, span.end);
  }
  if (deferred->covered == 0) return false;
  if (state_->on_swept_ != nullptr) state_->on_swept_(span, base_revision_ + 1);
  deferred->rest = span;
  BeginSweep(std::move(deferred));
  return true;
}

void WriteTxn::SweepKeys(absl::btree_set<std::string> keys) {
  ETCDD_CHECK(!ended_ && !keys.empty());
  auto deferred = std::make_unique<DeferredDelete>();
  deferred->rest = {*keys.begin(), *keys.rbegin() + '\0'};
  deferred->covered = keys.size();
  deferred->by_name = true;
  deferred->names = std::move(keys);
  BeginSweep(std::move(deferred));
}

void WriteTxn::BeginSweep(std::unique_ptr<DeferredDelete> deferred) {
  const Revision first = NextRevision();
  revision_ = first.main;
  changes_ += static_cast<int64_t>(deferred->covered);
  if (state_->make_events_) unlisted_.push_back(deferred->rest);
  state_->BeginSweep(std::move(deferred), first);
}

void WriteTxn::Expect(uint64_t deletions) {
  absl::MutexLock lock(&state_->mu_);
  state_->ExpectDeletes(deletions);
}

int64_t WriteTxn::DeleteKeys(absl::Span<const std::string> keys) {
  const int64_t changes_before = changes_;
  std::vector<IndexChange> changes;
  while (!keys.empty()) {
    const auto together = keys.first(std::min(keys.size(), kDeletesPerLock));
    keys.remove_prefix(together.size());
    {
      absl::MutexLock lock(&state_->mu_);
      for (const std::string& key : together) {
        Revision revision = NextRevision();
        revision.sub += static_cast<int64_t>(changes.size());
        state_->ApplyDelete(key, revision, &changes);
      }
    }
    RecordDeletions(&changes);
  }
  return changes_ - changes_before;
}

void WriteTxn::RecordDeletions(std::vector<IndexChange>* changes) {
  for (const IndexChange& change : *changes) {
    Record(change, 0, StateOf(change.old_record.view()).lease);
  }
  changes->clear();
  MaybePause();
}

void WriteTxn::MaybePause() {
  if (work_ == nullptr || (changes_ < pause_at_ && put_bytes_ < kPutBytesPerTurn)) return;
  pause_at_ = changes_ + kChangesPerTurn;
  put_bytes_ = 0;
  work_->Pause();
}

ReadTxn WriteTxn::ForLater(int64_t oldest_revision) const {
  const Revision read_at =
      changes_ == 0 ? EndOf(base_revision_) : Revision{base_revision_ + 1, changes_ - 1};
  ReadTxn later(state_, revision_, compact_revision_, read_at);
  later.base_revision_ = base_revision_;
  later.hold_ = std::make_shared<HistoryHold>(
      state_, oldest_revision > 0 ? std::min(oldest_revision, base_revision_) : base_revision_);
  return later;
}

int64_t WriteTxn::End() {
  ETCDD_CHECK(!ended_);
  ended_ = true;
  state_->txn_open_ = false;
  state_->deleted_before_.clear();
  if (changes_ > 0) {
    state_->latest_ = revision_;
    state_->journal_.CutIfDue(state_->options_.index_record_bytes, revision_, state_->batch_);
    if (!unlisted_.empty()) {
      for (const Event& event : events_) unlisted_.push_back(KeySpan::OfRange(event.key, {}));
      state_->queued_events_.push_back({revision_, {}, std::move(unlisted_)});
    } else if (!events_.empty()) {
      state_->queued_events_.push_back({revision_, std::move(events_)});
    }
  }
  return revision_;
}

}  // namespace etcdd::mvcc
