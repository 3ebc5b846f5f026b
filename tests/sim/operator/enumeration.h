#pragma once

// Plays combinations, and prints those that fail. Each gets a copy of this process, so the past of
// an installation is played once, and a member that aborts ends only its own combination.

#include <cstddef>
#include <cstdint>
#include <vector>

#include "tests/sim/operator/combination.h"

namespace etcdd::sim {

struct EnumerationOptions {
  uint64_t seed = 1;  // of the delays and of the order of tasks
  // Only every so many combinations are played, from number `shard` on.
  size_t shards = 1;
  size_t shard = 0;
  bool stops_at_failure = false;
  bool is_verbose = false;
};

// Returns whether it has played some, and all of those have passed.
bool PlayCombinations(const std::vector<Combination>& all, const EnumerationOptions& options);

}  // namespace etcdd::sim
