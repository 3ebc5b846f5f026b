#include "server/base/random.h"

#include <sys/random.h>

#include <array>
#include <cstddef>

#include "server/base/check.h"
#include "server/base/disk/descriptor.h"

namespace etcdd::base {
namespace {

// SplitMix64: 64 bits of state, full period, equal on every machine.
class SeededRandom final : public Random {
 public:
  explicit SeededRandom(uint64_t seed) : state_(seed) {}
  uint64_t Next() override { return MixBits(state_ += 0x9e3779b97f4a7c15u); }

 private:
  uint64_t state_;
};

// The kernel's generator, read in blocks: auth tokens come from here, so it must not be guessable.
class SystemRandom final : public Random {
 public:
  uint64_t Next() override {
    if (used_ == block_.size()) Refill();
    const uint64_t value = block_[used_];
    block_[used_++] = 0;
    return value;
  }

 private:
  void Refill() {
    // Up to 256 bytes come whole and uninterrupted once the pool is ready, getrandom(2).
    const ssize_t got = Retry([this] { return getrandom(block_.data(), sizeof block_, 0); });
    ETCDD_CHECK(got == static_cast<ssize_t>(sizeof block_));
    used_ = 0;
  }

  std::array<uint64_t, 32> block_{};
  size_t used_ = block_.size();
};

}  // namespace

std::unique_ptr<Random> NewSeededRandom(uint64_t seed) {
  return std::make_unique<SeededRandom>(seed);
}

std::unique_ptr<Random> NewSystemRandom() { return std::make_unique<SystemRandom>(); }

}  // namespace etcdd::base
