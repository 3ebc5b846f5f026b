#pragma once

// The load statistics of one time interval, for one member or merged from several.
//
// Not thread-safe.

#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "proto/top.pb.h"
#include "server/metrics/top/sketch.h"

namespace etcdd::top {

// kGroups counts keys by GroupOf (names.h). The order is part of the peer protocol.
enum Table : size_t { kCallers, kConnections, kPrefixes, kGroups, kKeys, kTables };

inline constexpr size_t kWatchersMax = 64;
inline constexpr size_t kHoldersMax = 64;

struct Summary {
  // Keeps the kWatchersMax that are furthest behind, in that order, and each of them once.
  void AddWatchers(const std::vector<v1::TopWatcher>& more);
  void Merge(const Summary& other);

  uint32_t seconds = 0;
  Amount total{};
  bool is_sampled = false;
  std::array<Sketch, kTables> tables;
  std::vector<v1::TopWatcher> watchers;
  std::vector<v1::TopHolder> holders;  // connections that hold the most memory now; unsorted
};

std::string EncodeSummary(uint64_t member_id, const Summary& summary);
// Returns nullopt if the bytes are not a summary of that member, or exceed a limit.
std::optional<Summary> ParseSummary(uint64_t member_id, std::string_view bytes);

}  // namespace etcdd::top
