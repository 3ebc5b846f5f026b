// Answers one Range request.

#include <algorithm>
#include <atomic>
#include <utility>
#include <vector>

#include "mvcc/record.h"
#include "mvcc/store/gathered_pairs.h"
#include "mvcc/store/range_reader.h"
#include "mvcc/store/read_budget.h"
#include "server/base/check.h"
#include "server/base/coding.h"
#include "server/base/reply_pieces.h"
#include "server/base/status_macros.h"

namespace etcdd::mvcc {
namespace {

// Larger answers say nothing about what will be asked again; they do not refresh the value cache.
constexpr uint64_t kAdmitPairsMax = 64;
// What is not used of it takes addresses, not memory.
constexpr uint64_t kReserveRecordsMax = 64 << 10;
// The text may end so far behind kReplyTextBytesMax, with the last pair and what follows the pairs.
constexpr size_t kTextBytesBeyond = 2 * base::Reply::kSharedBytesMin;
// Tag and length before a pair.
constexpr size_t kPairHeadBytes = 6;
// So many pairs tell how long the others are.
constexpr uint64_t kSamplePairs = 16;
// Where the keys are not counted, a limit up to this is taken for their number.
constexpr uint64_t kLikelyLimitMax = 10'000;
// Without either, an answer is taken for so many times as long as its beginning.
constexpr uint64_t kUnknownGrowth = 4;

// One Range request being answered.
class RangeRun {
 public:
  RangeRun(StoreState* state, const RangeOptions& options, Revision read_at,
           const HistoryHold* hold, ReadBudget* budget, base::Reply* kvs)
      : state_(state),
        o_(options),
        budget_(*budget),
        kvs_(kvs),
        reader_(state, options.key, options.range_end, read_at, hold, budget) {
    kvs_begin_ = kvs->size();
    ETCDD_CHECK(o_.pair_field < 16);
    pair_tag_ = static_cast<char>(base::BytesTag(o_.pair_field));
    key_order_ = o_.sort_target == SortTarget::kKey && o_.sort_order != SortOrder::kDescend;
    limit_ = o_.limit > 0 ? static_cast<uint64_t>(o_.limit) : ~uint64_t{0};
  }

  absl::StatusOr<RangeResult> Run() {
    absl::Status status;
    if (o_.count_only) {
      status = CountOnly();
    } else if (key_order_ && !o_.has_filters()) {
      status = InKeyOrder();
    } else {
      status = Gather();
    }
    if (!status.ok()) return status;
    if (bytes() > budget_.bytes_left()) return LacksBytes(bytes());
    if (!o_.skip_count && result_.count < 0) {
      result_.count = walked_;
      ETCDD_RETURN_IF_ERROR(CountRest());
    }
    ETCDD_RETURN_IF_ERROR(budget_.Take(bytes()));
    if (!o_.skip_count && result_.more && !next_page_.empty()) {
      reader_.NoteCount(next_page_, result_.count - o_.limit);
    }
    if (o_.skip_count) result_.count = 0;
    result_.revision = reader_.visible();
    result_.read_revision = reader_.read_at();
    return std::move(result_);
  }

 private:
  // Between slices: whether to go on.
  absl::Status CheckWanted() const {
    const std::atomic<bool>* const cancelled = budget_.limits().cancelled;
    if (cancelled != nullptr && cancelled->load(std::memory_order_relaxed)) {
      return absl::CancelledError("context canceled");
    }
    if (bytes() == 0) return absl::OkStatus();
    // Near the end it is cheaper to go on and see.
    const bool early =
        budget_.limits().may_grow && emitted_ >= kSamplePairs && emitted_ < AllPairs() / 2;
    const bool fits = (early ? ProjectedBytes() : bytes()) <= budget_.bytes_left();
    return fits ? absl::OkStatus() : LacksBytes(ProjectedBytes());
  }
  absl::Status LacksBytes(uint64_t bytes) const {
    return budget_.Lacks(ReadBudget::Lack::kBytes, bytes);
  }
  // How many pairs the answer will have; 0: not known.
  uint64_t AllPairs() const {
    if (gathered_ || result_.more || reader_.done())
      return static_cast<uint64_t>(result_.kvs_count);
    if (result_.count > 0) return ExpectedPairs();
    return limit_ <= kLikelyLimitMax ? limit_ : 0;
  }
  // Of the whole answer, if the other pairs are like those so far.
  uint64_t ProjectedBytes() const {
    const uint64_t all = AllPairs();
    const uint64_t projected =
        all == 0 ? kUnknownGrowth * bytes() : bytes() / std::max<uint64_t>(emitted_, 1) * all;
    return std::max(bytes(), std::min(projected, o_.page_bytes));
  }
  uint64_t bytes() const { return kvs_->size() - kvs_begin_; }  // of pairs

  absl::Status NextSlice(RangeReader::Visit visit, int64_t* count = nullptr) {
    ETCDD_RETURN_IF_ERROR(CheckWanted());
    return reader_.NextSlice(visit, count);
  }

