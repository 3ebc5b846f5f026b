#pragma once

// The names with the most requests, bytes and time, out of any number of names. It is the
// Space-Saving algorithm (Metwally et al., 2005) for three measures at once. In each measure:
//
// - what was added for a name lies between `count` and `count + missed` of its entry;
// - `missed`, and what was added for a name without an entry, are at most floor();
// - floor() is at most a (kHeavyNames + 1)th of all that was added, and 0 while all names fit.
//
// All of this also holds after merges.
//
// Not thread-safe.

#include <array>
#include <cstddef>
#include <string>
#include <string_view>
#include <utility>

#include "absl/container/flat_hash_map.h"

namespace etcdd::top {

enum Measure : size_t { kRequests, kBytes, kMicroseconds, kMeasures };
using Amount = std::array<double, kMeasures>;

// When the sketch evicts names, it keeps this many of the largest for each measure.
inline constexpr size_t kHeavyNames = 64;
inline constexpr size_t kNamesMax = (kMeasures + 1) * kHeavyNames;

class Sketch {
 public:
  struct Entry {
    Amount count{};
    Amount missed{};    // may have been added before the name got this entry
    Amount variance{};  // of `count`, from sampling
  };
  using Entries = absl::flat_hash_map<std::string, Entry>;

  Sketch() = default;
  Sketch(Entries entries, const Amount& floor) : entries_(std::move(entries)), floor_(floor) {}

  // Adds `weight` times `amount`. The weight is the sampler's.
  void Add(std::string_view name, const Amount& amount, double weight);
  void Merge(const Sketch& other);

  // At most kNamesMax.
  const Entries& entries() const { return entries_; }
  const Amount& floor() const { return floor_; }

 private:
  void DropLightNames();

  Entries entries_;
  Amount floor_{};  // only grows
};

}  // namespace etcdd::top
