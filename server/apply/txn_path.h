#pragma once

// Which branches a Txn takes.
//
// Free functions; on any thread that may use the ReadTxn.

#include <vector>

#include "absl/status/statusor.h"
#include "mvcc/store/store_txn.h"

namespace etcdserverpb {
class TxnRequest;
}

namespace etcdd::apply {

// The branches, outer before inner, in the order of walking. True: success.
using TxnPath = std::vector<bool>;

// KV-044: every compare looks at the state before the whole Txn, which `txn` has not changed. Each
// key is looked at once at most, and none after the path is known.
absl::StatusOr<TxnPath> DecidePath(const etcdserverpb::TxnRequest& request,
                                   const mvcc::ReadTxn& txn);

}  // namespace etcdd::apply
