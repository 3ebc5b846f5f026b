#include "server/apply/read_costs.h"

#include <algorithm>

#include "mvcc/backend/backend.h"
#include "server/apply/compares.h"
#include "server/apply/txn.h"
#include "server/apply/txn_ops.h"
#include "server/apply/wide_txn.h"

namespace etcdd::apply {
namespace {

// A pair without its value, about.
constexpr double kLikelyKeyBytes = 100;
// Tag and length of a pair in a reply.
constexpr double kPairHeadBytes = 6;
// More keys, or bytes, than a member can have.
constexpr double kCountless = 1e18;

// The range whose pairs the response to `op` has. Its key is empty if there is none.
mvcc::RangeOptions AnsweredRange(const etcdserverpb::RequestOp& op) {
  if (op.has_request_range()) return ToRangeOptions(op.request_range());
  if (op.request_put().prev_kv()) return {.key = op.request_put().key()};
  const auto& deletion = op.request_delete_range();
  if (deletion.prev_kv()) return {.key = deletion.key(), .range_end = deletion.range_end()};
  return {};
}

}  // namespace

bool IsLongRead(const mvcc::RangeOptions& range, int64_t keys_max, const mvcc::ReadTxn& txn) {
  if (range.range_end.empty()) return false;
  // Any other range walks all its keys to count, filter or sort them, whatever its limit.
  const bool is_plain = range.sort_order == mvcc::SortOrder::kNone && !range.has_filters() &&
                        (range.revision <= 0 || range.revision == txn.revision());
  if (is_plain && (range.count_only || (range.limit > 0 && range.limit <= keys_max))) return false;
  return static_cast<int64_t>(txn.CountNewest(range.key, range.range_end)) > keys_max;
}

bool HasLongCompare(const etcdserverpb::TxnRequest& request, int64_t keys_max,
                    const mvcc::ReadTxn& txn) {
  const auto has_one = [&](const etcdserverpb::TxnRequest& each) {
    return std::any_of(each.compare().begin(), each.compare().end(), [&](const auto& compare) {
      const mvcc::RangeOptions range{.key = compare.key(), .range_end = compare.range_end()};
      return !IsAlikeForAll(compare) && IsLongRead(range, keys_max, txn);
    });
  };
  return has_one(request) ||
         AnyOp(request, [&](const auto& op) { return has_one(op.request_txn()); });
}

bool IsLongRead(const etcdserverpb::TxnRequest& request, int64_t keys_max,
                const mvcc::ReadTxn& txn) {
  size_t parts = 0;
  const auto is_too_many = [&parts](const etcdserverpb::RequestOp& op) {
    parts += 1 + static_cast<size_t>(op.request_txn().compare_size());
    return parts > kNarrowTxnPartsMax;
  };
  if (AnyOp(request, is_too_many)) return true;
  return HasLongCompare(request, keys_max, txn) || AnyOp(request, [&](const auto& op) {
           return IsLongRead(AnsweredRange(op), keys_max, txn);
         });
}

ReplyBytes ReplyBytes::AtMost(const mvcc::Store& store, uint64_t pair_bytes_max) {
  return {store, /*is_bound=*/true, pair_bytes_max};
}

ReplyBytes ReplyBytes::Likely(const mvcc::Store& store, uint64_t pair_bytes_max) {
  const mvcc::StoreStats stats = store.stats();
  const uint64_t resident = stats.keys - std::min(stats.keys, stats.evicted_values);
  // The size on disk has old revisions in it, so a few keys that change all the time seem large.
  const uint64_t average =
      resident > 0 ? stats.resident_bytes / resident
                   : std::min(store.backend()->SizeBytes() / (stats.keys + 1), pair_bytes_max);
  return {store, /*is_bound=*/false, average + average / 4};
}

uint64_t ReplyBytes::Of(const mvcc::RangeOptions& range) const {
  return static_cast<uint64_t>(std::min(Estimate(range), kCountless));
}

uint64_t ReplyBytes::Of(const etcdserverpb::TxnRequest& request) const {
  const auto bytes = [this](const auto& op) { return Estimate(AnsweredRange(op)); };
  return static_cast<uint64_t>(std::min(CostOfWorstPath<double>(request, bytes), kCountless));
}

double ReplyBytes::Estimate(const mvcc::RangeOptions& range) const {
  if (range.key.empty() || range.count_only) return 0;
  if (range.range_end.empty()) return pair_bytes_;
  const double limit = range.limit > 0 ? static_cast<double>(range.limit) : kCountless;
  // The index does not count the keys of the past.
  if (is_bound_ && range.revision > 0) return limit * pair_bytes_;
  const auto keys =
      static_cast<double>(store_.NewReadTxn().CountNewest(range.key, range.range_end));
  const double pairs = std::min(limit, keys);
  if (!is_bound_) return pairs * (range.keys_only ? kLikelyKeyBytes : pair_bytes_);
  // All that is in memory, and the longest values that may be on disk.
  const mvcc::StoreStats stats = store_.stats();
  double all = static_cast<double>(stats.key_bytes) + keys * kPairHeadBytes;
  if (!range.keys_only) {
    all += static_cast<double>(stats.resident_bytes) +
           static_cast<double>(stats.evicted_values) * pair_bytes_;
  }
  return std::min(pairs * pair_bytes_, all);
}

}  // namespace etcdd::apply
