#pragma once

// Plans the removal of garbage, the deleted records that still take disk space (ADR 0030). It
// chooses the next RocksDB compaction, and says how urgent the cleanup is.
//
// A region is a group of neighbouring tables. It is rewritten when the share of it that must be
// copied is below the database's ratio of garbage to live data. So with little garbage only cheap
// rewrites run, and with as much garbage as live data nearly all do.
//
// Pure functions. Private to this folder.

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace etcdd::mvcc {

// A flush writes to level 0. Then records move to the last level, and deletions wait above it.
inline constexpr int kRecordsLevel = 6;

// A table file of the key bucket, together with its share of the blob files that it refers to.
struct TableState {
  int level = kRecordsLevel;
  uint64_t oldest_file = 0;  // the lowest number of these files
  uint64_t files = 1;
  // The first key that is not a deletion. A table of the last level has its first key here.
  std::optional<std::string> first_record = {};
  std::string last_key = {};
  std::vector<std::string> split_keys = {};  // where its references to another blob file begin
  bool has_deletions = false;

  uint64_t bytes = 0;
  uint64_t merge_bytes = 0;  // what a compaction writes if it leaves the blob files alone
  // These three parts of `bytes` do not overlap.
  uint64_t garbage_bytes = 0;           // a rewrite frees them
  uint64_t unmerged_garbage_bytes = 0;  // their deletions are still in level 0
  uint64_t pinned_garbage_bytes = 0;    // a view still needs them, or the table is kept
  // What a rewrite adds to the live bytes. In the loader's tables, large values compress with the
  // help of their neighbours. In blob files they do not.
  uint64_t growth_bytes = 0;
  bool is_kept = false;  // it must not be rewritten

  uint64_t live_bytes() const {
    return bytes - garbage_bytes - unmerged_garbage_bytes - pinned_garbage_bytes;
  }
};

struct CleanupState {
  std::vector<TableState> tables = {};  // ascending by last key
  uint64_t quota_bytes = 0;
  uint64_t disk_bytes = 0;  // what the disk can spare for a step
  // For a defragmentation: files up to this number must not keep any garbage.
  uint64_t defragment_up_to = 0;
};

struct CleanupStep {
  enum Kind {
    kMergeRecords,    // moves the range from level 0 to the last level; other deletions stay above
    kMergeDeletions,  // empties level 0, which holds only deletions
    kSplit,           // divides a table whose blob files are too much for one rewrite
    kRewrite,         // copies the live records of the range, and frees its garbage
  };
  Kind kind = kRewrite;
  std::string first = {};
  std::string last = {};               // inclusive
  std::vector<std::string> cuts = {};  // ascending; a new table begins at each of these keys
  uint64_t written_bytes = 0;
};

// How far the garbage is from its limit.
struct GarbagePressure {
  uint64_t limit_bytes = UINT64_MAX;
  uint64_t used_bytes = 0;

  // The share of background writes that is throttled in favour of the WAL. It falls from 1 to 0 as
  // the garbage nears its limit.
  double PacedShare() const;
  // As Backend::PutBytesPerSecondMax. Puts are slowed only when nothing is paced.
  uint64_t PutBytesPerSecondMax() const;
};

struct CleanupPlan {
  std::optional<CleanupStep> step;
  bool awaits_disk_space = false;  // a step is due that does not fit on the disk
  GarbagePressure pressure;        // none without a step: slower puts would not help
};

// The growth of loaded tables never raises the size above this. The rest is for clients' writes:
// an eighth, and at least `spare_bytes`.
inline uint64_t GrownBytesMax(uint64_t size_bytes_max, uint64_t spare_bytes = 0) {
  return std::min(size_bytes_max / 8 * 7, size_bytes_max - std::min(size_bytes_max, spare_bytes));
}

// Marks the tables that a rewrite would enlarge as kept, if the live data would otherwise exceed
// `grown_bytes_max`. Their garbage stays until all of their records are deleted, or the data fits.
// `newer_bytes` is the data that is not in `tables` yet.
void KeepGrowingTables(uint64_t grown_bytes_max, uint64_t newer_bytes,
                       std::vector<TableState>* tables);

CleanupPlan PlanCleanup(const CleanupState& state);

// The next step toward an empty level 0, whether it is due or not.
std::optional<CleanupStep> MergeStep(const CleanupState& state);

}  // namespace etcdd::mvcc
