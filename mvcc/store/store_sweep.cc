// Deletions that are swept (deferred_delete.h), and the writes that are held until the sweeps have
// ended.

#include <algorithm>
#include <utility>
#include <vector>

#include "mvcc/index/index_records.h"
#include "mvcc/record.h"
#include "mvcc/store/store.h"
#include "mvcc/store/store_state.h"
#include "server/base/check.h"

namespace etcdd::mvcc {
namespace {

using base::Bytes;

bool Overlap(const KeySpan& a, const KeySpan& b) { return !a.Within(b).empty(); }

void PutTombstones(const Tombstones& tombstones, Batch* batch) {
  Revision revision = tombstones.first;
  std::string name;
  for (const Bytes& record : tombstones.records) {
    name.clear();
    AppendRevision(revision, /*tombstone=*/true, &name);
    batch->Put(Bucket::kKey, name, StoredDeletion(record.view()));
    ++revision.sub;
  }
}

// A start takes the changes of a key in the order in which they stand in the record.
std::string WithTombstones(std::string_view gathered, absl::Span<const Tombstones> all) {
  std::string record;
  size_t copied = 0;
  for (const Tombstones& tombstones : all) {
    record.append(gathered.substr(copied, tombstones.journal_place - copied));
    copied = tombstones.journal_place;
    KeyRevision revision{tombstones.first, /*tombstone=*/true};
    for (const Bytes& deleted : tombstones.records) {
      AppendChange(SplitValue(deleted.view()), revision, &record);
      ++revision.revision.sub;
    }
  }
  record.append(gathered.substr(copied));
  SealIndexRecord(&record);
  return record;
}

}  // namespace

// --- While sweeps are under way ------------------------------------------------------------------

DeferredDelete* StoreState::DeferredDeleteOf(const KeySlot& slot) const {
  for (const std::unique_ptr<DeferredDelete>& deferred : deferred_deletes_) {
    if (deferred->Covers(slot)) return deferred.get();
  }
  return nullptr;
}

bool StoreState::IsSwept(const KeySpan& span) const {
  return std::any_of(deferred_deletes_.begin(), deferred_deletes_.end(),
                     [&span](const auto& deferred) { return Overlap(deferred->rest, span); });
}

uint64_t StoreState::LiveKeys() const {
  uint64_t keys = index_->live_keys();
  for (const std::unique_ptr<DeferredDelete>& deferred : deferred_deletes_)
    keys -= deferred->covered;
  return keys;
}

Usage StoreState::UsageOf(const KeySpan& span) const {
  Usage usage = index_->UsageOf(span.begin, span.end);
  for (const std::unique_ptr<DeferredDelete>& deferred : deferred_deletes_) {
    const KeySpan part = span.Within(deferred->rest);
    if (part.empty() || deferred->by_name) continue;
    const Usage covered =
        index_->UsageOf(part.begin, part.end) - deferred->newer.UsageOf(part.begin, part.end);
    usage.keys -= covered.keys;
    usage.bytes -= covered.bytes;
    usage.history_bytes += covered.bytes;
  }
  return usage;
}

void StoreState::NoteHeld(const IndexChange& change) {
  if (!change.revision.tombstone) unwritten_.emplace_back(change.revision.revision, change.record);
  const std::string_view key = RecordKey(change.record.view());
  for (const std::unique_ptr<DeferredDelete>& deferred : deferred_deletes_) {
    if (deferred->by_name || !deferred->rest.Contains(key)) continue;
    TreeIndex::Path path;
    if (deferred->newer.Locate(key, &path)) deferred->newer.Erase(&path);
    if (change.revision.tombstone) continue;
    deferred->newer.Locate(key, &path);
    deferred->newer.Insert(&path, KeySlot::Make(change.record, change.revision));
  }
}

void StoreState::BeginSweep(std::unique_ptr<DeferredDelete> deferred, Revision first) {
  ETCDD_CHECK(holds_writes() && deferred->covered > 0);
  const auto count = static_cast<int64_t>(deferred->covered);
  deferred->last = {first.main, first.sub + count - 1};
  deferred->done.first = first;
  deferred->done.journal_place = journal_.Postpone(deferred->covered);
  ++sweeps_begun_;
  absl::MutexLock lock(&mu_);
  index_revision_ = first.main;
  live_changes_.emplace_back(EncodeRecord({.key = deferred->rest.begin}), -count);
  deferred_deletes_.push_back(std::move(deferred));
}

// --- The sweep -----------------------------------------------------------------------------------

void StoreState::SweepKey(DeferredDelete* deferred, TreeIndex::Path* path,
                          std::vector<Bytes>* deleted) {
  const KeySlot& slot = path->slot();
  const KeyRevision revision{deferred->done.next(), /*tombstone=*/true};
  if (!slot.dead() && slot.current().revision < deferred->done.first) {
    deleted->push_back(Bury(path, revision.revision));
    --deferred->covered;
    deferred->done.records.push_back(slot.ShareRecord());
  } else {
    const size_t known = slot.CountUpTo(deferred->last);
    if (known == 0 || slot.revision_at(known - 1).revision != deferred->last) return;
    index_->Update(path, [&](KeySlot& changed) { changed.Renumber(known - 1, revision); });
    deferred->done.records.push_back(
        EncodeRecord({.key = slot.key(), .mod_revision = revision.revision.main}));
  }
  inventory_.Add(revision);
}

void StoreState::SweepSlice(DeferredDelete* deferred, size_t keys_max,
                            std::vector<Bytes>* deleted) {
  TreeIndex::Path path;
  if (deferred->by_name) {
    auto name = deferred->names.begin();
    for (size_t passed = 0; passed < keys_max && name != deferred->names.end(); ++passed, ++name) {
      ETCDD_CHECK(index_->Locate(*name, &path));
      SweepKey(deferred, &path, deleted);
    }
    deferred->names.erase(deferred->names.begin(), name);
    ETCDD_CHECK(deferred->names.empty() == deferred->finished());
    if (!deferred->finished()) deferred->rest.begin = *deferred->names.begin();
    return;
  }
  bool valid = index_->Seek(deferred->rest.begin, &path);
  for (size_t passed = 0; !deferred->finished(); ++passed, valid = index_->Next(&path)) {
    ETCDD_CHECK(valid && !deferred->rest.EndsBefore(path.slot().key()));
    if (passed == keys_max) {
      deferred->rest.begin = path.slot().key();
      return;
    }
    path.PrefetchAhead();
    SweepKey(deferred, &path, deleted);
  }
}

bool Store::SweepStep() {
  StoreState& s = *state_;
  ETCDD_CHECK(!batch_open());
  std::vector<Bytes> deleted;
  for (size_t left = s.options_.sweep_step_keys_max; left > 0;) {
    const size_t keys = std::min(left, kDeletesPerLock);
    left -= keys;
    std::unique_ptr<DeferredDelete> finished;  // freed after the lock
    bool detaches = false;
    {
      absl::MutexLock lock(&s.mu_);
      if (s.deferred_deletes_.empty()) return false;
      DeferredDelete& deferred = *s.deferred_deletes_.front();
      detaches = !deferred.by_name;
      s.SweepSlice(&deferred, keys, &deleted);
      if (deferred.finished()) {
        ETCDD_CHECK(deferred.covered == 0);
        s.swept_.push_back(std::move(deferred.done));
        finished = std::move(s.deferred_deletes_.front());
        s.deferred_deletes_.erase(s.deferred_deletes_.begin());
      }
    }
    for (const Bytes& record : deleted) {
      if (detaches) s.Detach(record);
    }
    deleted.clear();
  }
  return is_sweeping();
}

// --- Held writes ---------------------------------------------------------------------------------

void Store::HoldWrites() {
  StoreState& s = *state_;
  ETCDD_CHECK(settled());
  {
    absl::MutexLock lock(&s.mu_);
    s.backend_->HideWrites();
    s.held_above_.store(s.latest_, std::memory_order_relaxed);
  }
  if (s.leases_ != nullptr) {
    s.leases_->SetDeletedKeys([this](std::string_view key) { return UsageOfKey(key).keys == 0; });
  }
  if (s.observer_ != nullptr) s.observer_->OnHistoryEnd(s.latest_);
}

bool Store::holds_writes() const { return state_->holds_writes(); }

bool Store::is_sweeping() const {
  absl::ReaderMutexLock lock(&state_->mu_);
  return !state_->deferred_deletes_.empty();
}

size_t Store::sweeps_begun() const { return state_->sweeps_begun_; }

bool Store::CanSweepRanges(absl::Span<const KeySpan> spans) const {
  if (state_->sweeps_begun_ + spans.size() > state_->options_.sweeps_max) return false;
  absl::ReaderMutexLock lock(&state_->mu_);
  for (size_t i = 0; i < spans.size(); ++i) {
    const auto overlaps = [&](const KeySpan& other) { return Overlap(spans[i], other); };
    if (state_->IsSwept(spans[i]) || std::ranges::any_of(spans.first(i), overlaps)) return false;
  }
  return !spans.empty();
}

bool Store::CanSweepKeys(const KeySpan& bounds) const {
  if (state_->sweeps_begun_ >= state_->options_.sweeps_max) return false;
  absl::ReaderMutexLock lock(&state_->mu_);
  return std::ranges::none_of(state_->deferred_deletes_, [&bounds](const auto& deferred) {
    return !deferred->by_name && Overlap(deferred->rest, bounds);
  });
}

base::Task Store::TakeTombstones(Batch* batch) {
  StoreState& s = *state_;
  ETCDD_CHECK(!batch_open() && !is_sweeping());
  if (s.swept_.empty()) return nullptr;
  return [batch, all = std::exchange(s.swept_, {}), last = s.latest_,
          gathered = s.journal_.TakeRecord(s.latest_, batch)] {
    for (const Tombstones& tombstones : all) PutTombstones(tombstones, batch);
    if (gathered.empty()) return;
    batch->Put(Bucket::kIndex, IndexJournalName(last), WithTombstones(gathered, all));
  };
}

void Store::ReleaseWrites(base::Executor* disposer) {
  StoreState& s = *state_;
  ETCDD_CHECK(holds_writes() && !batch_open() && !is_sweeping() && s.swept_.empty());
  std::deque<std::pair<Revision, Bytes>> written;
  {
    absl::MutexLock lock(&s.mu_);
    s.backend_->ShowWrites();
    s.held_above_.store(INT64_MAX, std::memory_order_relaxed);
    written.swap(s.unwritten_);
    s.passed_in_vain_ = 0;
  }
  s.sweeps_begun_ = 0;
  if (disposer != nullptr && !written.empty()) disposer->Post([freed = std::move(written)] {});
  if (s.leases_ != nullptr) s.leases_->SetDeletedKeys(nullptr);
  if (s.observer_ != nullptr) s.observer_->OnHistoryEnd(INT64_MAX);
}

}  // namespace etcdd::mvcc
