#include "server/rpc/validation.h"

#include <algorithm>
#include <array>
#include <string_view>

#include "proto/parse.h"
#include "proto/parse_request.h"
#include "proto/rpc.pb.h"
#include "server/apply/txn_ops.h"
#include "server/base/api_error.h"
#include "server/base/status_macros.h"
#include "server/rpc/duplicate_keys.h"
#include "server/rpc/request_keys.h"

namespace etcdd::rpc {
namespace {

using base::ApiError;
using base::ErrorId;
using etcdserverpb::RequestOp;

constexpr int kSortOrderMax = 2;   // DESCEND
constexpr int kSortTargetMax = 4;  // VALUE

absl::Status CheckOps(const etcdserverpb::TxnRequest& txn, int ops_max);

absl::Status CheckOp(const RequestOp& op, int nested_ops_max) {
  switch (op.request_case()) {
    case RequestOp::kRequestRange: {
      const auto& range = op.request_range();
      apply::RangeView view;
      view.key = range.key();
      view.sort_order = range.sort_order();
      view.sort_target = range.sort_target();
      return CheckRange(view);
    }
    case RequestOp::kRequestPut: {
      const auto& put = op.request_put();
      return CheckPut({put.key(), put.value(), put.lease(), put.prev_kv(), put.ignore_value(),
                       put.ignore_lease()});
    }
    case RequestOp::kRequestDeleteRange:
      return CheckDeleteRange({op.request_delete_range().key(), {}, false});
    case RequestOp::kRequestTxn:
      return CheckOps(op.request_txn(), nested_ops_max);
    case RequestOp::REQUEST_NOT_SET:
      return ApiError(ErrorId::kKeyNotFound);  // KV-047
  }
  return ApiError(ErrorId::kKeyNotFound);
}

absl::Status CheckOps(const etcdserverpb::TxnRequest& txn, int ops_max) {
  const int largest = std::max({txn.compare_size(), txn.success_size(), txn.failure_size()});
  if (largest > ops_max) return ApiError(ErrorId::kTooManyOps);
  for (const auto& compare : txn.compare()) {
    if (compare.key().empty()) return ApiError(ErrorId::kEmptyKey);
  }
  for (const auto* ops : {&txn.success(), &txn.failure()}) {
    for (const RequestOp& op : *ops) {
      ETCDD_RETURN_IF_ERROR(CheckOp(op, ops_max - largest));
    }
  }
  return absl::OkStatus();
}

// As CheckOps, but it builds one operation at a time. DataLoss: the bytes do not parse.
absl::Status CheckOpsOfBytes(std::string_view txn, int ops_max, int depth_max) {
  constexpr uint32_t kCompares = etcdserverpb::TxnRequest::kCompareFieldNumber;
  constexpr uint32_t kFailures = etcdserverpb::TxnRequest::kFailureFieldNumber;
  std::array<int, kFailures + 1> sizes{};
  std::string_view rest = txn;
  for (WireField field; TakeField(&rest, &field);) {
    if (field.has_bytes && field.number <= kFailures) ++sizes[field.number];
  }
  if (!rest.empty() || depth_max == 0) return absl::DataLossError("");
  const int largest = std::ranges::max(sizes);
  if (largest > ops_max) return ApiError(ErrorId::kTooManyOps);
  const auto check = [&](uint32_t list, std::string_view part) -> absl::Status {
    if (list == kCompares) {
      etcdserverpb::Compare compare;
      if (!proto::ParseRequest(part, &compare)) return absl::DataLossError("");
      return compare.key().empty() ? ApiError(ErrorId::kEmptyKey) : absl::OkStatus();
    }
    std::string_view after = part;
    if (WireField only; TakeField(&after, &only) && after.empty() && only.has_bytes &&
                        only.number == RequestOp::kRequestTxnFieldNumber) {
      return CheckOpsOfBytes(only.bytes, ops_max - largest, depth_max - 1);
    }
    RequestOp op;
    if (!proto::ParseRequest(part, &op)) return absl::DataLossError("");
    return CheckOp(op, ops_max - largest);
  };
  for (uint32_t list = kCompares; list <= kFailures; ++list) {
    rest = txn;
    for (WireField field; sizes[list] > 0 && TakeField(&rest, &field);) {
      if (field.has_bytes && field.number == list) ETCDD_RETURN_IF_ERROR(check(list, field.bytes));
    }
  }
  return absl::OkStatus();
}

}  // namespace

absl::Status CheckPut(const apply::PutView& put) {
  if (put.key.empty()) return ApiError(ErrorId::kEmptyKey);
  if (put.ignore_value && !put.value.empty()) return ApiError(ErrorId::kValueProvided);
  if (put.ignore_lease && put.lease != 0) return ApiError(ErrorId::kLeaseProvided);
  return absl::OkStatus();
}

absl::Status CheckRange(const apply::RangeView& range) {
  if (range.key.empty()) return ApiError(ErrorId::kEmptyKey);
  if (range.sort_order < 0 || range.sort_order > kSortOrderMax || range.sort_target < 0 ||
      range.sort_target > kSortTargetMax) {
    return ApiError(ErrorId::kInvalidSortOption);
  }
  return absl::OkStatus();
}

// KV-061.
absl::Status CheckRangeStream(const apply::RangeView& range) {
  ETCDD_RETURN_IF_ERROR(CheckRange(range));
  constexpr int32_t kAscending = 1;
  const bool by_key = range.sort_target == 0 && range.sort_order == kAscending;
  if (range.sort_order != 0 && !by_key) {
    return absl::UnimplementedError("RangeStream does not support custom sort orders");
  }
  if (range.has_filters()) {
    return absl::UnimplementedError("RangeStream does not support revision filters");
  }
  return absl::OkStatus();
}

absl::Status CheckDeleteRange(const apply::DeleteRangeView& request) {
  if (request.key.empty()) return ApiError(ErrorId::kEmptyKey);
  return absl::OkStatus();
}

absl::Status CheckTxn(const etcdserverpb::TxnRequest& txn, int ops_max) {
  ETCDD_RETURN_IF_ERROR(CheckOps(txn, ops_max));
  return HasDuplicateKey(txn) ? ApiError(ErrorId::kDuplicateKey) : absl::OkStatus();
}

absl::Status CheckTxnBytes(std::string_view body, int ops_max) {
  const absl::Status status = CheckOpsOfBytes(body, ops_max, proto::kDepthMax / 2);
  return absl::IsDataLoss(status) ? absl::OkStatus() : status;
}

bool IsReadOnlyTxn(const etcdserverpb::TxnRequest& txn) {
  return !apply::AnyOp(txn, [](const RequestOp& op) { return !op.has_request_range(); });
}

bool IsSerializableTxn(const etcdserverpb::TxnRequest& txn) {
  return !apply::AnyOp(txn, [](const RequestOp& op) { return !op.request_range().serializable(); });
}

}  // namespace etcdd::rpc
