#include "mvcc/index/index_load.h"

#include <optional>
#include <string>
#include <string_view>
#include <thread>

#include "absl/strings/str_cat.h"
#include "mvcc/index/huge_pages.h"
#include "mvcc/index/index_changes.h"
#include "mvcc/index/index_records.h"
#include "mvcc/index/inventory.h"
#include "mvcc/record.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/base/threads/thread.h"

namespace etcdd::mvcc {
namespace {

// Beyond what the key takes in its record: its place in the tree, and what the heap rounds up.
constexpr uint64_t kHeapBytesPerKey = 24;

using base::Bytes;

// A base of fewer records is not worth a second thread.
constexpr uint64_t kPartRecordsMin = 8;

// The slots of some of the base's records, with the changes that belong between them.
class PartBuilder {
 public:
  PartBuilder(const IndexChanges* changes, size_t begin, size_t end, int64_t finished_compact)
      : changes_(changes), next_(begin), end_(end), finished_compact_(finished_compact) {}

  absl::Status Read(const View& view, const IndexHead& head, uint64_t first, uint64_t last) {
    const int64_t base_revision = head.base_revision;
    uint64_t expected = first;
    absl::Status status;
    ETCDD_RETURN_IF_ERROR(view.Scan(Bucket::kIndex, IndexBaseName(base_revision, first),
                                    IndexBaseName(base_revision, last),
                                    [&](std::string_view name, std::string_view value) {
                                      if (name != IndexBaseName(base_revision, expected++)) {
                                        status = DamagedIndex("a record is missing");
                                      } else {
                                        status = AddRecord(value, head.has_sizes);
                                      }
                                      return status.ok();
                                    }));
    ETCDD_RETURN_IF_ERROR(status);
    if (expected != last) return DamagedIndex("its last records are missing");
    TakeChangesBefore(nullptr);
    return absl::OkStatus();
  }

  LoadedIndex& result() { return result_; }
  uint64_t base_keys() const { return base_keys_; }

 private:
  absl::Status AddRecord(std::string_view value, bool has_sizes) {
    auto left = OpenIndexRecord(value);
    if (!left) return DamagedIndex("a checksum is wrong");
    while (!left->empty()) {
      if (!TakeKey(&*left, has_sizes, &key_)) return DamagedIndex("a key is malformed");
      ++base_keys_;
      const std::string_view key = RecordKey(key_.stub);
      TakeChangesBefore(&key);
      if (key_.revisions.empty())
        key_.revisions.push_back({{RecordModRevision(key_.stub), 0}, false});
      TakeChangesOf(key);
      Emit();
    }
    return absl::OkStatus();
  }

  // Keys that the base does not know; null: all that are left.
  void TakeChangesBefore(const std::string_view* key) {
    while (next_ < end_) {
      const IndexedChange first = changes_->At(next_);
      const std::string_view changed = RecordKey(first.stub);
      if (key != nullptr && changed >= *key) return;
      std::swap(kept_, key_);
      key_.revisions.clear();
      TakeChangesOf(changed);
      Emit();
      std::swap(kept_, key_);
    }
  }

  void TakeChangesOf(std::string_view key) {
    for (; next_ < end_; ++next_) {
      const IndexedChange change = changes_->At(next_);
      if (RecordKey(change.stub) != key) return;
      // The base may know it: it was written while changes went on.
      if (!key_.revisions.empty() && change.revision <= key_.revisions.back()) continue;
      if (!key_.revisions.empty()) {
        key_.revisions.back().value_bytes = SplitValue(key_.stub).value_bytes;
      }
      key_.revisions.push_back(change.revision);
      key_.stub = change.stub;
      key_.whole = change.whole;
      key_.leased = !change.revision.tombstone && !SplitValue(change.stub).after.empty();
    }
  }

  // Appends the slot of key_, as far as compactions have left something of it.
  void Emit() {
    const bool dead = key_.revisions.back().tombstone;
    KeySlot slot = KeySlot::Make(Bytes::Copy(key_.stub), key_.revisions, key_.whole || dead);
    if (slot.has_history() && finished_compact_ >= 0) {
      removed_.clear();
      bool kept = false;
      if (slot.Compact(finished_compact_, &removed_, &kept)) {
        slot.Free();
        return;
      }
    }
    for (size_t i = 0; i < slot.revision_count(); ++i) result_.inventory.Add(slot.revision_at(i));
    result_.slots.push_back(slot);
    const uint64_t bytes = HeapBytes(key_.stub.size());
    result_.stub_bytes += bytes;
    if (dead) return;
    if (key_.whole) {
      result_.resident_bytes += bytes;
    } else {
      ++result_.evicted;
    }
    if (!key_.leased) return;
    result_.leased.emplace_back(DecodeRecord(key_.stub)->lease, slot.ShareRecord());
  }