  absl::Status CountOnly() {
    if (o_.skip_count) return absl::OkStatus();
    // A visitor that stops at once: the count comes with the pin.
    return NextSlice([&](const KeySlot&, const KeyRevision&, bool) { return false; },
                     &result_.count);
  }

  // The keys that no slice has counted yet.
  absl::Status CountRest() {
    while (!reader_.done()) {
      ETCDD_RETURN_IF_ERROR(NextSlice([&](const KeySlot&, const KeyRevision&, bool) {
        ++result_.count;
        return true;
      }));
    }
    return absl::OkStatus();
  }

  bool IsCopied(std::string_view record) const {
    return o_.keys_only || record.size() < base::Reply::kSharedBytesMin;
  }

  // `record` is the slot's.
  void Emit(const KeySlot& slot, std::string_view record) {
    ++emitted_;
    if (!IsCopied(record)) return EmitShared(slot.ShareRecord());
    if (!o_.keys_only) return EmitCopy(record);
    if (o_.sort_target == SortTarget::kValue) return EmitCopy(RecordWithoutValue(record));
    EmitCopy(RecordWithoutValueAndLease(record));  // KV-021
  }
  void EmitShared(base::Bytes record) {
    const uint64_t pairs = std::min(kReserveRecordsMax, ExpectedPairs());
    Reserve(pairs, pairs * kPairHeadBytes);
    kvs_->AppendField(o_.pair_field, std::move(record));
  }
  void EmitCopy(std::string_view record) {
    Reserve(0,
            std::min(base::kReplyTextBytesMax, ExpectedPairs() * (record.size() + kPairHeadBytes)) +
                kTextBytesBeyond);
    std::string& text = kvs_->text();
    text.push_back(pair_tag_);
    base::AppendVarint(record.size(), &text);
    text.append(record);
    copied_bytes_ += static_cast<int64_t>(record.size());
  }
  // Once, and not for a single key.
  void Reserve(uint64_t records, uint64_t text_bytes) {
    if (std::exchange(reserved_, true) || result_.count <= 1) return;
    kvs_->Reserve(records, std::min(budget_.bytes_left(), text_bytes));
  }

  // All of them whole, or as much as is wanted.
  void Emit(absl::Span<Pair> pairs) {
    emitted_ += pairs.size();
    records_.clear();
    for (Pair& pair : pairs) {
      base::ReplyRecord& out = records_.emplace_back();
      out.record = std::move(pair.record);
      if (o_.keys_only && o_.sort_target == SortTarget::kValue) {
        out.record = base::Bytes::Copy(RecordWithoutValue(out.record.view()));
      }
      out.wanted = out.record.view();
      if (o_.keys_only && o_.sort_target != SortTarget::kValue) {
        out.wanted = RecordWithoutValueAndLease(out.wanted);  // KV-021
      }
      if (out.is_short()) copied_bytes_ += static_cast<int64_t>(out.wanted.size());
    }
    base::AppendRecords(o_.pair_field, records_, kvs_);
    records_.clear();
  }

  // The common case: records go straight from memory to the output. From the first one on that is
  // not in memory, or is copied into a long answer, the rest of the slice waits until the store's
  // lock is free: for the backend, and for new memory.
  absl::Status InKeyOrder() {
    int64_t* count = o_.skip_count ? nullptr : &result_.count;
    while (!reader_.done() && !result_.more) {
      if (bytes() >= o_.page_bytes) {
        result_.more = true;
        break;
      }
      std::vector<Pair> waiting;
      size_t slice_bytes = 0;
      const auto visit = [&](const KeySlot& slot, const KeyRevision& revision,
                             bool current) ABSL_NO_THREAD_SAFETY_ANALYSIS {
        if (static_cast<uint64_t>(result_.kvs_count) == limit_) {
          result_.more = true;
          return false;
        }
        if (slice_bytes >= state_->options_.read_slice_bytes_max) return false;
        if (static_cast<uint64_t>(++result_.kvs_count) == limit_ && !o_.range_end.empty()) {
          next_page_.append(slot.key()).push_back('\0');
        }
        const std::string_view record = slot.record();
        const bool waits = IsCopied(record) && kvs_->text().size() >= base::kReplyTextBytesMax;
        if (waiting.empty() && !waits && current && (slot.resident() || o_.keys_only)) {
          slot.Touch();
          slice_bytes += record.size();
          Emit(slot, record);
        } else {
          waiting.push_back(reader_.MakePair(slot, revision, current));
          slice_bytes += waiting.back().record.size();
        }
        return true;
      };
      ETCDD_RETURN_IF_ERROR(NextSlice(visit, count));
      if (count != nullptr && ExpectedPairs() > kAdmitPairsMax) reader_.KeepNothing();
      count = nullptr;
      walked_ = result_.kvs_count;
      if (!waiting.empty()) ETCDD_RETURN_IF_ERROR(EmitAll(absl::MakeSpan(waiting), o_.page_bytes));
      const int64_t copied = std::exchange(copied_bytes_, 0);
      if (o_.range_end.empty()) continue;  // one key takes no time
      reader_.Spend(copied / kCopiedBytesPerNanosecond);
    }
    if (result_.more && result_.resume_key.empty()) result_.resume_key = reader_.next_key();
    return absl::OkStatus();
  }

