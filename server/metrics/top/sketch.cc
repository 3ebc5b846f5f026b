#include "server/metrics/top/sketch.h"

#include <algorithm>
#include <functional>
#include <vector>

#include "server/base/abseil.h"

namespace etcdd::top {

void Sketch::Add(std::string_view name, const Amount& amount, double weight) {
  auto found = entries_.find(Abseil(name));
  if (found == entries_.end()) {
    if (entries_.size() >= kNamesMax) DropLightNames();
    found = entries_.try_emplace(Abseil(name), Entry{.missed = floor_}).first;
  }
  Entry& entry = found->second;
  for (size_t m = 0; m < kMeasures; ++m) {
    entry.count[m] += weight * amount[m];
    // The estimate of Horvitz and Thompson.
    entry.variance[m] += weight * (weight - 1) * amount[m] * amount[m];
  }
}

void Sketch::Merge(const Sketch& other) {
  for (auto& [name, entry] : entries_) {
    if (other.entries_.contains(name)) continue;
    for (size_t m = 0; m < kMeasures; ++m) entry.missed[m] += other.floor_[m];
  }
  for (const auto& [name, theirs] : other.entries_) {
    Entry& entry = entries_.try_emplace(name, Entry{.missed = floor_}).first->second;
    for (size_t m = 0; m < kMeasures; ++m) {
      entry.count[m] += theirs.count[m];
      entry.missed[m] += theirs.missed[m];
      entry.variance[m] += theirs.variance[m];
    }
  }
  for (size_t m = 0; m < kMeasures; ++m) floor_[m] += other.floor_[m];
  if (entries_.size() > kNamesMax) DropLightNames();
}

// The floor rises no higher than kHeavyNames + 1 entries reach. That bounds it.
void Sketch::DropLightNames() {
  Amount light{};
  std::vector<double> most;
  most.reserve(entries_.size());
  for (size_t m = 0; m < kMeasures; ++m) {
    most.clear();
    for (const auto& [name, entry] : entries_) most.push_back(entry.count[m] + entry.missed[m]);
    std::nth_element(most.begin(), most.begin() + kHeavyNames, most.end(), std::greater<>());
    light[m] = most[kHeavyNames];
  }
  absl::erase_if(entries_, [&](const auto& named) {
    const Entry& entry = named.second;
    for (size_t m = 0; m < kMeasures; ++m) {
      if (entry.count[m] + entry.missed[m] > light[m]) return false;
    }
    for (size_t m = 0; m < kMeasures; ++m) {
      floor_[m] = std::max(floor_[m], entry.count[m] + entry.missed[m]);
    }
    return true;
  });
}

}  // namespace etcdd::top