  const IndexChanges* const changes_;
  size_t next_;
  const size_t end_;
  const int64_t finished_compact_;
  IndexedKey key_;
  IndexedKey kept_;  // the one of the base, while keys before it are made
  std::vector<KeyRevision> removed_;
  uint64_t base_keys_ = 0;
  LoadedIndex result_;
};

class IndexLoader {
 public:
  IndexLoader(const View& view, int64_t finished_compact)
      : view_(view), finished_compact_(finished_compact) {}

  absl::StatusOr<LoadedIndex> Load(IndexHead head) {
    IndexedState state;
    state.head = std::move(head);
    // Compactions since have taken these.
    std::erase_if(state.head.orphans, [this](const KeyRevision& orphan) {
      return orphan.revision.main <= finished_compact_;
    });
    ETCDD_RETURN_IF_ERROR(ReadJournal(&state));
    ETCDD_RETURN_IF_ERROR(ReadKeyBucket(&state));
    state.changes = changes_.size();
    changes_.Sort();
    ETCDD_ASSIGN_OR_RETURN(LoadedIndex index, Build(state.head));
    ETCDD_RETURN_IF_ERROR(FindStale(&state));
    state.complete = true;
    for (const KeyRevision& orphan : state.head.orphans) index.inventory.Add(orphan);
    index.revision = revision_;
    index.state = std::move(state);
    return index;
  }

 private:
  absl::Status ReadJournal(IndexedState* state) {
    revision_ = state->head.base_revision;
    absl::Status status;
    ETCDD_RETURN_IF_ERROR(view_.Scan(Bucket::kIndex, IndexJournalName(revision_ + 1),
                                     IndexJournalName(INT64_MAX),
                                     [&](std::string_view name, std::string_view value) {
                                       status = AddJournalRecord(name, value, state);
                                       return status.ok();
                                     }));
    return status;
  }

  absl::Status AddJournalRecord(std::string_view name, std::string_view value,
                                IndexedState* state) {
    const auto revision = IndexNameRevision(name);
    if (!revision) return DamagedIndex("a record has a wrong name");
    auto content = OpenIndexRecord(value);
    if (!content) return DamagedIndex("a checksum is wrong");
    const size_t size = content->size();
    std::string record(*content);
    const auto after = TakeJournalBegin(&*content);
    const bool follows =
        after && (state->journal.empty() ? *after <= revision_ : *after == revision_);
    if (!follows) return DamagedIndex("a record is missing");
    state->journal.push_back(*revision);
    state->journal_bytes += value.size();
    revision_ = *revision;
    return changes_.Add(std::move(record), size - content->size());
  }

  // What was written after the last record of the journal.
  absl::Status ReadKeyBucket(IndexedState* state) {
    const int64_t known = revision_;
    // A change that the journal has must be there, or the key bucket is of another time.
    bool agrees = state->journal.empty();
    const auto add = [&](const DecodedRevision& decoded, std::string_view,
                         std::string_view value) -> absl::StatusOr<bool> {
      agrees = agrees || decoded.revision.main == known;
      if (!agrees) return false;
      if (decoded.revision.main > known) ETCDD_RETURN_IF_ERROR(AddStored(decoded, value, state));
      return true;
    };
    ETCDD_RETURN_IF_ERROR(ScanRevisions(view_, EncodeRevision({known, 0}), {}, add));
    if (!agrees) {
      return absl::FailedPreconditionError(
          absl::StrCat("mvcc: the stored index has revision ", known, ", which the data lacks"));
    }
    return changes_.Add(state->gathered, 0);
  }

  absl::Status AddStored(const DecodedRevision& decoded, std::string_view value,
                         IndexedState* state) {
    revision_ = decoded.revision.main;
    if (value.empty()) {
      state->head.orphans.push_back({decoded.revision, decoded.tombstone});
      return absl::OkStatus();
    }
    const auto fields = DecodeRecord(value);
    if (!fields || fields->key.empty() ||
        (!decoded.tombstone && fields->mod_revision != revision_)) {
      return absl::DataLossError(absl::StrCat("mvcc: the record of revision ", revision_,
                                              " is not a key-value pair of it"));
    }
    RecordFields stub = *fields;
    stub.value = {};
    stub.mod_revision = revision_;
    const Bytes record = EncodeRecord(stub);
    SplitRecord split = SplitValue(record.view());
    split.has_value = !fields->value.empty();
    split.value_bytes = static_cast<uint32_t>(fields->value.size());
    AppendChange(split, {decoded.revision, decoded.tombstone}, &state->gathered);
    return absl::OkStatus();
  }

  // Where the second part begins: with the middle record of the base, and among the changes.
  struct Division {
    uint64_t record = 0;
    size_t change = 0;
  };

