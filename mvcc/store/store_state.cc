#include "mvcc/store/store_state.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "server/base/check.h"

namespace etcdd::mvcc {
namespace {

using base::Bytes;

// Dropping a smaller value frees next to nothing.
constexpr size_t kEvictedBytesMin = 48;
// Under one lock the eviction passes so many keys, which costs a few nanoseconds each, and looks
// closer at so many that have their value.
constexpr uint64_t kEvictSliceKeys = 4096;
constexpr uint64_t kEvictSliceValues = 64;
// Reads take no value into memory while the values are so far above their limit.
constexpr uint64_t kAdmitOverBytesMax = 4 << 20;

}  // namespace

IndexChange StoreState::ApplyPut(std::string_view key, std::string_view value, int64_t lease,
                                 Revision rev) {
  IndexChange change;
  change.revision = {rev, false};
  RecordFields fields{.key = key,
                      .create_revision = rev.main,
                      .mod_revision = rev.main,
                      .version = 1,
                      .value = value,
                      .lease = lease};
  absl::MutexLock lock(&mu_);
  TreeIndex::Path path;
  const bool known = index_->Locate(key, &path);
  if (DeferredDelete* const deferred =
          known && !deferred_deletes_.empty() ? DeferredDeleteOf(path.slot()) : nullptr) {
    change.swept_record = Bury(&path, deferred->last);
    --deferred->covered;
  }
  if (known && !path.slot().dead()) {
    const auto old = DecodeRecord(path.slot().record());
    ETCDD_CHECK(old.has_value());
    fields.create_revision = old->create_revision;
    fields.version = old->version + 1;
    change.had_pair = true;
    change.old_revision = path.slot().current();
    change.old_resident = path.slot().resident();
  } else if (known && make_events_ && path.slot().current().revision.main == rev.main) {
    deleted_before_[rev.sub] = path.slot().current().revision.sub;
  }
  change.record = EncodeRecord(fields);
  stub_bytes_ += StubHeapBytes(change.record.view());
  if (known) stub_bytes_ -= StubHeapBytes(path.slot().record());
  if (known) {
    index_->Update(&path, [&](KeySlot& slot) {
      Bytes old = slot.Append(change.record, change.revision);
      if (change.had_pair) change.old_record = std::move(old);
    });
  } else {
    index_->Insert(&path, KeySlot::Make(change.record, change.revision));
  }
  index_revision_ = rev.main;
  resident_.Add(change.record.view());
  if (value.size() > kEvictedBytesMin) passed_in_vain_ = 0;
  if (!change.had_pair) {
    live_changes_.emplace_back(change.record, 1);
  } else if (change.old_resident) {
    resident_.Remove(change.old_record.view());
    superseded_.emplace_back(rev, change.old_record);
  } else {
    --evicted_;
  }
  if (holds_writes()) NoteHeld(change);
  return change;
}

void StoreState::ExpectDeletes(uint64_t count) {
  if (count > superseded_.size()) superseded_.reserve(superseded_.size() + count);
  if (count > live_changes_.size()) live_changes_.reserve(live_changes_.size() + count);
}

void StoreState::ApplyDelete(std::string_view key, Revision rev,
                             std::vector<IndexChange>* changes) {
  TreeIndex::Path path;
  if (index_->Locate(key, &path) && IsAlive(path.slot())) DeleteAt(&path, rev, changes);
}

bool StoreState::ApplyDeletes(std::string* next, std::string_view end, Revision first,
                              std::vector<IndexChange>* changes) {
  TreeIndex::Path path;
  size_t passed = 0;
  // Each delete of a Txn would pass all keys again that the earlier ones have deleted.
  const auto has_live_keys = [](const Summary& summary) { return summary.usage.keys > 0; };
  for (bool valid = index_->Seek(*next, &path); valid;
       valid = index_->NextWhere(has_live_keys, &path), ++passed) {
    path.PrefetchAhead();
    const std::string_view key = path.slot().key();
    if (!end.empty() && key >= end) return false;
    if (passed == kDeletesPerLock) {
      *next = key;
      return true;
    }
    if (!IsAlive(path.slot())) continue;
    DeleteAt(&path, first, changes);
    ++first.sub;
  }
  return false;
}

void StoreState::DeleteAt(TreeIndex::Path* path, Revision rev, std::vector<IndexChange>* changes) {
  const KeySlot& slot = path->slot();
  IndexChange& change = changes->emplace_back();
  change.revision = {rev, true};
  change.had_pair = true;
  change.old_revision = slot.current();
  change.old_resident = slot.resident();
  change.old_record = Bury(path, rev);
  change.record = slot.ShareRecord();
  index_revision_ = rev.main;
  live_changes_.emplace_back(change.record, -1);
  if (change.old_resident) superseded_.emplace_back(rev, change.old_record);
  if (holds_writes()) NoteHeld(change);
}

Bytes StoreState::Bury(TreeIndex::Path* path, Revision rev) {
  const KeySlot& slot = path->slot();
  Bytes record = EncodeRecord({.key = slot.key(), .mod_revision = rev.main});
  stub_bytes_ += HeapBytes(record.size());
  stub_bytes_ -= StubHeapBytes(slot.record());
  if (slot.resident()) {
    resident_.Remove(slot.record());
  } else {
    --evicted_;
  }
  Bytes old;
  index_->Update(path, [&](KeySlot& dying) { old = dying.Append(std::move(record), {rev, true}); });
  return old;
}

void StoreState::Detach(const Bytes& record) const {
  const auto fields = DecodeRecord(record.view());
  ETCDD_CHECK(fields.has_value());
  if (leases_ != nullptr && fields->lease != 0) leases_->Detach(fields->lease, fields->key);
}

absl::StatusOr<Bytes> NormalRecord(std::string_view stored, Revision revision) {
  const auto fields = DecodeRecord(stored);
  if (!fields || fields->key.empty() || fields->mod_revision != revision.main) {
    return absl::DataLossError(absl::StrCat("mvcc: record of revision ", revision.main, ".",
                                            revision.sub, " is not a key-value pair of it"));
  }
  if (!IsCanonicalRecord(stored, *fields)) return EncodeRecord(*fields);
  return Bytes::Copy(stored, Bytes::Use::kStoredValue);
}

void StoreState::AdmitLocked(absl::Span<const std::pair<Revision, Bytes>> records, bool touch) {
  for (const auto& [revision, record] : records) {
    TreeIndex::Path path;
    if (!index_->Locate(RecordKey(record.view()), &path)) continue;
    const KeySlot& slot = path.slot();
    if (slot.dead() || slot.resident() || slot.current().revision != revision) continue;
    resident_.Add(record.view());
    --evicted_;
    index_->Update(&path, [&whole = record](KeySlot& stub) { stub.ReplaceRecord(whole, true); });
    passed_in_vain_ = 0;
    if (touch) path.slot().Touch();
  }
}

void StoreState::TryAdmit(const std::vector<std::pair<Revision, Bytes>>& records) {
  std::vector<Bytes> freed;
  if (!mu_.TryLock()) return;
  mu_.AssertHeld();
  // A slice of eviction frees nothing among tiny values, so reads of large ones could outrun it.
  const uint64_t over = resident_.all - std::min<uint64_t>(resident_.all, resident_bytes_max_);
  if (over < kAdmitOverBytesMax) AdmitLocked(records, /*touch=*/true);
  uint64_t keys = kEvictSliceKeys;
  if (CanEvict()) EvictSlice(&keys, &freed);
  mu_.Unlock();
}

void StoreState::EvictSlice(uint64_t* keys_left, std::vector<Bytes>* freed) {
  TreeIndex::Path path;
  bool valid = index_->Seek(clock_hand_, &path);
  if (!valid) valid = index_->Seek({}, &path);
  const uint64_t keys = std::min(*keys_left, kEvictSliceKeys);
  uint64_t passed = 0;
  for (uint64_t values = 0; valid && passed < keys && values < kEvictSliceValues && CanEvict();
       ++passed, valid = index_->Next(&path)) {
    ++passed_in_vain_;
    const KeySlot& slot = path.slot();
    if (!slot.resident() || slot.dead()) continue;
    ++values;
    if (resident_.large > resident_bytes_max_ / 2 && !IsLarge(slot.record())) continue;
    if (slot.current().revision.main > StoredRevision()) continue;
    index_->Update(&path, [&](KeySlot& changed) ABSL_NO_THREAD_SAFETY_ANALYSIS {  // holds mu_
      if (changed.TestAndClearTouched()) return;
      const SplitRecord split = SplitValue(changed.record());
      if (split.size() + kEvictedBytesMin > changed.record().size()) return;
      Bytes old = changed.ReplaceRecord(MakeStub(split), false);
      resident_.Remove(old.view());
      ++evicted_;
      passed_in_vain_ = 0;
      freed->push_back(std::move(old));
    });
  }
  *keys_left -= passed;
  if (valid) {
    clock_hand_ = path.slot().key();
  } else {
    clock_hand_.clear();
  }
}

bool StoreState::Evict(uint64_t keys_max) {
  while (keys_max > 0) {
    std::vector<Bytes> freed;  // released after the lock
    absl::MutexLock lock(&mu_);
    if (!CanEvict()) return false;
    EvictSlice(&keys_max, &freed);
  }
  return true;
}

void StoreState::CheckInvariants() const {
  absl::ReaderMutexLock lock(&mu_);
  index_->CheckInvariants();
  ETCDD_CHECK(visible_ <= latest_ && latest_ <= index_revision_);
  ETCDD_CHECK(visible_compact_ <= latest_compact_ && latest_compact_ <= latest_);
  ETCDD_CHECK(finished_compact_ <= visible_compact_);
  auto live = static_cast<int64_t>(visible_keys_);
  for (const auto& [record, delta] : live_changes_) live += delta;
  ETCDD_CHECK(live == static_cast<int64_t>(LiveKeys()));
  ETCDD_CHECK(holds_writes() || (deferred_deletes_.empty() && unwritten_.empty()));
  uint64_t alive = 0;
  ResidentBytes resident;
  uint64_t evicted = 0;
  uint64_t stubs = 0;
  TreeIndex::Path path;
  for (bool valid = index_->Seek({}, &path); valid; valid = index_->Next(&path)) {
    const KeySlot& slot = path.slot();
    ETCDD_CHECK(slot.current().revision.main <= index_revision_);
    stubs += StubHeapBytes(slot.record());
    if (slot.dead()) continue;
    if (IsAlive(slot)) ++alive;
    if (slot.resident()) resident.Add(slot.record());
    if (!slot.resident()) ++evicted;
  }
  ETCDD_CHECK(resident.all == resident_.all && resident.large == resident_.large);
  ETCDD_CHECK(evicted == evicted_ && stubs == stub_bytes_);
  ETCDD_CHECK(alive == LiveKeys());
}

}  // namespace etcdd::mvcc
