#pragma once

// Random numbers as an interface. The daemon seeds from the system, tests from a number.
// Confined to its owner's strand.

#include <cstdint>
#include <memory>

namespace etcdd::base {

// The finisher of SplitMix64. Stored digests depend on it.
inline uint64_t MixBits(uint64_t x) {
  x = (x ^ (x >> 30)) * 0xbf58476d1ce4e5b9;
  x = (x ^ (x >> 27)) * 0x94d049bb133111eb;
  return x ^ (x >> 31);
}

class Random {
 public:
  virtual ~Random() = default;
  virtual uint64_t Next() = 0;
  // Uniform in [0, bound). Requires: bound > 0.
  uint64_t Uniform(uint64_t bound) { return Next() % bound; }
};

// The same numbers for the same seed on every machine.
std::unique_ptr<Random> NewSeededRandom(uint64_t seed);
// From the kernel's generator; cannot be guessed, so it is fit for tokens.
std::unique_ptr<Random> NewSystemRandom();

}  // namespace etcdd::base
