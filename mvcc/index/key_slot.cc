#include "mvcc/index/key_slot.h"

#include <algorithm>
#include <cstring>
#include <new>
#include <utility>

#include "server/base/check.h"

namespace etcdd::mvcc {
namespace {

using base::Bytes;

// A Bytes is one pointer to its block. These three move such a pointer in and out of a machine word
// without touching the reference count; blocks are aligned to 16, which leaves four bits for tags.
static_assert(sizeof(Bytes) == sizeof(uint64_t));
static_assert(__STDCPP_DEFAULT_NEW_ALIGNMENT__ >= 16);

uint64_t ReleaseToWord(Bytes bytes) {
  uint64_t word;
  std::memcpy(&word, static_cast<const void*>(&bytes), sizeof word);
  new (&bytes) Bytes();
  return word;
}
class BorrowedBytes {
 public:
  explicit BorrowedBytes(uint64_t word) { std::memcpy(storage_, &word, sizeof word); }
  const Bytes& get() const { return *std::launder(reinterpret_cast<const Bytes*>(storage_)); }
  Bytes Take() { return std::move(*std::launder(reinterpret_cast<Bytes*>(storage_))); }

 private:
  alignas(Bytes) unsigned char storage_[sizeof(Bytes)];
};

// Narrow form of a revision: main 40 bits, details 23 bits, tombstone 1 bit. The details of a
// deletion are its sub revision; those of a put are the size of its value, then 7 bits of sub
// revision. What does not fit makes its history wide: main, then 63 bits of details, of which a
// put's sub revision has 31.
constexpr int kNarrowDetailBits = 23;
constexpr int kNarrowSubBits = 7;
constexpr int kWideSubBits = 31;
constexpr int64_t kNarrowMainEnd = int64_t{1} << 40;

uint64_t PackDetails(const KeyRevision& r, int sub_bits) {
  const auto sub = static_cast<uint64_t>(r.revision.sub);
  return r.tombstone ? sub << 1 | 1 : (uint64_t{r.value_bytes} << sub_bits | sub) << 1;
}
KeyRevision Unpack(uint64_t main, uint64_t packed, int sub_bits) {
  const uint64_t details = packed >> 1;
  if ((packed & 1) != 0) return {{static_cast<int64_t>(main), static_cast<int64_t>(details)}, true};
  const uint64_t sub = details & ((uint64_t{1} << sub_bits) - 1);
  return {{static_cast<int64_t>(main), static_cast<int64_t>(sub)},
          false,
          static_cast<uint32_t>(details >> sub_bits)};
}

bool FitsNarrow(const KeyRevision& r) {
  if (r.revision.main >= kNarrowMainEnd) return false;
  if (r.tombstone) return r.revision.sub >> kNarrowDetailBits == 0;
  return r.revision.sub >> kNarrowSubBits == 0 &&
         r.value_bytes >> (kNarrowDetailBits - kNarrowSubBits) == 0;
}

uint64_t PairBytes(const KeyRevision& r, size_t key_bytes) {
  return r.tombstone ? 0 : key_bytes + r.value_bytes;
}

// The record tells the size of the current value.
KeyRevision WithoutSize(const KeyRevision& r) { return {r.revision, r.tombstone}; }

}  // namespace

struct KeySlot::History {
  uint64_t record;  // a released Bytes
  uint64_t replaced_bytes;  // keys and values of all puts but the last revision
  uint32_t size;
  uint32_t capacity : 31;
  uint32_t wide : 1;
  // Narrow: one word each. Wide: two.
  uint64_t* words() { return reinterpret_cast<uint64_t*>(this + 1); }
  const uint64_t* words() const { return reinterpret_cast<const uint64_t*>(this + 1); }

  static size_t BytesFor(size_t capacity, bool wide) {
    return sizeof(History) + capacity * (wide ? 16 : 8);
  }
  static History* New(size_t capacity, bool wide) {
    ETCDD_CHECK(capacity < (uint32_t{1} << 31));
    auto* history = new (::operator new(BytesFor(capacity, wide))) History;
    history->replaced_bytes = 0;
    history->size = 0;
    history->capacity = static_cast<uint32_t>(capacity) & 0x7fffffff;
    history->wide = wide;
    return history;
  }
  static void Delete(History* history) { ::operator delete(history); }

