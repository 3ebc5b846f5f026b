#pragma once

// The options of a benchmark run, with the defaults of the command line.

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace etcdd::bench::kubernetes {

inline constexpr size_t kApiServers = 3;
inline constexpr uint32_t kPageObjects = 500;

struct Plan {
  std::vector<std::string> endpoints;  // the objects are loaded through the first
  uint32_t nodes = 0;
  double seconds = 600;
  double compact_s = 300;
  double list_s = 300;
  double give_up_s = 20;
  std::optional<double> kill_at_s;
  double failover_s = 10;
  uint32_t slow_ms = 500;
  bool end_when_lost = false;
  bool wait = false;
};

}  // namespace etcdd::bench::kubernetes
