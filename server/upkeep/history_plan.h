#pragma once

// Decides how much history a leader discards early, because a member nears its quota. It keeps as
// much as fits, and never less than the minimum retention. auto_compactor.h carries that out.
//
// Plain values and pure functions.

#include <cstdint>
#include <deque>
#include <optional>
#include <vector>

#include "absl/time/time.h"

namespace etcdd::server {

// This member's store. The bytes are not compressed, so all members have the same.
struct HistoryUsage {
  int64_t revision = 0;
  int64_t compact_revision = 0;
  uint64_t all_bytes = 0;
  uint64_t history_bytes = 0;  // the part that a compaction at `revision` would free
  bool is_compacting = false;  // the sizes still count revisions that are discarded
};

// As that member has reported them.
struct MemberSize {
  uint64_t member_id = 0;
  uint64_t size_bytes = 0;
  uint64_t quota_bytes = 0;  // 0: none, or not known
};

// When the history was written, and how much of it.
class HistorySamples {
 public:
  struct Sample {
    absl::Duration at;
    int64_t revision = 0;
    uint64_t grown_bytes = 0;  // all growth of the history up to then
  };

  explicit HistorySamples(absl::Duration retention_min) : retention_min_(retention_min) {}

  // Requires: `now` does not fall from call to call.
  void Add(absl::Duration now, const HistoryUsage& usage);

  // Those that are at least the minimum retention old, the oldest first. They are thinned out, but
  // the newest is always there.
  const std::deque<Sample>& old() const { return old_; }
  // As of the last Add.
  absl::Duration now() const { return recent_.back().at; }
  uint64_t grown_bytes() const { return grown_bytes_; }
  const HistoryUsage& usage() const { return usage_; }

 private:
  const absl::Duration retention_min_;
  std::deque<Sample> old_;
  std::deque<Sample> recent_;
  uint64_t grown_bytes_ = 0;
  HistoryUsage usage_;
};

struct EarlyCompaction {
  int64_t revision = 0;
  MemberSize member;    // that needs it most
  absl::Duration kept;  // the least history that stays
};

// nullopt: no member nears its quota, or too little history is old enough.
std::optional<EarlyCompaction> DecideEarlyCompaction(const HistorySamples& samples,
                                                     const std::vector<MemberSize>& members);

}  // namespace etcdd::server