  KeyRevision At(size_t index) const {
    if (wide) return Unpack(words()[2 * index], words()[2 * index + 1], kWideSubBits);
    constexpr int kMainShift = kNarrowDetailBits + 1;
    const uint64_t word = words()[index];
    return Unpack(word >> kMainShift, word & ((uint64_t{1} << kMainShift) - 1), kNarrowSubBits);
  }
  void Set(size_t index, const KeyRevision& r) {
    const auto main = static_cast<uint64_t>(r.revision.main);
    if (wide) {
      ETCDD_CHECK(r.fits_index());
      words()[2 * index] = main;
      words()[2 * index + 1] = PackDetails(r, kWideSubBits);
    } else {
      words()[index] = main << (kNarrowDetailBits + 1) | PackDetails(r, kNarrowSubBits);
    }
  }
  void Push(const KeyRevision& r) {
    ETCDD_CHECK(size < capacity);
    Set(size++, r);
  }
  // A copy of the revisions from `first` on.
  History* CopyFrom(size_t first, size_t new_capacity, bool new_wide) const {
    History* copy = New(new_capacity, new_wide);
    copy->record = record;
    copy->replaced_bytes = replaced_bytes;
    for (size_t i = first; i < size; ++i) copy->Push(At(i));
    return copy;
  }
};

KeySlot KeySlot::Make(Bytes record, const std::vector<KeyRevision>& revisions, bool resident) {
  ETCDD_CHECK(!revisions.empty() && !record.empty());
  KeySlot slot;
  const KeyRevision& last = revisions.back();
  if (revisions.size() == 1 && !last.tombstone && last.revision.sub == 0) {
    slot.word_ = ReleaseToWord(std::move(record));
  } else {
    const bool wide = !std::all_of(revisions.begin(), revisions.end(), FitsNarrow);
    History* history = History::New(revisions.size(), wide);
    const size_t key_bytes = RecordKey(record.view()).size();
    history->record = ReleaseToWord(std::move(record));
    for (size_t i = 0; i + 1 < revisions.size(); ++i) {
      history->Push(revisions[i]);
      history->replaced_bytes += PairBytes(revisions[i], key_bytes);
    }
    history->Push(WithoutSize(last));
    slot.word_ = reinterpret_cast<uint64_t>(history) | kHistory;
    slot.SetTag(kDead, last.tombstone);
  }
  slot.SetTag(kNotResident, !resident);
  return slot;
}

KeySlot KeySlot::Make(Bytes record, const KeyRevision& only) {
  if (only.tombstone || only.revision.sub != 0) {
    return Make(std::move(record), std::vector<KeyRevision>{only});
  }
  ETCDD_CHECK(!record.empty());
  KeySlot slot;
  slot.word_ = ReleaseToWord(std::move(record));
  return slot;
}

void KeySlot::Free() {
  if (word_ == 0) return;
  BorrowedBytes(record_word()).Take();
  if (has_history()) History::Delete(history());
  word_ = 0;
}

uint64_t KeySlot::record_word() const {
  const uint64_t word = Load();
  return (word & kHistory) != 0 ? reinterpret_cast<const History*>(word & ~kTags)->record
                                : word & ~kTags;
}

void KeySlot::SetRecordWord(uint64_t word) {
  if (has_history()) {
    history()->record = word;
  } else {
    word_ = word | (word_ & kTags);
  }
}

std::string_view KeySlot::record() const { return BorrowedBytes(record_word()).get().view(); }

Bytes KeySlot::ShareRecord() const { return BorrowedBytes(record_word()).get(); }

size_t KeySlot::revision_count() const { return has_history() ? history()->size : 1; }

KeyRevision KeySlot::revision_at(size_t index) const {
  if (has_history()) return history()->At(index);
  return {{RecordModRevision(record()), 0}, false};
}

size_t KeySlot::CountUpTo(Revision last) const {
  if (!has_history()) return Revision{RecordModRevision(record()), 0} <= last ? 1 : 0;
  const History& h = *history();
  if (h.At(h.size - 1).revision <= last) return h.size;
  size_t low = 0;
  size_t high = h.size - 1;
  while (low < high) {
    const size_t middle = (low + high) / 2;
    if (h.At(middle).revision <= last) {
      low = middle + 1;
    } else {
      high = middle;
    }
  }
  return low;
}

void KeySlot::Expand(bool wide, size_t capacity) {
  const KeyRevision only = revision_at(0);
  History* expanded = History::New(capacity, wide || !FitsNarrow(only));
  expanded->record = word_ & ~kTags;
  expanded->Push(only);
  word_ = reinterpret_cast<uint64_t>(expanded) | kHistory | (word_ & kTags);
}

void KeySlot::Reallocate(bool wide, size_t capacity) {
  History* const copy = history()->CopyFrom(0, capacity, wide);
  History::Delete(history());
  word_ = reinterpret_cast<uint64_t>(copy) | (word_ & kTags);
}

void KeySlot::SetReplacedBytes(size_t index, uint32_t value_bytes) {
  KeyRevision replaced = history()->At(index);
  history()->replaced_bytes += uint64_t{value_bytes} - replaced.value_bytes;
  replaced.value_bytes = value_bytes;
  if (!history()->wide && !FitsNarrow(replaced)) Reallocate(/*wide=*/true, history()->capacity);
  history()->Set(index, replaced);
}

Bytes KeySlot::Append(Bytes record, KeyRevision revision) {
  ETCDD_CHECK(current().revision < revision.revision);
  revision = WithoutSize(revision);
  const bool wide = !FitsNarrow(revision);
  if (!has_history()) Expand(wide, 3);
  if (!dead()) {
    history()->replaced_bytes += key().size();
    SetReplacedBytes(history()->size - 1, SplitValue(this->record()).value_bytes);
  }
  History* h = history();
  if (h->size == h->capacity || (wide && !h->wide)) {
    // Room for a quarter more, rounded so that a narrow block fills malloc's 16-byte steps.
    Reallocate(wide || h->wide, (h->size + 1 + h->size / 4) | 1);
    h = history();
  }
  h->Push(revision);
  Bytes old = BorrowedBytes(h->record).Take();
  h->record = ReleaseToWord(std::move(record));
  SetTag(kDead, revision.tombstone);
  SetTag(kNotResident, false);
  return old;
}

void KeySlot::Renumber(size_t index, const KeyRevision& deletion) {
  const KeyRevision before = revision_at(index);
  ETCDD_CHECK(before.tombstone && deletion.tombstone && deletion <= before);
  history()->Set(index, deletion);
}

Bytes KeySlot::ReplaceRecord(Bytes record, bool resident) {
  Bytes old = BorrowedBytes(record_word()).Take();
  SetRecordWord(ReleaseToWord(std::move(record)));
  SetTag(kNotResident, !resident);
  return old;
}

Usage KeySlot::usage() const {
  const uint64_t replaced = has_history() ? history()->replaced_bytes : 0;
  if (dead()) return {0, 0, replaced};
  const std::string_view pair = record();
  return {1, RecordKey(pair).size() + SplitValue(pair).value_bytes, replaced};
}

void KeySlot::SetValueBytes(const KeyRevision& measured) {
  const size_t count = CountUpTo(measured.revision);
  if (count == 0 || revision_at(count - 1) != measured) return;
  if (count < revision_count()) return SetReplacedBytes(count - 1, measured.value_bytes);
  if (resident()) return;
  SplitRecord split = SplitValue(record());
  if (std::exchange(split.value_bytes, measured.value_bytes) == measured.value_bytes) return;
  ReplaceRecord(MakeStub(split), /*resident=*/false);
}

bool KeySlot::Compact(int64_t main, std::vector<KeyRevision>* garbage, bool* kept) {
  size_t drop = CountUpTo(main);
  if (drop == 0) return false;
  const KeyRevision newest = revision_at(drop - 1);
  if (!newest.tombstone || newest.revision.main == main) {
    *kept = true;
    --drop;
  }
  if (drop == 0) return false;
  for (size_t i = 0; i < drop; ++i) garbage->push_back(revision_at(i));
  const size_t left = revision_count() - drop;
  if (left == 0) return true;
  History* h = history();
  const KeyRevision last = h->At(h->size - 1);
  if (left == 1 && !last.tombstone && last.revision.sub == 0) {
    word_ = h->record | (word_ & kTags & ~kHistory);
  } else {
    const size_t key_bytes = key().size();
    for (size_t i = 0; i < drop; ++i) h->replaced_bytes -= PairBytes(h->At(i), key_bytes);
    const bool wide = h->wide && !(left == 1 && FitsNarrow(last));
    word_ = reinterpret_cast<uint64_t>(h->CopyFrom(drop, left, wide)) | (word_ & kTags);
  }
  History::Delete(h);
  return false;
}

void KeySlot::Touch() const {
  if ((Load() & kTouched) == 0) {
    __atomic_fetch_or(const_cast<uint64_t*>(&word_), kTouched, __ATOMIC_RELAXED);
  }
}

bool KeySlot::TestAndClearTouched() {
  const bool touched = (word_ & kTouched) != 0;
  word_ &= ~kTouched;
  return touched;
}

size_t KeySlot::history_bytes() const {
  return has_history() ? History::BytesFor(history()->capacity, history()->wide) : 0;
}

size_t KeySlot::compactable_bytes() const {
  if (!has_history()) return 0;
  if (dead()) return sizeof(KeySlot) + history_bytes() + HeapBytes(record().size());
  const History& h = *history();
  const bool keeps_history = h.At(h.size - 1).revision.sub != 0;
  return History::BytesFor(h.size, h.wide) - (keeps_history ? History::BytesFor(1, h.wide) : 0);
}

void KeySlot::Check() const {
  const size_t count = revision_count();
  ETCDD_CHECK(count >= 1 && !key().empty());
  uint64_t replaced = 0;
  for (size_t i = 1; i < count; ++i) {
    const KeyRevision before = revision_at(i - 1);
    if (!before.tombstone) replaced += key().size() + before.value_bytes;
    ETCDD_CHECK(before.revision < revision_at(i).revision);
  }
  ETCDD_CHECK(replaced == usage().history_bytes);
  const KeyRevision last = current();
  ETCDD_CHECK(last.tombstone == dead());
  ETCDD_CHECK(RecordModRevision(record()) == last.revision.main);
  ETCDD_CHECK(resident() || !dead());
}

}  // namespace etcdd::mvcc
