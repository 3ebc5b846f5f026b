#pragma once

// Decides how much history to discard early, because a member nears its quota or the end of its
// memory for keys. It keeps as much as fits, and never less than the minimum retention.
// auto_compactor.h carries that out.
//
// Plain values and pure functions.

#include <cstdint>
#include <optional>
#include <vector>

#include "absl/time/time.h"
#include "server/upkeep/history_samples.h"

namespace etcdd::server {

// As that member has reported them.
struct MemberSize {
  uint64_t member_id = 0;
  uint64_t size_bytes = 0;   // 0: this and the quota are not known at present
  uint64_t quota_bytes = 0;  // 0: none
  // It accepts new keys while keys and leases take less memory. 0: always; nullopt: not known.
  std::optional<uint64_t> key_bytes_max = std::nullopt;
};

// One limit of one member that history can fill.
struct HistoryLimit {
  enum class Kind : uint8_t { kQuota, kKeyMemory };
  Kind kind = Kind::kQuota;
  uint64_t member_id = 0;
  uint64_t limit_bytes = 0;
  uint64_t used_bytes = 0;
  // limit_bytes as HistoryUsage counts, which is without compression.
  double capacity_bytes = 0;
};

// Returns the limits of `members`. What is not known of a member stays as in `earlier`, so that the
// history still fits when that member comes back.
std::vector<HistoryLimit> UpdateLimits(const std::vector<HistoryLimit>& earlier,
                                       const std::vector<MemberSize>& members,
                                       const HistoryUsage& usage);

// A follower begins later than the leader. So it acts only if the leader does not, for example
// because the leader is new and does not know the age of the history.
enum class CompactorRole : uint8_t { kLeader, kFollower };

struct EarlyCompaction {
  int64_t revision = 0;
  HistoryLimit limit;   // that needs it most
  absl::Duration kept;  // the least history that stays
};

// nullopt: no member nears a limit, or too little history is old enough.
std::optional<EarlyCompaction> DecideEarlyCompaction(const HistorySamples& samples,
                                                     const std::vector<HistoryLimit>& limits,
                                                     CompactorRole role);

}  // namespace etcdd::server
