#include "mvcc/store/range_reader.h"

#include <algorithm>
#include <atomic>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/base/api_error.h"
#include "server/base/check.h"
#include "server/base/status_macros.h"

namespace etcdd::mvcc {
namespace {

using base::Bytes;
using Lack = ReadBudget::Lack;

// Above this a count under an open batch walks instead of correcting the tree's answer.
constexpr size_t kLiveChangesMax = 4096;
// Records read from the backend together, at most, and about how many bytes they may be. Their
// lengths are not known before. So the first is read alone, and their number grows by kStepRecords.
constexpr size_t kMissingMax = 256;
constexpr uint64_t kMissingBytes = 4 << 20;
// They are counted after each step of so many.
constexpr size_t kStepRecords = 16;
// Whoever reads more values from the backend passes through, and would push out what others need.
constexpr size_t kKeptMax = 64;
// The store's lock is held for so many values at a time while they are taken into memory.
constexpr size_t kKeptPerLock = 64;

bool InRange(std::string_view key, std::string_view begin, std::string_view end) {
  return key >= begin && (end.empty() || key < end);
}

// Empty if the table, which ascends, has none.
template <typename Table>
Bytes RecordUnder(Revision revision, const Table& table) {
  const auto found = std::partition_point(
      table.begin(), table.end(), [revision](const auto& entry) { return entry.first < revision; });
  return found != table.end() && found->first == revision ? found->second : Bytes();
}

}  // namespace

RangeReader::RangeReader(StoreState* state, std::string_view key, std::string_view range_end,
                         Revision read_at, const HistoryHold* hold, ReadBudget* budget)
    : state_(state),
      hold_(hold),
      budget_(budget),
      point_(range_end.empty()),
      key_(key),
      read_at_(read_at),
      next_(key),
      missing_max_(MayWait() ? kMissingMax : 1) {
  end_ = range_end == kToTheEnd ? std::string_view() : range_end;
}

absl::Status RangeReader::Pin() {
  if (!pinned_) {
    if (read_at_ == kReadVisible) read_at_ = EndOf(state_->visible_);
    visible_ = state_->visible_;
    content_ = state_->loads_;
    backend_ = state_->backend_;
    pinned_ = true;
  }
  if (read_at_ == kReadLatest) return absl::OkStatus();
  // Inside a transaction the revisions of the open batch may be asked for by number.
  if (read_at_.main > state_->index_revision_) return base::ApiError(base::ErrorId::kFutureRev);
  const bool there = hold_ != nullptr ? hold_->holds() : read_at_.main >= state_->visible_compact_;
  return there ? absl::OkStatus() : base::ApiError(base::ErrorId::kCompacted);
}

int64_t RangeReader::CountLocked() const {
  const TreeIndex& index = *state_->index_;
  if (!end_.empty() && end_ <= key_) return 0;
  if (!state_->deferred_deletes_.empty() &&
      state_->IsSwept({std::string(key_), std::string(end_)})) {
    return -1;
  }
  if (read_at_ >= EndOf(state_->index_revision_)) {
    return static_cast<int64_t>(index.CountLive(key_, end_));
  }
  if (read_at_ != EndOf(state_->visible_)) return -1;
  if (state_->live_changes_.size() > kLiveChangesMax) return -1;
  auto count = static_cast<int64_t>(index.CountLive(key_, end_));
  for (const auto& [record, delta] : state_->live_changes_) {
    if (InRange(RecordKey(record.view()), key_, end_)) count -= delta;
  }
  return count;
}

void RangeReader::NoteCount(std::string_view key, int64_t count) {
  if (ReadsHistory()) state_->page_counts_.Note(PageAt(key), count);
}

bool RangeReader::VisitSlot(const KeySlot& slot, Visit visit) const {
  const size_t known = slot.CountUpTo(read_at_);
  if (known == 0) return true;
  const KeyRevision revision = slot.revision_at(known - 1);
  if (revision.tombstone) return true;
  if (!state_->deferred_deletes_.empty()) {
    const DeferredDelete* const deferred = state_->DeferredDeleteOf(slot);
    if (deferred != nullptr && deferred->last <= read_at_) return true;
  }
  return visit(slot, revision, known == slot.revision_count());
}

absl::Status RangeReader::NextSlice(Visit visit, int64_t* count) {
  ETCDD_CHECK(!done_);
  if (state_->reads_ended_.load(std::memory_order_relaxed)) {
    return absl::CancelledError("the server stops");
  }
  if (!point_ && !MayWait() && !budget_->has_time()) return budget_->Lacks(Lack::kTime);
  absl::ReaderMutexLock lock(&state_->mu_);
  const bool first = !pinned_;
  ETCDD_RETURN_IF_ERROR(Pin());
  missing_ = 0;
  together_max_ = SIZE_MAX;
  room_ = state_->HasRoom();
  const TreeIndex& index = *state_->index_;
  if (point_) {
    done_ = true;
    const KeySlot* slot = index.Find(key_);
    bool found = false;
    if (slot != nullptr) {
      VisitSlot(*slot, [&](const KeySlot& s, const KeyRevision& revision, bool current) {
        found = true;
        if (!visit(s, revision, current)) done_ = false;
        return true;
      });
    }
    if (count != nullptr) *count = found ? 1 : 0;
    return absl::OkStatus();
  }
  if (first && count != nullptr) {
    *count = CountLocked();
    if (*count < 0 && ReadsHistory()) *count = state_->page_counts_.Find(PageAt(key_));
  }
  TreeIndex::Path path;
  bool valid = index.Seek(next_, &path);
  // Nothing is newer than what is read: the current pairs are the ones, whatever their revisions.
  const bool newest =
      read_at_ >= EndOf(state_->index_revision_) && state_->deferred_deletes_.empty();
  bool leaf_in_range = false;
  uint32_t keys = 0;
  for (; valid; ++keys, valid = index.Next(&path)) {
    path.PrefetchAhead();
    const KeySlot& slot = path.slot();
    if (keys == 0 || path.begins_leaf()) leaf_in_range = end_.empty() || path.leaf_end() < end_;
    if (!leaf_in_range && slot.key() >= end_) break;
    const auto go_on = [&]() ABSL_NO_THREAD_SAFETY_ANALYSIS {  // holds mu_
      if (!newest) return VisitSlot(slot, visit);
      return slot.dead() || visit(slot, KeyRevision(), /*current=*/true);
    };
    if (keys == state_->options_.read_slice_keys_max || missing_ >= missing_max_ || !go_on()) {
      next_ = slot.key();
      Spend(keys * kKeyNanoseconds);
      return absl::OkStatus();
    }
  }
  Spend(keys * kKeyNanoseconds);
  done_ = true;
  return absl::OkStatus();
}

Pair RangeReader::MakePair(const KeySlot& slot, const KeyRevision& revision, bool current) {
  Pair pair;
  pair.revision = current ? slot.current().revision : revision.revision;
  if (current) {
    slot.Touch();
    pair.record = slot.ShareRecord();
    pair.stub = !slot.resident();
    if (pair.stub) ++missing_;
    return pair;
  }
  // Replaced in the open batch: found by the revision that came next.
  const Revision next = slot.revision_at(slot.CountUpTo(revision.revision)).revision;
  pair.record = RecordUnder(next, state_->superseded_);
  if (pair.record.empty()) pair.record = RecordUnder(revision.revision, state_->unwritten_);
  if (pair.record.empty()) ++missing_;
  return pair;
}

absl::StatusOr<Bytes> RangeReader::ReadOne(bool stubs_do) {
  std::optional<Pair> pair;
  ETCDD_RETURN_IF_ERROR(NextSlice([&](const KeySlot& slot, const KeyRevision& revision,
                                      bool current) ABSL_NO_THREAD_SAFETY_ANALYSIS {
    pair = MakePair(slot, revision, current);
    return true;
  }));
  if (!pair.has_value()) return Bytes();
  ETCDD_RETURN_IF_ERROR(CompleteFirst({&*pair, 1}, stubs_do).status());
  return std::move(pair->record);
}

absl::StatusOr<size_t> RangeReader::CompleteFirst(absl::Span<Pair> pairs, bool stubs_do,
                                                  uint64_t bytes_wanted) {
  while (true) {
    const uint64_t fitting = std::min(kMissingBytes, bytes_wanted) / record_bytes_;
    const auto most = std::clamp<uint64_t>(fitting, 1, std::min(together_, together_max_));
    std::vector<Pair*> missing;
    size_t count = 0;
    for (; count < pairs.size(); ++count) {
      Pair& pair = pairs[count];
      if (pair.stub ? stubs_do : !pair.record.empty()) continue;
      if (missing.size() == most) break;
      missing.push_back(&pair);
    }
    if (missing.empty()) {
      missing_max_ = kMissingMax;
      return count;
    }
    if (!MayWait()) return budget_->Lacks(Lack::kDisk);
    ETCDD_ASSIGN_OR_RETURN(const bool fetched, Fetch(std::move(missing), bytes_wanted));
    if (fetched) return count;
  }
}

absl::StatusOr<bool> RangeReader::Fetch(std::vector<Pair*> missing, uint64_t bytes_wanted) {
  // In the order in which they are stored.
  std::sort(missing.begin(), missing.end(),
            [](const Pair* a, const Pair* b) { return a->revision < b->revision; });
  std::vector<std::string> keys;
  keys.reserve(missing.size());
  for (const Pair* pair : missing) keys.push_back(EncodeRevision(pair->revision));
  std::vector<Bytes> records(missing.size());
  absl::Status status;
  uint64_t bytes = 0;
  uint64_t longest = 1;
  const auto too_much = [&] { return bytes > 2 * kMissingBytes && missing.size() > 1; };
  for (size_t begin = 0; begin < keys.size() && !too_much(); begin += kStepRecords) {
    backend_->GetMany(Bucket::kKey, absl::MakeConstSpan(keys).subspan(begin, kStepRecords),
                      [&](size_t place, const absl::StatusOr<std::string_view>& stored) {
                        if (too_much()) return;
                        auto record = CheckStored(stored, missing[begin + place]->revision);
                        if (!record.ok()) return status.Update(record.status());
                        bytes += record->size();
                        longest = std::max<uint64_t>(longest, record->size());
                        records[begin + place] = *std::move(record);
                      });
    if (!status.ok()) return status;
  }
  if (too_much()) {
    together_max_ = std::clamp<uint64_t>(kMissingBytes / longest, 1, missing.size() / 2);
    return false;
  }
  record_bytes_ = bytes / missing.size() + 1;
  together_ = std::min(kMissingMax, together_ * kStepRecords);
  std::vector<std::pair<Revision, Bytes>> kept;
  for (size_t i = 0; i < missing.size(); ++i) {
    Pair& pair = *missing[i];
    pair.record = std::move(records[i]);
    pair.read_now = true;
    if (std::exchange(pair.stub, false)) kept.emplace_back(pair.revision, pair.record);
  }
  // A read that is about to be given up must not push other values out.
  if (bytes <= bytes_wanted) Keep(kept);
  return true;
}

absl::StatusOr<Bytes> RangeReader::CheckStored(const absl::StatusOr<std::string_view>& stored,
                                               Revision revision) const {
  if (stored.ok()) return NormalRecord(*stored, revision);
  if (!absl::IsNotFound(stored.status())) return stored.status();
  if (read_at_.main < state_->visible_compact_copy_.load(std::memory_order_acquire)) {
    return base::ApiError(base::ErrorId::kCompacted);
  }
  return absl::DataLossError(absl::StrCat("mvcc: record of revision ", revision.main, ".",
                                          revision.sub, " is missing in the backend"));
}

void RangeReader::Keep(absl::Span<const std::pair<Revision, Bytes>> records) {
  kept_ += records.size();
  if (kept_ > kKeptMax) KeepNothing();
  if (!keep_ && !room_) return;
  for (; !records.empty(); records.remove_prefix(std::min(kKeptPerLock, records.size()))) {
    const auto part = records.subspan(0, kKeptPerLock);
    state_->TryAdmit({part.begin(), part.end()});
  }
}

}  // namespace etcdd::mvcc
