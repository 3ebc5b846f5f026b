#include "server/member/admission/write_costs.h"

#include <algorithm>
#include <map>
#include <vector>

#include "mvcc/store/read_budget.h"
#include "server/apply/txn_ops.h"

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

void Add(const DeletionBounds& one, DeletionBounds* sum) {
  sum->least = {sum->least.keys + one.least.keys, sum->least.key_bytes + one.least.key_bytes};
  sum->most = {sum->most.keys + one.most.keys, sum->most.key_bytes + one.most.key_bytes};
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
    for (const Keys& range : DeletedRanges(*ops)) Add(LookAtRange(range, now, store), &all);
    for (const RequestOp& op : *ops) {
      if (op.has_request_txn()) Add(LookAtTxn(op.request_txn(), now, store), &all);
    }
    if (all.least.bytes() > largest.least.bytes()) largest.least = all.least;
    if (all.most.bytes() > largest.most.bytes()) largest.most = all.most;
  }
  return largest;
}

TxnRequest ReadsAfter(const std::vector<Keys>& deleted, const TxnRequest& txn);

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
      *reads->Add()->mutable_request_txn() = ReadsAfter(deleted, op.request_txn());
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

TxnRequest ReadsAfter(const std::vector<Keys>& deleted, const TxnRequest& txn) {
  TxnRequest reads;
  *reads.mutable_compare() = txn.compare();
  AddReads(txn.success(), deleted, reads.mutable_success());
  AddReads(txn.failure(), deleted, reads.mutable_failure());
  return reads;
}

// Whether the range may return other pairs, or none, in place of one that lies within it.
bool MayLeaveOut(const etcdserverpb::RangeRequest& range) {
  return (range.limit() > 0 && !range.range_end().empty()) || range.min_mod_revision() != 0 ||
         range.max_mod_revision() != 0 || range.min_create_revision() != 0 ||
         range.max_create_revision() != 0;
}

// The puts that a Txn has made so far, in the order of its operations.
class OwnPuts {
 public:
  // What its ranges get of them, on the path where that is most.
  uint64_t Read(const TxnRequest& txn, uint64_t enough) {
    const uint64_t success = Read(txn.success(), enough);
    // The other branch does not see these puts, but what follows the Txn may.
    if (txn.failure().empty() || txn.compare().empty()) return success;
    Note(txn.success(), /*is_made=*/false);
    const uint64_t failure = Read(txn.failure(), enough);
    Note(txn.success(), /*is_made=*/true);
    return std::max(success, failure);
  }

 private:
  uint64_t Read(const Operations& ops, uint64_t enough) {
    uint64_t sum = 0;
    for (const RequestOp& op : ops) {
      if (op.has_request_txn()) sum += Read(op.request_txn(), enough - sum);
      if (op.has_request_range()) sum += Read(op.request_range());
      if (op.has_request_put())
        value_bytes_[op.request_put().key()] = op.request_put().value().size();
      if (sum > enough) break;
    }
    return sum;
  }

  uint64_t Read(const etcdserverpb::RangeRequest& range) const {
    constexpr uint64_t kOtherFieldsBytes = 12;  // tags, lengths and revisions
    if (range.count_only() || range.revision() > 0 || MayLeaveOut(range)) return 0;
    const Keys wanted{range.key(), range.range_end()};
    uint64_t sum = 0;
    for (auto put = value_bytes_.lower_bound(wanted.key);
         put != value_bytes_.end() && wanted.Contains({put->first, {}}); ++put) {
      sum += kOtherFieldsBytes + put->first.size() + (range.keys_only() ? 0 : put->second);
    }
    return sum;
  }

  void Note(const Operations& ops, bool is_made) {
    for (const RequestOp& op : ops) {
      if (op.has_request_txn()) {
        Note(op.request_txn().success(), is_made);
        Note(op.request_txn().failure(), is_made);
      } else if (op.has_request_put() && is_made) {
        value_bytes_[op.request_put().key()] = op.request_put().value().size();
      } else if (op.has_request_put()) {
        value_bytes_.erase(op.request_put().key());
      }
    }
  }

  std::map<std::string_view, uint64_t> value_bytes_;
};

}  // namespace

uint64_t Deletion::bytes() const {
  return std::max(keys * kBytesPerDeletionMin,
                  keys * kBytesPerDeletion + key_bytes * kCopiesOfDeletedKey);
}

DeletionBounds GlanceAtDeletion(const TxnRequest& txn, const mvcc::Store& store) {
  const auto deletes = [](const auto& op) {
    return !op.request_delete_range().range_end().empty();
  };
  if (!apply::AnyOp(txn, deletes)) return {};
  mvcc::ReadBudget budget({.nanoseconds = kLookNanosecondsMax});
  return LookAtTxn(txn, store.NewReadTxn().Within(&budget), store);
}

// The bounds differ only if a compaction overtook the look.
Deletion MeasureDeletion(const TxnRequest& txn, const mvcc::Store& store) {
  return LookAtTxn(txn, store.NewReadTxn(), store).most;
}

TxnRequest ReadsOf(const TxnRequest& txn) { return ReadsAfter({}, txn); }

uint64_t OwnPairBytes(const TxnRequest& txn, uint64_t enough) {
  return OwnPuts().Read(txn, enough);
}

uint64_t KeptValueBytes(const TxnRequest& txn, const mvcc::Store& store, uint64_t enough) {
  const mvcc::ReadTxn now = store.NewReadTxn();
  const auto bytes = [&now](const RequestOp& op) -> uint64_t {
    if (!op.request_put().ignore_value()) return 0;
    // If the storage has failed, apply finds that out and stops the member.
    const auto found = now.Lookup(op.request_put().key(), /*want_value=*/true);
    return found.ok() ? found->state.value.size() : 0;
  };
  return apply::CostOfWorstPath(txn, bytes, enough);
}

}  // namespace etcdd::server
