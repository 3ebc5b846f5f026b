#include "server/member/write_costs.h"

#include <algorithm>

#include "mvcc/memory_reads.h"
#include "proto/rpc.pb.h"

namespace etcdd::server {
namespace {

using etcdserverpb::RequestOp;
using etcdserverpb::TxnRequest;

// Measured. A deleted key is copied into its record, the journal of the index, the batch for the
// backend and a memtable. Journal and batch grow by copying.
constexpr uint64_t kBytesPerDeletionMin = 300;
constexpr uint64_t kBytesPerDeletion = 130;
constexpr uint64_t kCopiesOfDeletedKey = 5;

constexpr int64_t kLookNanosecondsMax = 2'000'000;
// What a record without its value takes beside its key, about.
constexpr uint64_t kStubBytes = 32;

uint64_t AverageKeyBytes(const mvcc::StoreStats& stats) {
  const uint64_t stub = (stats.key_bytes - stats.index_bytes) / (stats.index_keys + 1);
  return stub - std::min(stub, kStubBytes);
}

Deletion LookAtRange(std::string_view key, std::string_view range_end, const mvcc::Store& store,
                     mvcc::MemoryReads* memory) {
  const mvcc::ReadTxn txn = store.NewReadTxn().Within(memory);
  Deletion seen;
  const auto count = [&seen](const mvcc::KeyState& state) {
    ++seen.keys;
    seen.key_bytes += state.key.size();
    return true;
  };
  if (txn.ForEach(key, range_end, /*want_value=*/false, count).ok()) return seen;
  // A count of the visible state would take long while another deletion runs.
  const uint64_t keys = std::max(seen.keys, txn.CountNewest(key, range_end));
  const uint64_t each =
      std::max(seen.key_bytes / std::max<uint64_t>(seen.keys, 1), AverageKeyBytes(store.stats()));
  return {keys, seen.key_bytes + (keys - seen.keys) * each};
}

Deletion LookAtTxn(const TxnRequest& txn, const mvcc::Store& store, mvcc::MemoryReads* memory) {
  Deletion most;
  for (const auto* ops : {&txn.success(), &txn.failure()}) {
    Deletion all;
    for (const RequestOp& op : *ops) {
      Deletion one;
      if (op.has_request_txn()) {
        one = LookAtTxn(op.request_txn(), store, memory);
      } else if (const auto& range = op.request_delete_range(); !range.range_end().empty()) {
        one = LookAtRange(range.key(), range.range_end(), store, memory);
      }
      all.keys += one.keys;
      all.key_bytes += one.key_bytes;
    }
    if (all.bytes() > most.bytes()) most = all;
  }
  return most;
}

// Adds up `size_of(key)` for the puts that keep their value.
template <typename SizeOf>
uint64_t SumOfKept(const TxnRequest& txn, uint64_t enough, const SizeOf& size_of) {
  uint64_t most = 0;
  for (const auto* ops : {&txn.success(), &txn.failure()}) {
    uint64_t sum = 0;
    for (const RequestOp& op : *ops) {
      if (op.has_request_txn()) {
        sum += SumOfKept(op.request_txn(), enough - sum, size_of);
      } else if (op.request_put().ignore_value()) {
        sum += size_of(op.request_put().key());
      }
      if (sum > enough) return sum;
    }
    most = std::max(most, sum);
  }
  return most;
}

}  // namespace

uint64_t Deletion::bytes() const {
  return std::max(keys * kBytesPerDeletionMin,
                  keys * kBytesPerDeletion + key_bytes * kCopiesOfDeletedKey);
}

Deletion DeletionOf(std::string_view key, std::string_view range_end, const mvcc::Store& store) {
  mvcc::MemoryReads memory(kLookNanosecondsMax);
  return LookAtRange(key, range_end, store, &memory);
}

Deletion DeletionOf(const TxnRequest& txn, const mvcc::Store& store) {
  mvcc::MemoryReads memory(kLookNanosecondsMax);
  return LookAtTxn(txn, store, &memory);
}

uint64_t KeptValues(const TxnRequest& txn) {
  return SumOfKept(txn, UINT64_MAX, [](std::string_view) { return uint64_t{1}; });
}

uint64_t KeptValueBytes(const TxnRequest& txn, const mvcc::Store& store, uint64_t enough) {
  const mvcc::ReadTxn now = store.NewReadTxn();
  return SumOfKept(txn, enough, [&now](std::string_view key) -> uint64_t {
    // If the storage has failed, apply finds that out and stops the member.
    const auto found = now.Lookup(key, /*want_value=*/true);
    return found.ok() ? found->state.value.size() : 0;
  });
}

}  // namespace etcdd::server
