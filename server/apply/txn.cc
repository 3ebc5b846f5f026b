#include "server/apply/txn.h"

#include <algorithm>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/container/btree_set.h"
#include "proto/rpc.pb.h"
#include "server/apply/read_costs.h"
#include "server/apply/txn_ops.h"
#include "server/apply/wide_txn.h"
#include "server/apply/wire.h"
#include "server/base/api_error.h"
#include "server/base/check.h"
#include "server/base/coding.h"
#include "server/base/status_macros.h"
#include "server/base/threads/pausable_work.h"

namespace etcdd::apply {

// Pauses a long entry after so many operations. The store does that only for changes.
class Pauses {
 public:
  explicit Pauses(base::PausableWork* work) : work_(work) {}
  void OnOperation() {
    if (work_ != nullptr && ++operations_ % kNarrowTxnPartsMax == 0) work_->Pause();
  }

 private:
  base::PausableWork* const work_;
  size_t operations_ = 0;
};

namespace {

using base::ApiError;
using base::ErrorId;
using etcdserverpb::RequestOp;
using etcdserverpb::TxnRequest;

bool KeepsSomething(const etcdserverpb::PutRequest& put) {
  return put.ignore_value() || put.ignore_lease();
}

// KV-051: one pass over the chosen path in list order, depth first.
class Verifier {
 public:
  Verifier(const TxnRequest& request, const mvcc::ReadTxn& txn, const mvcc::LeaseAttacher* leases,
           base::PausableWork* work)
      : txn_(txn), leases_(leases), pauses_(work) {
    AnyOp(request, [this](const RequestOp& op) {
      pauses_.OnOperation();
      if (KeepsSomething(op.request_put())) undeleted_.insert(op.request_put().key());
      return false;
    });
  }

