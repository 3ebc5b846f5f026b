#pragma once

// Keys, values and options of reads, drawn from a seed.

#include <cstdint>
#include <memory>
#include <string>

#include "mvcc/read_options.h"
#include "server/base/random.h"
#include "tests/mvcc/store_fixture.h"

namespace etcdd::mvcc {

class RandomRequests {
 protected:
  explicit RandomRequests(uint64_t seed) : random_(base::NewSeededRandom(seed)) {}

  uint64_t Pick(uint64_t bound) { return random_->Uniform(bound); }
  bool Chance(uint64_t percent) { return Pick(100) < percent; }

  std::string Key() {
    const uint64_t n = Pick(key_count_);
    // Keys that are prefixes of each other, zero bytes and high bytes included.
    if (n % 7 == 0) return std::string(1 + n / 7 % 4, 'a');
    if (n % 7 == 1) return std::string("a") + std::string(n / 7 % 3, '\0');
    if (n % 7 == 2) return std::string("\xff", 1) + static_cast<char>(n);
    return "key" + std::to_string(n);
  }
  std::string RangeEnd(const std::string& key) {
    switch (Pick(5)) {
      case 0:
        return kZeroByte;
      case 1:
        return Key();
      case 2:
        return key + "\xff";
      default:
        return {};
    }
  }
  std::string Value() {
    return std::string(Pick(4) == 0 ? Pick(200) : Pick(6), 'v') + std::to_string(Pick(10));
  }

  RangeOptions RandomOptions(const std::string& key, const std::string& end, int64_t newest) {
    RangeOptions o{.key = key, .range_end = end};
    const auto around = [&] {
      return static_cast<int64_t>(Pick(static_cast<uint64_t>(newest + 3)));
    };
    if (Chance(40)) o.limit = static_cast<int64_t>(Pick(12)) - 1;
    o.count_only = Chance(10);
    o.keys_only = Chance(20);
    if (Chance(40)) {
      o.sort_order = static_cast<SortOrder>(Pick(3));
      o.sort_target = static_cast<SortTarget>(Pick(5));
    }
    if (Chance(10)) o.min_mod_revision = around();
    if (Chance(10)) o.max_mod_revision = around() - 1;
    if (Chance(10)) o.min_create_revision = around();
    if (Chance(10)) o.max_create_revision = around() - 1;
    return o;
  }

  const std::unique_ptr<base::Random> random_;
  uint64_t key_count_ = 1;
};

}  // namespace etcdd::mvcc
