#include "server/apply/txn.h"

#include <algorithm>
#include <string_view>
#include <utility>
#include <vector>

#include "mvcc/store/memory_reads.h"
#include "mvcc/store/too_long.h"
#include "proto/rpc.pb.h"
#include "server/apply/wire.h"
#include "server/base/api_error.h"
#include "server/base/check.h"
#include "server/base/coding.h"
#include "server/base/status_macros.h"

namespace etcdd::apply {
namespace {

using base::ApiError;
using base::ErrorId;
using etcdserverpb::RequestOp;
using etcdserverpb::TxnRequest;

// KV-051: one pass over the chosen path in list order, depth first.
class Verifier {
 public:
  Verifier(const mvcc::ReadTxn& txn, const mvcc::LeaseAttacher* leases)
      : txn_(txn), leases_(leases) {}

  absl::Status Verify(const TxnRequest& request, const TxnPath& path) {
    const bool succeeded = path[position_++];
    for (const RequestOp& op : succeeded ? request.success() : request.failure()) {
      if (op.has_request_range()) {
        ETCDD_RETURN_IF_ERROR(txn_.CheckRangeRevision(op.request_range().revision()));
      } else if (op.has_request_put()) {
        ETCDD_RETURN_IF_ERROR(VerifyPut(op.request_put()));
      } else if (op.has_request_delete_range()) {
        deletes_.push_back(&op.request_delete_range());
      } else if (op.has_request_txn()) {
        ETCDD_RETURN_IF_ERROR(Verify(op.request_txn(), path));
      }
    }
    return absl::OkStatus();
  }

 private:
  absl::Status VerifyPut(const etcdserverpb::PutRequest& put) {
    if (put.lease() != 0 && !leases_->Exists(put.lease())) {
      return ApiError(ErrorId::kLeaseNotFound);
    }
    if (!put.ignore_value() && !put.ignore_lease()) return absl::OkStatus();
    ETCDD_ASSIGN_OR_RETURN(auto found, txn_.Lookup(put.key(), /*want_value=*/false));
    // KV-049: the key may exist now and yet be deleted by this Txn before the put's turn; relying
    // on the old value would then find nothing.
    if (!found.state.exists || DeletedBefore(put.key())) return ApiError(ErrorId::kKeyNotFound);
    return absl::OkStatus();
  }

  bool DeletedBefore(std::string_view key) const {
    for (const auto* request : deletes_) {
      const std::string_view begin = request->key();
      const std::string_view end = request->range_end();
      const bool covers = end.empty() ? key == begin
                                      : key >= begin && (end == mvcc::kToTheEnd || key < end);
      if (covers) return true;
    }
    return false;
  }

  const mvcc::ReadTxn& txn_;
  const mvcc::LeaseAttacher* leases_;  // null for a read-only Txn, which has no puts
  size_t position_ = 0;
  std::vector<const etcdserverpb::DeleteRangeRequest*> deletes_;
};

// Response fields of RequestOp and ResponseOp share their numbers.
constexpr uint32_t kRangeField = 1;
constexpr uint32_t kPutField = 2;
constexpr uint32_t kDeleteRangeField = 3;
constexpr uint32_t kTxnField = 4;
constexpr uint32_t kResponsesField = 3;

absl::Status AnswerRange(const mvcc::ReadTxn& txn, const etcdserverpb::RangeRequest& request,
                         const mvcc::ReadLimits& limits, base::Reply* out) {
  base::Reply kvs;
  mvcc::RangeOptions options = ToRangeOptions(request);
  options.limits = limits;
  ETCDD_ASSIGN_OR_RETURN(auto result, txn.Range(options, &kvs));
  AppendRevisionHeader(txn.revision(), &out->text());
  AppendRangeBody(std::move(kvs), result, out);
  return absl::OkStatus();
}

void AppendOp(uint32_t field, base::Reply response, base::Reply* body) {
  const size_t size =
      base::VarintSize(base::BytesTag(field)) + base::VarintSize(response.size()) + response.size();
  base::AppendVarint(base::BytesTag(kResponsesField), &body->text());
  base::AppendVarint(size, &body->text());
  body->AppendField(field, std::move(response));
}

}  // namespace

// Carries the chosen path out and collects what its operations answer.
class TxnExecutor {
 public:
  // `write` is null for a read-only Txn, `answer` if nobody waits for it.
  TxnExecutor(const mvcc::ReadTxn& read, mvcc::WriteTxn* write, const TxnPath& path,
              TxnAnswer* answer, TxnCounts* counts)
      : read_(read), write_(write), path_(path), answer_(answer), counts_(counts) {}

