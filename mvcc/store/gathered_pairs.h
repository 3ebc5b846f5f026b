#pragma once

// The pairs of a sorted or filtered answer (KV-022..026) while a range is walked. Of a request with
// a limit only the best ones are kept, so that the first ten of a million keys take the memory of
// some thousand. What must be kept counts against the limit of the read.
//
// Internal to mvcc; confined to the thread that reads.

#include <cstddef>
#include <cstdint>
#include <vector>

#include "mvcc/read_options.h"
#include "mvcc/store/range_reader.h"

namespace etcdd::mvcc {

class GatheredPairs {
 public:
  // `options` must outlive the object.
  explicit GatheredPairs(const RangeOptions& options);

  // Whether pairs need their values while they are gathered.
  bool compares_values() const { return compares_values_; }

  // Nothing that comes later can be part of the answer: KV-025.
  bool enough() const { return EnoughWith(0); }
  // The same if `more` further pairs are still being read.
  bool EnoughWith(size_t more) const {
    return (may_stop_ && passed_ > limit_) || (first_keys_ && may_stop_ && passed_ + more > limit_);
  }

  // Takes those that pass the filters. They come in the order of their keys. False: they would take
  // more memory than `budget` has left.
  bool Add(std::vector<Pair> pairs, const ReadBudget& budget);

  // Of those that are kept.
  uint64_t bytes() const { return bytes_; }

  // The answer, in its order. Those that are not in memory are stubs. `*more`: others passed the
  // filters as well. Once.
  std::vector<Pair> Take(bool* more);

 private:
  struct SortKey;

  std::vector<SortKey> SortKeys() const;
  // Equal ones stay in key order in both directions (KV-026).
  bool Before(const SortKey& a, const SortKey& b) const;
  // Drops all but the best.
  void Prune();

  const RangeOptions& options_;
  const bool in_key_order_;
  const bool compares_values_;
  const uint64_t limit_;
  const bool first_keys_;  // without an order only the first ones are looked at (KV-025)
  const bool may_stop_;
  std::vector<Pair> pairs_;  // in key order
  uint64_t bytes_ = 0;       // of pairs_
  uint64_t passed_ = 0;
};

}  // namespace etcdd::mvcc
