#pragma once

// Estimates a quantile, such as the p99 latency, of only those values that a set of histograms has
// recorded since the previous estimate.

#include <cstddef>
#include <cstdint>
#include <optional>
#include <utility>
#include <vector>

#include "server/base/check.h"
#include "server/base/metrics.h"

namespace etcdd::server {

class RecentQuantile {
 public:
  // Requires: there is a histogram; all have the same bounds, and outlive this object.
  RecentQuantile(std::vector<const base::Histogram*> histograms, double quantile)
      : histograms_(std::move(histograms)), quantile_(quantile) {
    ETCDD_CHECK(!histograms_.empty());
    seen_.resize(histograms_.front()->bounds().size() + 1);
  }

  // Returns the quantile of the values since the last call, or nullopt if there were none. As in
  // Prometheus, it is interpolated linearly within its bucket, and is at most the highest bound.
  std::optional<double> Take() {
    std::vector<uint64_t> added(seen_.size());
    uint64_t total = 0;
    for (size_t i = 0; i < seen_.size(); ++i) {
      uint64_t count = 0;
      for (const base::Histogram* histogram : histograms_) count += histogram->count(i);
      added[i] = count - std::exchange(seen_[i], count);
      total += added[i];
    }
    if (total == 0) return std::nullopt;
    const std::vector<double>& bounds = histograms_.front()->bounds();
    double rank = quantile_ * static_cast<double>(total);
    for (size_t i = 0; i < bounds.size(); ++i) {
      const auto count = static_cast<double>(added[i]);
      const double low = i == 0 ? 0 : bounds[i - 1];
      if (rank <= count) return low + (bounds[i] - low) * rank / count;
      rank -= count;
    }
    return bounds.back();
  }

 private:
  const std::vector<const base::Histogram*> histograms_;
  const double quantile_;       // above 0, at most 1
  std::vector<uint64_t> seen_;  // for each bucket
};

}  // namespace etcdd::server
