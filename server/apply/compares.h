#pragma once

// The compares of a Txn (KV-040 to KV-043). Those over ranges of keys, however many, share one pass
// that looks at each key once:
//
//   RangeCompares compares;
//   const size_t one = compares.Add(compare);
//   ETCDD_RETURN_IF_ERROR(compares.Run(txn, [&] { return compares.Fails(one); }));
//   const bool holds = !compares.Fails(one);
//
// The ends of all ranges divide the keys into segments. Of each segment the pass keeps, for each
// target, the lowest and the highest place that its keys have among the numbers and values asked
// for. So a key costs as much for a thousand compares as for one.
//
// Confined to one thread. The requests must outlive the objects.

#include <array>
#include <cstddef>
#include <cstdint>
#include <string_view>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "mvcc/read_options.h"
#include "mvcc/store/store_txn.h"

namespace etcdserverpb {
class Compare;
}

namespace etcdd::apply {

// Whether it is true for a key in this state.
bool Holds(const etcdserverpb::Compare& compare, const mvcc::KeyState& state);

// Whether the answer is the same for all keys that exist: then one of a range tells of all.
bool IsAlikeForAll(const etcdserverpb::Compare& compare);

class RangeCompares {
 public:
  // Requires: the compare has a range_end and is not alike for all. Returns its number.
  size_t Add(const etcdserverpb::Compare& compare);

  // Looks at the keys of all ranges in the state of `txn`. `enough` is asked now and then and may
  // end the pass before. Once, after all calls of Add.
  absl::Status Run(const mvcc::ReadTxn& txn, absl::FunctionRef<bool()> enough);
  // All keys have been looked at.
  bool complete() const { return complete_; }

  // Whether the compare is false, as far as is known by now. For `enough` as well.
  bool Fails(size_t number) const;

 private:
  static constexpr size_t kTargets = 5;
  // Among the numbers or values asked for, ascending: 2 i + 1 is that of the one at i, 2 i is
  // between it and the one before.
  using Place = uint32_t;

  struct Ranged {
    const etcdserverpb::Compare* compare;
    size_t target;
    Place place = 0;   // of what it asks for
    size_t begin = 0;  // segments
    size_t end = 0;
  };
  // Of the keys of one segment or several.
  struct Extremes {
    Extremes();
    void Add(size_t target, Place place);
    void Add(const Extremes& others);
    bool any() const { return any_; }

    std::array<Place, kTargets> lowest;
    std::array<Place, kTargets> highest;
    bool any_ = false;
  };

  void Divide();
  void SortWhatIsAskedFor();
  Place PlaceOf(size_t target, const mvcc::KeyState& state) const;
  void Look(size_t segment, const mvcc::KeyState& state);
  void SumUp();
  Extremes Over(const Ranged& ranged) const;
  bool HasEqual(const Ranged& ranged) const;

  std::vector<Ranged> compares_;
  std::vector<size_t> targets_;                         // that are asked for
  std::array<std::vector<int64_t>, kTargets> numbers_;  // asked for, ascending
  std::vector<std::string_view> values_;
  std::vector<std::string_view> borders_;  // where segments begin
  // A tree: the segments are the second half, and the node at i sums up those at 2 i and 2 i + 1.
  std::vector<Extremes> extremes_;
  // By target and number or value asked for: the segments with a key that has it, ascending.
  std::array<std::vector<std::vector<size_t>>, kTargets> equal_;
  bool complete_ = false;
};

}  // namespace etcdd::apply