  absl::Status Run(const TxnRequest& request) {
    const bool succeeded = path_[position_++];
    for (const RequestOp& op : succeeded ? request.success() : request.failure()) {
      if (op.has_request_txn()) {
        ETCDD_RETURN_IF_ERROR(Run(op.request_txn()));
        continue;
      }
      base::Reply response;
      ETCDD_RETURN_IF_ERROR(RunOp(op, &response));
      if (answer_ == nullptr) continue;
      uint64_t& left = answer_->bytes_at_once_left_;
      left -= std::min<uint64_t>(left, response.size());
      answer_->responses_.push_back(std::move(response));
    }
    return absl::OkStatus();
  }

 private:
  absl::Status RunOp(const RequestOp& op, base::Reply* out) {
    switch (op.request_case()) {
      case RequestOp::kRequestRange:
        ++counts_->ranges;
        return answer_ == nullptr ? absl::OkStatus() : RunRange(op.request_range(), out);
      case RequestOp::kRequestPut:
        return RunPut(op.request_put(), out);
      case RequestOp::kRequestDeleteRange:
        return RunDeleteRange(op.request_delete_range(), out);
      case RequestOp::kRequestTxn:
      case RequestOp::REQUEST_NOT_SET:
        break;
    }
    return absl::InternalError("an operation without a body passed validation");
  }

  absl::Status RunRange(const etcdserverpb::RangeRequest& range, base::Reply* out) {
    if (!answer_->keys_max_) {
      ETCDD_RETURN_IF_ERROR(AnswerRange(read_, range, answer_->Left(), out));
      answer_->Took(*out);
      return absl::OkStatus();
    }
    if (!IsLongRange(ToRangeView(range), *answer_->keys_max_, read_)) {
      mvcc::MemoryReads memory(answer_->nanoseconds_left_);
      absl::Status status = AnswerRange(read_.Within(&memory), range, answer_->Left(), out);
      answer_->nanoseconds_left_ -= memory.spent();
      if (!memory.missed() && out->size() <= answer_->bytes_at_once_left_) return status;
      out->clear();
    }
    answer_->later_.push_back(
        {answer_->responses_.size(), &range, write_->ForLater(range.revision())});
    return absl::OkStatus();
  }

  absl::Status RunPut(const etcdserverpb::PutRequest& put, base::Reply* out) {
    ++counts_->puts;
    counts_->put_bytes += put.key().size() + put.value().size();
    const bool wants_prev =
        put.prev_kv() && answer_ != nullptr && !LeavePrev(kPutPrevKvField, put.key(), "");
    ETCDD_ASSIGN_OR_RETURN(auto result,
                           write_->Put(put.key(), put.value(),
                                       {put.lease(), put.ignore_value(), put.ignore_lease(),
                                        wants_prev}));
    AppendRevisionHeader(read_.revision(), &out->text());
    if (!result.prev_kv.empty()) out->AppendField(kPutPrevKvField, std::move(result.prev_kv));
    return absl::OkStatus();
  }