  absl::StatusOr<Division> Divide(const IndexHead& head) const {
    if (head.base_records < kPartRecordsMin) return Division();
    const uint64_t middle = head.base_records / 2;
    ETCDD_ASSIGN_OR_RETURN(const std::string record,
                           view_.Get(Bucket::kIndex, IndexBaseName(head.base_revision, middle)));
    auto content = OpenIndexRecord(record);
    IndexedKey first;
    if (!content || !TakeKey(&*content, head.has_sizes, &first)) {
      return DamagedIndex("a record is malformed");
    }
    return Division{middle, changes_.From(RecordKey(first.stub))};
  }

  absl::StatusOr<LoadedIndex> Build(const IndexHead& head) {
    ETCDD_LOG(kInfo, "reading the index; all keys must fit in memory",
              {{"keys", head.base_keys}, {"later-changes", changes_.size()}});
    ETCDD_ASSIGN_OR_RETURN(const Division division, Divide(head));
    PartBuilder low(&changes_, 0, division.change, finished_compact_);
    PartBuilder high(&changes_, division.change, changes_.size(), finished_compact_);
    // The second one is appended to the first. What is not used costs nothing.
    low.result().slots.reserve(head.base_keys + changes_.size());
    high.result().slots.reserve(head.base_keys + changes_.size());
    absl::Status low_status;
    std::thread beside;
    if (division.record > 0) {
      beside = base::StartThread("etcdd-index", [&] {
        const HugePages huge_pages;
        low_status = low.Read(view_, head, 0, division.record);
      });
    }
    const absl::Status high_status = high.Read(view_, head, division.record, head.base_records);
    if (beside.joinable()) beside.join();
    ETCDD_RETURN_IF_ERROR(low_status);
    ETCDD_RETURN_IF_ERROR(high_status);
    if (low.base_keys() + high.base_keys() != head.base_keys) {
      return DamagedIndex("keys are missing");
    }
    return Join(std::move(low.result()), std::move(high.result()));
  }

  static LoadedIndex Join(LoadedIndex low, LoadedIndex high) {
    if (low.slots.empty()) return high;
    low.slots.insert(low.slots.end(), high.slots.begin(), high.slots.end());
    high.slots.clear();
    low.inventory.Add(high.inventory);
    low.resident_bytes += high.resident_bytes;
    low.evicted += high.evicted;
    low.stub_bytes += high.stub_bytes;
    std::move(high.leased.begin(), high.leased.end(), std::back_inserter(low.leased));
    return low;
  }

  // A base that was begun and not finished, and what a finished one has left behind.
  absl::Status FindStale(IndexedState* state) {
    const int64_t base = state->head.base_revision;
    const auto add = [&](std::string_view name, std::string_view) {
      state->stale.emplace_back(name);
      return true;
    };
    ETCDD_RETURN_IF_ERROR(
        view_.Scan(Bucket::kIndex, IndexBaseName(0, 0), IndexBaseName(base, 0), add));
    ETCDD_RETURN_IF_ERROR(
        view_.Scan(Bucket::kIndex, IndexBaseName(base + 1, 0), IndexBaseName(INT64_MAX, 0), add));
    return view_.Scan(Bucket::kIndex, IndexJournalName(0), IndexJournalName(base + 1), add);
  }

  const View& view_;
  const int64_t finished_compact_;
  IndexChanges changes_;
  int64_t revision_ = 0;
};

}  // namespace

LoadedIndex::~LoadedIndex() {
  for (KeySlot& slot : slots) slot.Free();
}

absl::StatusOr<LoadedIndex> LoadIndex(const View& view, int64_t finished_compact, int64_t compact) {
  ETCDD_ASSIGN_OR_RETURN(const std::string stored, view.Get(Bucket::kIndex, kIndexHeadName));
  std::optional<IndexHead> head = IndexHead::Decode(stored);
  if (!head) return DamagedIndex("its head is unreadable, or of another version");
  if (head->compact_revision != compact) {
    return absl::FailedPreconditionError(
        absl::StrCat("mvcc: the stored index knows of the compaction at revision ",
                     head->compact_revision, " and not of the one at ", compact));
  }
  return IndexLoader(view, finished_compact).Load(*std::move(head));
}

IndexSize StoredIndexSize(const View& view) {
  const auto stored = view.Get(Bucket::kIndex, kIndexHeadName);
  const std::optional<IndexHead> head =
      stored.ok() ? IndexHead::Decode(*stored) : std::optional<IndexHead>();
  if (!head || head->base_records == 0) return {};
  const auto record = view.Get(Bucket::kIndex, IndexBaseName(head->base_revision, 0));
  if (!record.ok()) return {};
  return {head->base_keys,
          head->base_keys * kHeapBytesPerKey + head->base_records * record->size()};
}

absl::StatusOr<std::vector<std::string>> IndexRecordNames(const View& view) {
  std::vector<std::string> names;
  ETCDD_RETURN_IF_ERROR(
      view.Scan(Bucket::kIndex, {}, {}, [&](std::string_view name, std::string_view) {
        names.emplace_back(name);
        return true;
      }));
  return names;
}

}  // namespace etcdd::mvcc
