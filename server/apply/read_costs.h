#pragma once

// What a read will cost, in time and in memory, before it is made. An estimate counts the keys of
// the newest state, in O(log n), and looks at none. It only chooses a thread and a first pass: the
// budget of the read (mvcc/store/read_budget.h) finds out what it really takes.
//
// Free functions; on any thread.

#include <cstdint>

#include "mvcc/read_options.h"
#include "mvcc/store/store.h"

namespace etcdserverpb {
class TxnRequest;
}

namespace etcdd::apply {

// Whether it looks at more than `keys_max` keys. Then the loop does not try it.
bool IsLongRead(const mvcc::RangeOptions& range, int64_t keys_max, const mvcc::ReadTxn& txn);
// The same for any compare of a Txn, and for any compare or range. A wide Txn is a long read.
bool HasLongCompare(const etcdserverpb::TxnRequest& request, int64_t keys_max,
                    const mvcc::ReadTxn& txn);
bool IsLongRead(const etcdserverpb::TxnRequest& request, int64_t keys_max,
                const mvcc::ReadTxn& txn);

// The bytes of the pairs in a reply: those of ranges, and the old pairs of changes.
class ReplyBytes {
 public:
  // `store` outlives the estimate. No pair is longer than `pair_bytes_max`.
  static ReplyBytes AtMost(const mvcc::Store& store, uint64_t pair_bytes_max);
  // By the store's average, with a margin: a permit that is a little too small means a second read.
  static ReplyBytes Likely(const mvcc::Store& store, uint64_t pair_bytes_max);

  uint64_t Of(const mvcc::RangeOptions& range) const;
  // On the path where they are most.
  uint64_t Of(const etcdserverpb::TxnRequest& request) const;

 private:
  ReplyBytes(const mvcc::Store& store, bool is_bound, uint64_t pair_bytes)
      : store_(store), is_bound_(is_bound), pair_bytes_(static_cast<double>(pair_bytes)) {}
  // In floating point, where products and sums of bounds cannot overflow.
  double Estimate(const mvcc::RangeOptions& range) const;

  const mvcc::Store& store_;
  const bool is_bound_;
  const double pair_bytes_;
};

}  // namespace etcdd::apply