  absl::Status Verify(const TxnRequest& request, const TxnPath& path) {
    const bool succeeded = path[position_++];
    for (const RequestOp& op : succeeded ? request.success() : request.failure()) {
      pauses_.OnOperation();
      if (op.has_request_range()) {
        ETCDD_RETURN_IF_ERROR(txn_.CheckRangeRevision(op.request_range().revision()));
      } else if (op.has_request_put()) {
        ETCDD_RETURN_IF_ERROR(VerifyPut(op.request_put()));
      } else if (op.has_request_delete_range()) {
        NoteDelete(op.request_delete_range());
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
    if (!KeepsSomething(put)) return absl::OkStatus();
    ETCDD_ASSIGN_OR_RETURN(auto found, txn_.Lookup(put.key(), /*want_value=*/false));
    // KV-049: the key may exist now and yet be deleted by this Txn before the put's turn; relying
    // on the old value would then find nothing.
    const bool is_there = found.state.exists && undeleted_.contains(put.key());
    return is_there ? absl::OkStatus() : ApiError(ErrorId::kKeyNotFound);
  }

  void NoteDelete(const etcdserverpb::DeleteRangeRequest& request) {
    const std::string_view key = request.key();
    const std::string_view end = request.range_end();
    const auto covers = [&](std::string_view each) {
      return end.empty() ? each == key : end == mvcc::kToTheEnd || each < end;
    };
    for (auto at = undeleted_.lower_bound(key); at != undeleted_.end() && covers(*at);) {
      at = undeleted_.erase(at);
    }
  }

  const mvcc::ReadTxn& txn_;
  const mvcc::LeaseAttacher* leases_;  // null for a read-only Txn, which has no puts
  size_t position_ = 0;
  Pauses pauses_;
  absl::btree_set<std::string_view> undeleted_;  // of the keys whose puts keep something
};

// Response fields of RequestOp and ResponseOp share their numbers.
constexpr uint32_t kRangeField = 1;
constexpr uint32_t kPutField = 2;
constexpr uint32_t kDeleteRangeField = 3;
constexpr uint32_t kTxnField = 4;
constexpr uint32_t kResponsesField = 3;

// After an error `*out` is as it was.
absl::Status AppendRange(const mvcc::ReadTxn& txn, const mvcc::RangeOptions& options,
                         base::Reply* out) {
  base::Reply kvs;
  ETCDD_ASSIGN_OR_RETURN(auto result, txn.Range(options, &kvs));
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
              TxnAnswer* answer, TxnCounts* counts, base::PausableWork* work)
      : read_(read), write_(write), path_(path), answer_(answer), counts_(counts), pauses_(work) {}

  absl::Status Run(const TxnRequest& request) {
    const bool succeeded = path_[position_++];
    for (const RequestOp& op : succeeded ? request.success() : request.failure()) {
      pauses_.OnOperation();
      if (op.has_request_txn()) {
        ETCDD_RETURN_IF_ERROR(Run(op.request_txn()));
        continue;
      }
      base::Reply response;
      ETCDD_RETURN_IF_ERROR(RunOp(op, &response));
      if (answer_ != nullptr) answer_->responses_.push_back(std::move(response));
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
    AppendRevisionHeader(read_.revision(), &out->text());
    if (write_ == nullptr) return AppendRange(read_, ToRangeOptions(range), out);
    Leave(answer_->pairs_.Read(ToRangeOptions(range), *write_, out));
    return absl::OkStatus();
  }

  absl::Status RunPut(const etcdserverpb::PutRequest& put, base::Reply* out) {
    ++counts_->puts;
    counts_->put_bytes += put.key().size() + put.value().size();
    base::Reply old;
    if (put.prev_kv() && answer_ != nullptr) {
      Leave(answer_->pairs_.ReadOld(put.key(), "", kPutPrevKvField, *write_, &old));
    }
    ETCDD_RETURN_IF_ERROR(
        write_->Put(put.key(), put.value(), {put.lease(), put.ignore_value(), put.ignore_lease()}));
    AppendRevisionHeader(read_.revision(), &out->text());
    out->Append(std::move(old));
    return absl::OkStatus();
  }

  absl::Status RunDeleteRange(const etcdserverpb::DeleteRangeRequest& request, base::Reply* out) {
    ++counts_->deletes;
    base::Reply old;
    if (request.prev_kv() && answer_ != nullptr) {
      Leave(answer_->pairs_.ReadOld(request.key(), request.range_end(), kDeleteRangePrevKvsField,
                                    *write_, &old));
    }
    const int64_t deleted = write_->DeleteRange(request.key(), request.range_end());
    AppendRevisionHeader(read_.revision(), &out->text());
    base::AppendVarintField(2, static_cast<uint64_t>(deleted), &out->text());
    out->Append(std::move(old));
    return absl::OkStatus();
  }

  // They belong to the response that is being made.
  void Leave(std::optional<LatePairs> late) {
    if (late) answer_->late_.emplace_back(answer_->responses_.size(), *std::move(late));
  }

  const mvcc::ReadTxn& read_;
  mvcc::WriteTxn* const write_;
  const TxnPath& path_;
  TxnAnswer* const answer_;
  TxnCounts* const counts_;
  Pauses pauses_;
  size_t position_ = 0;
};

namespace {

absl::Status Run(const TxnRequest& request, const mvcc::ReadTxn& read, mvcc::WriteTxn* write,
                 const TxnPath& path, const mvcc::LeaseAttacher* leases, TxnAnswer* answer,
                 TxnCounts* counts, base::PausableWork* work = nullptr) {
  TxnCounts unwanted;
  ETCDD_RETURN_IF_ERROR(Verifier(request, read, leases, work).Verify(request, path));
  return TxnExecutor(read, write, path, answer, counts != nullptr ? counts : &unwanted, work)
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

namespace {

// A put that keeps its value writes it anew, however long it is.
constexpr int64_t kChangesPerKeptValue = 256;

int64_t KeysChanged(const TxnRequest& request, const TxnPath& path, size_t* position,
                    const mvcc::ReadTxn& txn, std::vector<mvcc::KeySpan>* ranges) {
  int64_t keys = 0;
  const bool succeeded = path[(*position)++];
  for (const RequestOp& op : succeeded ? request.success() : request.failure()) {
    if (op.has_request_txn()) {
      keys += KeysChanged(op.request_txn(), path, position, txn, ranges);
    } else if (op.has_request_delete_range() && !op.request_delete_range().range_end().empty()) {
      const auto& range = op.request_delete_range();
      if (ranges == nullptr) {
        keys += static_cast<int64_t>(txn.CountNewest(range.key(), range.range_end()));
      } else {
        ranges->push_back(mvcc::KeySpan::OfRange(range.key(), range.range_end()));
      }
    } else if (op.has_request_put()) {
      keys += op.request_put().ignore_value() ? kChangesPerKeptValue : 1;
    }
  }
  return keys;
}

}  // namespace

int64_t KeysChanged(const TxnRequest& request, const TxnPath& path, const mvcc::ReadTxn& txn,
                    std::vector<mvcc::KeySpan>* ranges) {
  size_t position = 0;
  return KeysChanged(request, path, &position, txn, ranges);
}

std::optional<LatePairs> PairsOfChange::Read(const mvcc::RangeOptions& options,
                                             const mvcc::WriteTxn& txn, base::Reply* response) {
  const bool is_long = keys_max_ && IsLongRead(options, *keys_max_, txn);
  if (!is_long && AppendRange(txn.Within(keys_max_ ? &budget_ : nullptr), options, response).ok()) {
    return std::nullopt;
  }
  return LatePairs{txn.ForLater(options.revision), options, std::string(options.key),
                   std::string(options.range_end)};
}

absl::Status LatePairs::AppendTo(mvcc::ReadBudget* budget, base::Reply* response) const {
  mvcc::RangeOptions range = options;
  range.key = key;
  range.range_end = range_end;
  return AppendRange(txn.Within(budget), range, response);
}

absl::Status TxnAnswer::Complete(mvcc::ReadBudget* budget) {
  for (const base::Reply& response : responses_) {
    ETCDD_RETURN_IF_ERROR(budget->Take(response.size()));
  }
  std::vector<base::Reply> read;
  read.reserve(late_.size());
  for (const auto& [place, pairs] : late_) {
    ETCDD_RETURN_IF_ERROR(pairs.AppendTo(budget, &read.emplace_back()));
  }
  auto next = read.begin();
  for (const auto& [place, pairs] : late_) responses_[place].Append(std::move(*next++));
  late_.clear();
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
                    const mvcc::LeaseAttacher& leases, TxnAnswer* answer, TxnCounts* counts,
                    base::PausableWork* work) {
  if (answer == nullptr) return Run(request, txn, &txn, path, &leases, nullptr, counts, work);
  answer->request_ = &request;
  answer->path_ = std::move(path);
  return Run(request, txn, &txn, answer->path_, &leases, answer, counts, work);
}

absl::Status RunReadOnlyTxn(const TxnRequest& request, const mvcc::ReadTxn& txn, base::Reply* body,
                            TxnCounts* counts) {
  TxnAnswer answer;
  answer.request_ = &request;
  ETCDD_ASSIGN_OR_RETURN(answer.path_, DecidePath(request, txn));
  ETCDD_RETURN_IF_ERROR(Run(request, txn, nullptr, answer.path_, nullptr, &answer, counts));
  answer.AppendTo(body);
  return absl::OkStatus();
}

}  // namespace etcdd::apply