  // Valid after the first slice; about 0 when that would take a walk.
  uint64_t ExpectedPairs() const {
    return std::min(limit_, static_cast<uint64_t>(std::max<int64_t>(result_.count, 0)));
  }

  // Records that are not in memory are read a few at a time. The page may end among them.
  absl::Status EmitAll(absl::Span<Pair> pairs, uint64_t page_bytes) {
    const uint64_t most = std::min(page_bytes, budget_.bytes_left());
    while (!pairs.empty()) {
      const uint64_t wanted = o_.keys_only ? UINT64_MAX : most - std::min(most, bytes());
      ETCDD_ASSIGN_OR_RETURN(const size_t complete,
                             reader_.CompleteFirst(pairs, o_.keys_only, wanted));
      const base::Bytes last = complete < pairs.size() ? pairs[complete - 1].record : base::Bytes();
      Emit(pairs.first(complete));
      pairs.remove_prefix(complete);
      if (!pairs.empty() && bytes() >= page_bytes) {
        result_.kvs_count -= static_cast<int64_t>(pairs.size());
        result_.more = true;
        result_.resume_key = std::string(RecordKey(last.view())) + '\0';
        pairs = {};
      }
      ETCDD_RETURN_IF_ERROR(CheckWanted());
    }
    return absl::OkStatus();
  }

  // A slice of a sorted or filtered answer.
  absl::Status AddAll(absl::Span<Pair> slice, GatheredPairs* pairs) {
    while (!slice.empty()) {
      ETCDD_ASSIGN_OR_RETURN(const size_t complete,
                             reader_.CompleteFirst(slice, /*stubs_do=*/!pairs->compares_values()));
      if (!pairs->Add({std::make_move_iterator(slice.begin()),
                       std::make_move_iterator(slice.begin() + complete)},
                      budget_)) {
        const bool whole = reader_.done() && complete == slice.size();
        return LacksBytes(pairs->bytes() * (whole ? 1 : kUnknownGrowth));
      }
      slice.remove_prefix(complete);
    }
    return absl::OkStatus();
  }

  // Sorted or filtered answers (KV-022..026).
  absl::Status Gather() {
    GatheredPairs pairs(o_);
    int64_t* count = o_.skip_count ? nullptr : &result_.count;
    while (!reader_.done() && !pairs.enough()) {
      std::vector<Pair> slice;
      const auto visit = [&](const KeySlot& slot, const KeyRevision& revision, bool current)
                             ABSL_NO_THREAD_SAFETY_ANALYSIS {
                               if (pairs.EnoughWith(slice.size())) return false;
                               slice.push_back(reader_.MakePair(slot, revision, current));
                               ++walked_;
                               return true;
                             };
      ETCDD_RETURN_IF_ERROR(NextSlice(visit, count));
      count = nullptr;
      reader_.Spend(static_cast<int64_t>(slice.size()) * kGatheredNanoseconds);
      ETCDD_RETURN_IF_ERROR(AddAll(absl::MakeSpan(slice), &pairs));
    }
    std::vector<Pair> sorted = pairs.Take(&result_.more);
    result_.kvs_count = static_cast<int64_t>(sorted.size());
    if (sorted.size() > kAdmitPairsMax) reader_.KeepNothing();
    gathered_ = true;
    return EmitAll(absl::MakeSpan(sorted), /*page_bytes=*/UINT64_MAX);
  }

  StoreState* const state_;
  const RangeOptions& o_;
  ReadBudget& budget_;
  base::Reply* const kvs_;
  RangeReader reader_;
  RangeResult result_;
  bool key_order_;
  uint64_t limit_;
  size_t kvs_begin_;
  char pair_tag_;
  bool reserved_ = false;
  bool gathered_ = false;                   // all pairs of a sorted or filtered answer are known
  uint64_t emitted_ = 0;                    // pairs in kvs_
  int64_t copied_bytes_ = 0;                // that the budget has not heard of
  std::vector<base::ReplyRecord> records_;  // scratch
  int64_t walked_ = 0;                      // pairs the slices have passed
  std::string next_page_;                   // right behind the key that has filled the limit
};

}  // namespace

absl::StatusOr<RangeResult> ReadRange(StoreState* state, const RangeOptions& options,
                                      Revision read_at, const HistoryHold* hold, ReadBudget* budget,
                                      base::Reply* kvs) {
  ETCDD_CHECK(!options.key.empty());
  ReadBudget plenty;
  return RangeRun(state, options, read_at, hold, budget != nullptr ? budget : &plenty, kvs).Run();
}

}  // namespace etcdd::mvcc
