#pragma once

// A short request can make much work: it deletes many keys, writes values anew that it does not
// carry, or asks for a long reply. These functions tell the memory that such a request takes, or
// bounds of it. None judges a request by an average of other keys.
//
// Confined to the loop unless said otherwise.

#include <cstdint>

#include "mvcc/store/store.h"

namespace etcdserverpb {
class TxnRequest;
}

namespace etcdd::server {

// Keys that are deleted in one revision.
struct Deletion {
  uint64_t keys = 0;
  uint64_t key_bytes = 0;  // their lengths together

  // The memory that it takes until it is written.
  uint64_t bytes() const;
};

struct DeletionBounds {
  Deletion least;
  Deletion most;
};

// Of the branches that take most, since another write may come first and change the path. Looks at
// keys for two milliseconds; if that is enough, both bounds are the same. On any thread.
DeletionBounds GlanceAtDeletion(const etcdserverpb::TxnRequest& txn, const mvcc::Store& store);
// The same with a look at every key. On any thread; takes long.
Deletion MeasureDeletion(const etcdserverpb::TxnRequest& txn, const mvcc::Store& store);

// A Txn that changes nothing, and answers with the pairs that `txn` would answer with. On any
// thread.
etcdserverpb::TxnRequest ReadsOf(const etcdserverpb::TxnRequest& txn);

// The pairs that the ranges of `txn` surely get from its own earlier puts, in the larger branch.
// ReadsOf leaves them out. It stops once it has counted more than `enough`. On any thread.
uint64_t OwnPairBytes(const etcdserverpb::TxnRequest& txn, uint64_t enough);

// The values that puts keep (ignore_value), on the path where they are most. The index does not
// know the length of a value that is only on disk, so this reads such values. It stops reading once
// it has counted more than `enough`.
uint64_t KeptValueBytes(const etcdserverpb::TxnRequest& txn, const mvcc::Store& store,
                        uint64_t enough);

}  // namespace etcdd::server
