#pragma once

// Chooses the requests that the load statistics count, because counting one costs about as much as
// serving it. Under light load it chooses all; otherwise a few thousand a second at random, each
// with a weight that makes up for the skipped ones. A large or slow request gets more lots in the
// draw, so that it is not missed among many small ones.
//
// Not thread-safe.

#include <algorithm>
#include <cstdint>

#include "absl/time/time.h"

namespace etcdd::top {

inline constexpr absl::Duration kSamplerPeriod = absl::Milliseconds(250);
inline constexpr uint64_t kSamplesPerPeriod = 1000;

class Sampler {
 public:
  // Returns the request's weight, or 0 to skip the request. The expected value is 1.
  double Draw(uint64_t bytes, uint64_t nanoseconds) {
    const uint64_t lots = std::min(1 + bytes / kBytesPerLot + nanoseconds / kNsPerLot, kLotsMax);
    ++offers_;
    lots_ += lots;
    // Not base::Random: this one is inlined, and nobody gains by guessing it.
    state_ = state_ * 6364136223846793005U + 1442695040888963407U;
    if (((state_ >> 32) * interval_) >> 32 >= lots) return 0;
    const double weight = std::max(static_cast<double>(interval_) / static_cast<double>(lots), 1.0);
    Spend(1);
    return weight;
  }

  // Charges `samples` to this period's budget. When that is used up, the sampling rate halves.
  void Spend(uint64_t samples) {
    samples_left_ -= std::min(samples, samples_left_);
    if (samples_left_ > 0) return;
    interval_ = std::min(2 * interval_, kIntervalMax);
    samples_left_ = kSamplesPerPeriod / 8;
  }

  // Ends a period, and expects the same load in the next one.
  void EndPeriod() {
    interval_ = offers_ <= kSamplesPerPeriod ? 1 : lots_ / kSamplesPerPeriod + 1;
    interval_ = std::min(interval_, kIntervalMax);
    offers_ = 0;
    lots_ = 0;
    samples_left_ = kSamplesPerPeriod;
  }

  bool draws_all() const { return interval_ == 1; }

 private:
  static constexpr uint64_t kBytesPerLot = 4 << 10;
  static constexpr uint64_t kNsPerLot = 1 << 24;  // 17 ms
  static constexpr uint64_t kLotsMax = 4096;
  static constexpr uint64_t kIntervalMax = 1 << 24;

  uint64_t state_ = 0;
  uint64_t interval_ = 1;  // a lot wins with probability 1 / interval_
  // Of this period.
  uint64_t offers_ = 0;
  uint64_t lots_ = 0;
  uint64_t samples_left_ = kSamplesPerPeriod;  // until the interval doubles
};

}  // namespace etcdd::top
