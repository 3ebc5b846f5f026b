#include "mvcc/store/gathered_pairs.h"

#include <algorithm>
#include <string_view>
#include <utility>

#include "mvcc/record.h"
#include "server/base/check.h"

namespace etcdd::mvcc {
namespace {

using base::Bytes;

// So many pairs beyond the limit are kept before the best are picked out.
constexpr uint64_t kSparePairs = 4096;

bool Passes(const RangeOptions& o, const RecordFields& f) {
  return (o.min_mod_revision == 0 || f.mod_revision >= o.min_mod_revision) &&
         (o.max_mod_revision == 0 || f.mod_revision <= o.max_mod_revision) &&
         (o.min_create_revision == 0 || f.create_revision >= o.min_create_revision) &&
         (o.max_create_revision == 0 || f.create_revision <= o.max_create_revision);
}

}  // namespace

struct GatheredPairs::SortKey {
  int64_t number = 0;
  std::string_view text;
  size_t position = 0;
};

GatheredPairs::GatheredPairs(const RangeOptions& options)
    : options_(options),
      in_key_order_(options.sort_target == SortTarget::kKey &&
                    options.sort_order != SortOrder::kDescend),
      compares_values_(options.sort_target == SortTarget::kValue),
      limit_(options.limit > 0 ? static_cast<uint64_t>(options.limit) : UINT64_MAX),
      first_keys_(options.sort_order == SortOrder::kNone && !options.has_filters()),
      may_stop_(options.limit > 0 && (first_keys_ || in_key_order_)) {}

bool GatheredPairs::Add(std::vector<Pair> pairs, const ReadBudget& budget) {
  for (Pair& pair : pairs) {
    if (options_.has_filters() && !Passes(options_, *DecodeRecord(pair.record.view()))) continue;
    ++passed_;
    if (pair.read_now && !compares_values_) {
      // Its value is read again if it is part of the answer.
      pair.record = Bytes::Copy(RecordWithoutValue(pair.record.view()));
      pair.stub = true;
    }
    bytes_ += sizeof(Pair) + pair.record.size();
    pairs_.push_back(std::move(pair));
  }
  const bool too_many = pairs_.size() > kSparePairs && pairs_.size() - kSparePairs >= limit_;
  const uint64_t most = budget.bytes_left();
  if (!too_many && bytes_ <= most) return true;
  Prune();
  // With little room beside the best ones, it would pick them out again for each slice.
  return bytes_ <= (budget.limits().may_grow ? most - most / 8 : most);
}

std::vector<GatheredPairs::SortKey> GatheredPairs::SortKeys() const {
  std::vector<SortKey> keys(pairs_.size());
  for (size_t i = 0; i < keys.size(); ++i) {
    const auto fields = DecodeRecord(pairs_[i].record.view());
    ETCDD_CHECK(fields.has_value());
    keys[i].position = i;
    switch (options_.sort_target) {
      case SortTarget::kKey:
        keys[i].text = fields->key;
        break;
      case SortTarget::kValue:
        keys[i].text = fields->value;
        break;
      case SortTarget::kVersion:
        keys[i].number = fields->version;
        break;
      case SortTarget::kCreate:
        keys[i].number = fields->create_revision;
        break;
      case SortTarget::kMod:
        keys[i].number = fields->mod_revision;
        break;
    }
  }
  return keys;
}

bool GatheredPairs::Before(const SortKey& a, const SortKey& b) const {
  const bool descend = options_.sort_order == SortOrder::kDescend;
  const SortKey& low = descend ? b : a;
  const SortKey& high = descend ? a : b;
  if (low.number != high.number) return low.number < high.number;
  const int order = low.text.compare(high.text);
  return order != 0 ? order < 0 : a.position < b.position;
}

void GatheredPairs::Prune() {
  if (pairs_.size() <= limit_) return;
  std::vector<SortKey> keys = SortKeys();
  const auto end = keys.begin() + static_cast<std::ptrdiff_t>(limit_);
  std::nth_element(keys.begin(), end, keys.end(),
                   [this](const SortKey& a, const SortKey& b) { return Before(a, b); });
  keys.erase(end, keys.end());
  // What comes later is behind them in key order.
  std::sort(keys.begin(), keys.end(),
            [](const SortKey& a, const SortKey& b) { return a.position < b.position; });
  std::vector<Pair> best;
  best.reserve(keys.size());
  bytes_ = 0;
  for (const SortKey& key : keys) {
    best.push_back(std::move(pairs_[key.position]));
    bytes_ += sizeof(Pair) + best.back().record.size();
  }
  pairs_ = std::move(best);
}

std::vector<Pair> GatheredPairs::Take(bool* more) {
  *more = passed_ > limit_;
  Prune();
  if (in_key_order_) return std::move(pairs_);
  std::vector<SortKey> keys = SortKeys();
  std::sort(keys.begin(), keys.end(),
            [this](const SortKey& a, const SortKey& b) { return Before(a, b); });
  std::vector<Pair> sorted;
  sorted.reserve(keys.size());
  for (const SortKey& key : keys) sorted.push_back(std::move(pairs_[key.position]));
  return sorted;
}

}  // namespace etcdd::mvcc
