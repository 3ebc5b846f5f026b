#pragma once

// Says which of two copies of a cluster's data is newer, and with which revision a new history
// begins. Failovers, restores, starts and `etcddutl doctor` all decide by these (ADR 0040).
//
// Values and pure functions.

#include <cstdint>
#include <optional>
#include <set>

namespace etcdd::membership {

// What a member or a timeline of the archive holds.
struct DataCopy {
  // Equal for copies of one raft log. A founding, a failover and a restore each begin a history.
  uint64_t history = 0;
  // The last entry. If its term is not known, `term` is 0 and `index` is that of a committed entry.
  uint64_t term = 0;
  uint64_t index = 0;
  uint64_t commit_index = 0;  // may be too low
  bool has_writes = true;     // false only if that is certain
  // The histories whose place this one has taken, as a log or the archive records it.
  std::set<uint64_t> replaced = {};
};

// kUnordered: each may have acknowledged writes that the other lacks, so an operator must choose.
enum class DataOrder : uint8_t { kOlder, kSame, kNewer, kUnordered };

// What `one` is, compared with `other`.
DataOrder CompareData(const DataCopy& one, const DataCopy& other);

// Adds `step` to `from`, once or as often as it takes to pass `highest` by more than `margin`.
// `highest` is the highest revision that any source shows; the margin covers writes that none
// shows. Returns nullopt if that leaves no step for later writes. Requires: step > 0.
std::optional<int64_t> NextRevision(int64_t from, int64_t step, int64_t highest, int64_t margin);

}  // namespace etcdd::membership
