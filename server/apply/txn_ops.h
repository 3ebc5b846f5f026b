#pragma once

// Walks the operations of a Txn whose path is not known yet: both branches, and nested Txns.

#include <algorithm>
#include <limits>

#include "proto/rpc.pb.h"

namespace etcdd::apply {

// Whether `test(op)` is true for any operation. It sees a nested Txn before the operations in it.
template <typename Test>
bool AnyOp(const etcdserverpb::TxnRequest& txn, const Test& test) {
  for (const auto* ops : {&txn.success(), &txn.failure()}) {
    for (const etcdserverpb::RequestOp& op : *ops) {
      if (test(op) || (op.has_request_txn() && AnyOp(op.request_txn(), test))) return true;
    }
  }
  return false;
}

// The sum of `cost(op)` on the path where it is highest; nested Txns cost what is in them. Ends
// with the first sum above `enough`.
template <typename Sum, typename Cost>
Sum CostOfWorstPath(const etcdserverpb::TxnRequest& txn, const Cost& cost,
                    Sum enough = std::numeric_limits<Sum>::max()) {
  Sum most = 0;
  for (const auto* ops : {&txn.success(), &txn.failure()}) {
    Sum sum = 0;
    for (const etcdserverpb::RequestOp& op : *ops) {
      sum +=
          op.has_request_txn() ? CostOfWorstPath(op.request_txn(), cost, enough - sum) : cost(op);
      if (sum > enough) return sum;
    }
    most = std::max(most, sum);
  }
  return most;
}

}  // namespace etcdd::apply
