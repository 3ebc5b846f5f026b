#include "server/apply/quota.h"

#include <algorithm>

#include "server/apply/txn_ops.h"

namespace etcdd::apply {
namespace {

int64_t CostOfPut(const etcdserverpb::RequestOp& op) {
  const etcdserverpb::PutRequest& put = op.request_put();
  return op.has_request_put() ? PutCost(put.key().size(), put.value().size()) : 0;
}

int64_t OuterCost(const google::protobuf::RepeatedPtrField<etcdserverpb::RequestOp>& ops) {
  int64_t cost = 0;
  for (const auto& op : ops) cost += CostOfPut(op);
  return cost;
}

}  // namespace

int64_t PutCost(size_t key_bytes, size_t value_bytes) {
  return kPutCostBytes + static_cast<int64_t>(key_bytes + value_bytes);
}

int64_t TxnCost(const etcdserverpb::TxnRequest& txn) {
  return CostOfWorstPath<int64_t>(txn, CostOfPut);
}

int64_t OuterTxnCost(const etcdserverpb::TxnRequest& txn) {
  return std::max(OuterCost(txn.success()), OuterCost(txn.failure()));
}

}  // namespace etcdd::apply