  absl::Status RunDeleteRange(const etcdserverpb::DeleteRangeRequest& request, base::Reply* out) {
    ++counts_->deletes;
    base::Reply prev_kvs;
    const bool wants_prev =
        request.prev_kv() && answer_ != nullptr &&
        !LeavePrev(kDeleteRangePrevKvsField, request.key(), request.range_end());
    ETCDD_ASSIGN_OR_RETURN(auto result,
                           write_->DeleteRange(request.key(), request.range_end(),
                                               wants_prev ? &prev_kvs : nullptr));
    AppendRevisionHeader(read_.revision(), &out->text());
    base::AppendVarintField(2, static_cast<uint64_t>(result.deleted), &out->text());
    out->Append(std::move(prev_kvs));
    return absl::OkStatus();
  }

  // Before a change whose response has the old pairs: true if they are read later.
  bool LeavePrev(uint32_t field, std::string_view key, std::string_view range_end) {
    if (!answer_->keys_max_) return false;
    auto pairs = OldPairsForLater(key, range_end, *answer_->keys_max_,
                                  answer_->bytes_at_once_left_, *write_);
    if (!pairs) return false;
    answer_->later_prev_.push_back({answer_->responses_.size(), field, *std::move(pairs)});
    return true;
  }

  const mvcc::ReadTxn& read_;
  mvcc::WriteTxn* const write_;
  const TxnPath& path_;
  TxnAnswer* const answer_;
  TxnCounts* const counts_;
  size_t position_ = 0;
};

namespace {

absl::Status Run(const TxnRequest& request, const mvcc::ReadTxn& read, mvcc::WriteTxn* write,
                 const TxnPath& path, const mvcc::LeaseAttacher* leases, TxnAnswer* answer,
                 TxnCounts* counts) {
  TxnCounts unwanted;
  ETCDD_RETURN_IF_ERROR(Verifier(read, leases).Verify(request, path));
  return TxnExecutor(read, write, path, answer, counts != nullptr ? counts : &unwanted)
      .Run(request);
}

mvcc::SortOrder ToSortOrder(int order) {
  ETCDD_CHECK(order >= 0 && order <= 2);
  return static_cast<mvcc::SortOrder>(order);
}

mvcc::SortTarget ToSortTarget(int target) {
  ETCDD_CHECK(target >= 0 && target <= 4);
  return static_cast<mvcc::SortTarget>(target);
}

}  // namespace

mvcc::RangeOptions ToRangeOptions(const RangeView& range) {
  mvcc::RangeOptions options;
  options.key = range.key;
  options.range_end = range.range_end;
  options.revision = range.revision;
  options.limit = range.limit;
  options.count_only = range.count_only;
  options.keys_only = range.keys_only;
  options.sort_order = ToSortOrder(range.sort_order);
  options.sort_target = ToSortTarget(range.sort_target);
  options.min_mod_revision = range.min_mod_revision;
  options.max_mod_revision = range.max_mod_revision;
  options.min_create_revision = range.min_create_revision;
  options.max_create_revision = range.max_create_revision;
  options.limits.cancelled = range.cancelled;
  return options;
}

RangeView ToRangeView(const etcdserverpb::RangeRequest& range) {
  RangeView view;
  view.key = range.key();
  view.range_end = range.range_end();
  view.limit = range.limit();
  view.revision = range.revision();
  view.sort_order = range.sort_order();
  view.sort_target = range.sort_target();
  view.keys_only = range.keys_only();
  view.count_only = range.count_only();
  view.min_mod_revision = range.min_mod_revision();
  view.max_mod_revision = range.max_mod_revision();
  view.min_create_revision = range.min_create_revision();
  view.max_create_revision = range.max_create_revision();
  return view;
}

mvcc::RangeOptions ToRangeOptions(const etcdserverpb::RangeRequest& range) {
  return ToRangeOptions(ToRangeView(range));
}

void AppendRangeBody(base::Reply kvs, const mvcc::RangeResult& result, base::Reply* out) {
  if (!kvs.empty()) out->Append(std::move(kvs));
  base::AppendVarintField(3, result.more ? 1 : 0, &out->text());
  base::AppendVarintField(4, static_cast<uint64_t>(result.count), &out->text());
}

bool IsLongRange(const RangeView& range, int64_t keys_max, const mvcc::ReadTxn& txn) {
  if (range.range_end.empty()) return false;
  const bool plain = range.sort_order == 0 && !range.has_filters();
  const bool newest = range.revision <= 0 || range.revision == txn.revision();
  // Counting at the newest revision costs O(log n), but for while many keys are being deleted.
  if (plain && newest && range.count_only) return false;
  if (plain && newest && range.limit > 0 && range.limit <= keys_max) return false;
  return !newest || KeysIn(range.key, range.range_end, txn).value_or(keys_max + 1) > keys_max;
}

std::optional<int64_t> KeysIn(std::string_view key, std::string_view range_end,
                              const mvcc::ReadTxn& txn) {
  mvcc::RangeOptions count;
  count.key = key;
  count.range_end = range_end;
  count.count_only = true;
  base::Reply none;
  mvcc::MemoryReads memory;
  const auto counted = txn.Within(&memory).Range(count, &none);
  return counted.ok() ? std::optional(counted->count) : std::nullopt;
}

namespace {

// A put that keeps its value writes it anew, however long it is.
constexpr int64_t kChangesPerKeptValue = 256;

int64_t KeysChanged(const TxnRequest& request, const TxnPath& path, size_t* position,
                    const mvcc::ReadTxn& txn) {
  int64_t keys = 0;
  const bool succeeded = path[(*position)++];
  for (const RequestOp& op : succeeded ? request.success() : request.failure()) {
    if (op.has_request_txn()) {
      keys += KeysChanged(op.request_txn(), path, position, txn);
    } else if (op.has_request_delete_range() && !op.request_delete_range().range_end().empty()) {
      keys += KeysIn(op.request_delete_range().key(), op.request_delete_range().range_end(), txn)
                  .value_or(0);
    } else if (op.has_request_put()) {
      keys += op.request_put().ignore_value() ? kChangesPerKeptValue : 1;
    }
  }
  return keys;
}

}  // namespace

int64_t KeysChanged(const TxnRequest& request, const TxnPath& path, const mvcc::ReadTxn& txn) {
  size_t position = 0;
  return KeysChanged(request, path, &position, txn);
}

namespace {

bool HasLongRange(const TxnRequest& request, int64_t keys_max, const mvcc::ReadTxn& txn) {
  for (const auto* ops : {&request.success(), &request.failure()}) {
    for (const RequestOp& op : *ops) {
      if (op.has_request_txn() ? HasLongRange(op.request_txn(), keys_max, txn)
                               : IsLongRange(ToRangeView(op.request_range()), keys_max, txn)) {
        return true;
      }
    }
  }
  return false;
}

}  // namespace

bool HasLongPart(const TxnRequest& request, int64_t keys_max, const mvcc::ReadTxn& txn) {
  return HasLongCompare(request, keys_max, txn) || HasLongRange(request, keys_max, txn);
}

std::optional<OldPairs> OldPairsForLater(std::string_view key, std::string_view range_end,
                                         int64_t keys_max, uint64_t bytes_max,
                                         const mvcc::WriteTxn& txn) {
  RangeView range;
  range.key = key;
  range.range_end = range_end;
  if (!IsLongRange(range, keys_max, txn)) {
    mvcc::MemoryReads memory;
    uint64_t bytes = 0;
    const auto add = [&](const mvcc::KeyState& pair) {
      bytes += pair.key.size() + pair.value.size();
      return bytes <= bytes_max;
    };
    (void)txn.Within(&memory).ForEach(key, range_end, /*want_value=*/true, add);
    if (!memory.missed() && bytes <= bytes_max) return std::nullopt;
  }
  return OldPairs{txn.ForLater(0), std::string(key), std::string(range_end)};
}

absl::Status OldPairs::AppendTo(uint32_t field, const mvcc::ReadLimits& limits,
                                base::Reply* response) const {
  mvcc::RangeOptions options;
  options.key = key;
  options.range_end = range_end;
  options.skip_count = true;
  options.limits = limits;
  options.pair_field = field;
  base::Reply pairs;
  ETCDD_RETURN_IF_ERROR(before.Range(options, &pairs).status());
  // The store answers a single key in memory whatever its length.
  if (pairs.size() > limits.bytes_max) return mvcc::TooLong(pairs.size());
  response->Append(std::move(pairs));
  return absl::OkStatus();
}

mvcc::ReadLimits TxnAnswer::Left() const {
  return {.bytes_max = limits_.bytes_max - std::min(limits_.bytes_max, bytes_),
          .cancelled = limits_.cancelled};
}

absl::Status TxnAnswer::Complete(const mvcc::ReadLimits& limits) {
  limits_ = limits;
  bytes_ = 0;
  for (const base::Reply& response : responses_) Took(response);
  std::vector<std::pair<size_t, base::Reply>> read;  // with their places
  for (const Later& later : later_) {
    base::Reply response;
    ETCDD_RETURN_IF_ERROR(AnswerRange(later.txn, *later.range, Left(), &response));
    Took(response);
    if (bytes_ > limits.bytes_max) return mvcc::TooLong(bytes_);
    read.emplace_back(later.place, std::move(response));
  }
  for (const LaterPrev& later : later_prev_) {
    base::Reply pairs;
    ETCDD_RETURN_IF_ERROR(later.pairs.AppendTo(later.field, Left(), &pairs));
    Took(pairs);
    read.emplace_back(later.place, std::move(pairs));
  }
  for (auto& [place, pairs] : read) responses_[place].Append(std::move(pairs));
  later_.clear();
  later_prev_.clear();
  return absl::OkStatus();
}

void TxnAnswer::AppendTo(base::Reply* body) {
  Places next;
  Append(*request_, &next, body);
}

void TxnAnswer::Append(const TxnRequest& request, Places* next, base::Reply* body) {
  const bool succeeded = path_[next->branch++];
  base::AppendVarintField(2, succeeded ? 1 : 0, &body->text());
  for (const RequestOp& op : succeeded ? request.success() : request.failure()) {
    if (op.has_request_txn()) {
      base::Reply nested;
      base::AppendBytesField(1, "", &nested.text());  // KV-009: present and empty
      Append(op.request_txn(), next, &nested);
      AppendOp(kTxnField, std::move(nested), body);
      continue;
    }
    const uint32_t field = op.has_request_range() ? kRangeField
                           : op.has_request_put() ? kPutField
                                                  : kDeleteRangeField;
    AppendOp(field, std::move(responses_[next->response++]), body);
  }
}

absl::Status RunTxn(const TxnRequest& request, mvcc::WriteTxn& txn, TxnPath path,
                    const mvcc::LeaseAttacher& leases, TxnAnswer* answer, TxnCounts* counts) {
  if (answer == nullptr) return Run(request, txn, &txn, path, &leases, nullptr, counts);
  answer->request_ = &request;
  answer->path_ = std::move(path);
  return Run(request, txn, &txn, answer->path_, &leases, answer, counts);
}

absl::Status RunReadOnlyTxn(const TxnRequest& request, const mvcc::ReadTxn& txn,
                            const mvcc::ReadLimits& limits, base::Reply* body,
                            TxnCounts* counts) {
  TxnAnswer answer;
  answer.request_ = &request;
  answer.limits_ = limits;
  ETCDD_ASSIGN_OR_RETURN(answer.path_, DecidePath(request, txn));
  ETCDD_RETURN_IF_ERROR(Run(request, txn, nullptr, answer.path_, nullptr, &answer, counts));
  answer.AppendTo(body);
  return absl::OkStatus();
}

}  // namespace etcdd::apply
