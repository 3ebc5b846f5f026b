#pragma once

// Keeps history for a read that comes later: compactions that begin while a hold is alive leave
// what a read at its revision, or above it, sees. One that runs already was accepted before and
// removes nothing of it.
//
// Thread-safe. Must not outlive the store.

#include <cstdint>

namespace etcdd::mvcc {

class StoreState;

class HistoryHold {
 public:
  // Requires: no compaction beyond the revision has begun when this returns.
  HistoryHold(StoreState* state, int64_t revision);
  ~HistoryHold();
  HistoryHold(const HistoryHold&) = delete;
  HistoryHold& operator=(const HistoryHold&) = delete;

  // False once the store's content was replaced (Store::Restore): the new one may lack this
  // history. Requires: the caller has the store's lock.
  bool holds() const;

 private:
  StoreState* const state_;
  const int64_t revision_;
  uint64_t load_;  // of the store's content
};

}  // namespace etcdd::mvcc
