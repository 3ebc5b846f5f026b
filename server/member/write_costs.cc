#include "server/member/write_costs.h"

#include <algorithm>
#include <vector>

#include "mvcc/store/memory_reads.h"
#include "proto/rpc.pb.h"
#include "server/apply/txn.h"
#include "server/apply/wire.h"

namespace etcdd::server {
namespace {

using etcdserverpb::RequestOp;
using etcdserverpb::TxnRequest;
using Operations = google::protobuf::RepeatedPtrField<RequestOp>;

// Measured. A deleted key is copied into its record, the journal of the index, the batch for the
// backend and a memtable. Journal and batch grow by copying.
constexpr uint64_t kBytesPerDeletionMin = 300;
constexpr uint64_t kBytesPerDeletion = 130;
constexpr uint64_t kCopiesOfDeletedKey = 5;

constexpr int64_t kLookNanosecondsMax = 2'000'000;
// Tag and length of a pair in a reply.
constexpr uint64_t kPairHeadBytes = 6;
// More keys, or bytes, than a member can have.
constexpr double kCountless = 1e18;

// Keys as a request names them (KV-012).
struct Keys {
  std::string_view key;
  std::string_view range_end;

  // Requires: `range_end` is not empty.
  bool EndsBefore(std::string_view place) const {
    return range_end != mvcc::kToTheEnd && range_end < place;
  }
  bool Contains(const Keys& other) const {
    if (range_end.empty()) return other.range_end.empty() && other.key == key;
    if (other.key < key) return false;
    if (range_end == mvcc::kToTheEnd) return true;
    if (other.range_end.empty()) return other.key < range_end;
    return other.range_end != mvcc::kToTheEnd && other.range_end <= range_end;
  }
};

void Add(const Deletion& one, Deletion* sum) {
  sum->keys += one.keys;
  sum->key_bytes += one.key_bytes;
}

// The ranges that these operations delete themselves, joined where they overlap.
std::vector<Keys> DeletedRanges(const Operations& ops) {
  std::vector<Keys> ranges;
  for (const RequestOp& op : ops) {
    const auto& range = op.request_delete_range();
    if (!range.range_end().empty()) ranges.push_back({range.key(), range.range_end()});
  }
  std::sort(ranges.begin(), ranges.end(), [](Keys a, Keys b) { return a.key < b.key; });
  std::vector<Keys> joined;
  for (const Keys& range : ranges) {
    if (joined.empty() || joined.back().EndsBefore(range.key)) {
      joined.push_back(range);
    } else if (!joined.back().Contains(range)) {
      joined.back().range_end = range.range_end;
    }
  }
  return joined;
}

DeletionBounds LookAtRange(const Keys& range, const mvcc::ReadTxn& now, const mvcc::Store& store) {
  Deletion seen;
  const auto count = [&seen](const mvcc::KeyState& state) {
    ++seen.keys;
    seen.key_bytes += state.key.size();
    return true;
  };
  if (now.ForEach(range.key, range.range_end, /*want_value=*/false, count).ok())
    return {seen, seen};
  // A count of the visible state would take long while another deletion runs.
  const uint64_t keys = std::max(seen.keys, now.CountNewest(range.key, range.range_end));
  if (keys == seen.keys) return {seen, seen};
  const mvcc::StoreStats stats = store.stats();
  return {{keys, seen.key_bytes}, {keys, stats.key_bytes - stats.index_bytes}};
}

DeletionBounds LookAtTxn(const TxnRequest& txn, const mvcc::ReadTxn& now,
                         const mvcc::Store& store) {
  DeletionBounds largest;
  for (const auto* ops : {&txn.success(), &txn.failure()}) {
    DeletionBounds all;
    const auto add = [&all](const DeletionBounds& one) {
      Add(one.least, &all.least);
      Add(one.most, &all.most);
    };
    for (const Keys& range : DeletedRanges(*ops)) add(LookAtRange(range, now, store));
    for (const RequestOp& op : *ops) {
      if (op.has_request_txn()) add(LookAtTxn(op.request_txn(), now, store));
    }
    if (all.least.bytes() > largest.least.bytes()) largest.least = all.least;
    if (all.most.bytes() > largest.most.bytes()) largest.most = all.most;
  }
  return largest;
}

bool DeletesRanges(const TxnRequest& txn) {
  const auto deletes = [](const RequestOp& op) {
    return op.has_request_txn() ? DeletesRanges(op.request_txn())
                                : !op.request_delete_range().range_end().empty();
  };
  return std::any_of(txn.success().begin(), txn.success().end(), deletes) ||
         std::any_of(txn.failure().begin(), txn.failure().end(), deletes);
}

// In floating point, where products and sums of bounds cannot overflow.
double RangeBytesAtMost(const apply::RangeView& range, const mvcc::Store& store, double pair) {
  if (range.count_only) return 0;
  if (range.range_end.empty()) return pair;
  const double limit = range.limit > 0 ? static_cast<double>(range.limit) : kCountless;
  if (range.revision > 0) return limit * pair;
  const auto keys = static_cast<double>(store.NewReadTxn().CountNewest(range.key, range.range_end));
  // All that is in memory, and the longest values that may be on disk.
  const mvcc::StoreStats stats = store.stats();
  double all = static_cast<double>(stats.key_bytes) + keys * kPairHeadBytes;
  if (!range.keys_only) {
    all += static_cast<double>(stats.resident_bytes) +
           static_cast<double>(stats.evicted_values) * pair;
  }
  return std::min(std::min(limit, keys) * pair, all);
}

double TxnBytesAtMost(const TxnRequest& txn, const mvcc::Store& store, double pair) {
  double most = 0;
  for (const auto* ops : {&txn.success(), &txn.failure()}) {
    double bytes = 0;
    for (const RequestOp& op : *ops) {
      if (op.has_request_txn()) {
        bytes += TxnBytesAtMost(op.request_txn(), store, pair);
      } else if (op.has_request_range()) {
        bytes += RangeBytesAtMost(apply::ToRangeView(op.request_range()), store, pair);
      } else if (op.request_put().prev_kv()) {
        bytes += pair;
      } else if (const auto& range = op.request_delete_range(); range.prev_kv()) {
        bytes +=
            RangeBytesAtMost({.key = range.key(), .range_end = range.range_end()}, store, pair);
      }
    }
    most = std::max(most, bytes);
  }
  return most;
}

void AddReads(const TxnRequest& txn, const std::vector<Keys>& deleted, TxnRequest* reads);

// `deleted`: by operations before these. A read that lies within one of them finds nothing.
void AddReads(const Operations& ops, std::vector<Keys> deleted, Operations* reads) {
  const auto is_gone = [&deleted](const Keys& keys) {
    return std::any_of(deleted.begin(), deleted.end(),
                       [&keys](const Keys& each) { return each.Contains(keys); });
  };
  const auto add_old_pairs = [&](const Keys& keys) {
    if (is_gone(keys)) return;
    auto* const range = reads->Add()->mutable_request_range();
    range->set_key(keys.key.data(), keys.key.size());
    range->set_range_end(keys.range_end.data(), keys.range_end.size());
  };
  for (const RequestOp& op : ops) {
    if (op.has_request_txn()) {
      AddReads(op.request_txn(), deleted, reads->Add()->mutable_request_txn());
    } else if (op.has_request_range()) {
      const auto& range = op.request_range();
      if (range.revision() > 0 || !is_gone({range.key(), range.range_end()})) *reads->Add() = op;
    } else if (op.has_request_delete_range()) {
      const Keys keys{op.request_delete_range().key(), op.request_delete_range().range_end()};
      if (op.request_delete_range().prev_kv()) add_old_pairs(keys);
      deleted.push_back(keys);
    } else if (op.request_put().prev_kv()) {
      add_old_pairs({op.request_put().key(), {}});
    }
  }
}

void AddReads(const TxnRequest& txn, const std::vector<Keys>& deleted, TxnRequest* reads) {
  *reads->mutable_compare() = txn.compare();
  AddReads(txn.success(), deleted, reads->mutable_success());
  AddReads(txn.failure(), deleted, reads->mutable_failure());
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

DeletionBounds GlanceAtDeletion(const TxnRequest& txn, const mvcc::Store& store) {
  if (!DeletesRanges(txn)) return {};
  mvcc::MemoryReads memory(kLookNanosecondsMax);
  return LookAtTxn(txn, store.NewReadTxn().Within(&memory), store);
}

// The bounds differ only if a compaction overtook the look.
Deletion MeasureDeletion(const TxnRequest& txn, const mvcc::Store& store) {
  return LookAtTxn(txn, store.NewReadTxn(), store).most;
}

uint64_t ReplyBytesAtMost(const TxnRequest& txn, const mvcc::Store& store,
                          uint64_t pair_bytes_max) {
  const double bytes = TxnBytesAtMost(txn, store, static_cast<double>(pair_bytes_max));
  return static_cast<uint64_t>(std::min(bytes, kCountless));
}

TxnRequest ReadsOf(const TxnRequest& txn) {
  TxnRequest reads;
  AddReads(txn, {}, &reads);
  return reads;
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
