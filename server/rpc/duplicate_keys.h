#pragma once

// Finds a key that a Txn would write twice (KV-048, KV-049), in O(n log² n) for n operations.
//
// A free function; thread-safe.

namespace etcdserverpb {
class TxnRequest;
}

namespace etcdd::rpc {

bool HasDuplicateKey(const etcdserverpb::TxnRequest& txn);

}  // namespace etcdd::rpc
