#pragma once

// Records when a member had which revision, and how much history had been written by then. Ages
// come from the steady clock of running processes only, so an age is never too high: the time
// between Encode and Restore does not count.
//
// Plain values.

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "absl/time/time.h"

namespace etcdd::server {

// Replaced values and deletions.
struct HistorySize {
  uint64_t bytes = 0;  // not compressed
  uint64_t index_bytes = 0;
};

// This member's store. All members have about the same figures.
struct HistoryUsage {
  int64_t revision = 0;
  int64_t compact_revision = 0;
  uint64_t all_bytes = 0;      // not compressed
  HistorySize history;         // the part of all_bytes and index_bytes that compactions can free
  uint64_t index_bytes = 0;    // the memory of all keys and their revisions
  uint64_t lease_bytes = 0;    // the memory of leases, which counts against the same limit
  bool is_compacting = false;  // the sizes still count revisions that are discarded
};

// Above so many samples that are old enough for a compaction, the least useful one is dropped.
inline constexpr size_t kOldSamplesMax = 256;

class HistorySamples {
 public:
  struct Sample {
    absl::Duration at;  // the store had `revision` then, or earlier
    int64_t revision = 0;
    HistorySize written;  // only differences have a meaning; never less than in an earlier sample
  };

  explicit HistorySamples(absl::Duration retention_min) : retention_min_(retention_min) {}

  // Requires: `now` does not fall from call to call.
  void Add(absl::Duration now, const HistoryUsage& usage);

  // The samples after the compact revision that are at least the minimum retention old, the oldest
  // first. Valid until the next Add.
  std::span<const Sample> old() const;
  // About what a compaction at the sample's revision frees.
  HistorySize FreedAt(const Sample& sample) const;
  // As of the last Add.
  absl::Duration now() const { return now_; }
  const HistoryUsage& usage() const { return usage_; }

  // The text stops changing once the newest revision is older than the minimum retention.
  // Requires: Add was called.
  std::string Encode() const;
  // Takes the samples of an earlier process. Returns false, and takes none, if the text is not
  // valid or names a revision after the store's `revision`. Requires: Add was not called.
  bool Restore(std::string_view text, absl::Duration now, int64_t revision);

 private:
  void DropCompacted(int64_t compact_revision);
  void DropLeastUseful();

  const absl::Duration retention_min_;
  // Revisions ascend strictly. The first one stands for the compact revision, and has no age.
  std::vector<Sample> samples_;
  absl::Duration now_;
  HistoryUsage usage_;
};

}  // namespace etcdd::server
