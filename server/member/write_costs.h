#pragma once

// A short request can make much work: it deletes many keys, or writes values anew that it does not
// carry. These functions estimate the memory that such a request takes when it is applied.
//
// Confined to the server strand.

#include <cstdint>
#include <string_view>

#include "mvcc/store.h"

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

// Both look at keys for two milliseconds at most, and estimate the lengths of the rest.
Deletion DeletionOf(std::string_view key, std::string_view range_end, const mvcc::Store& store);
// Of the branches that take most.
Deletion DeletionOf(const etcdserverpb::TxnRequest& txn, const mvcc::Store& store);

// How many puts keep the value of their key (ignore_value), in the branches that have most.
uint64_t KeptValues(const etcdserverpb::TxnRequest& txn);
// The same in bytes. The index does not know the length of a value that is only on disk, so this
// reads such values. It stops reading once it has counted more than `enough`.
uint64_t KeptValueBytes(const etcdserverpb::TxnRequest& txn, const mvcc::Store& store,
                        uint64_t enough);

}  // namespace etcdd::server
