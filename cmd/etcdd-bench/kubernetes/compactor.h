#pragma once

// Compacts as kube-apiserver does: a Txn on compact_rev_key notes a revision, and a later Compact
// removes what is older. Compact follows after half an interval, not a whole one. Otherwise a run
// of two intervals would end before anything was removed.
//
// Confined to the thread that made it.

#include <cstdint>

#include "cmd/etcdd-bench/kubernetes/connection.h"
#include "cmd/etcdd-bench/kubernetes/plan.h"

namespace etcdd::bench::kubernetes {

class Compactor {
 public:
  Compactor(Network* network, const Plan& plan);

  // Connects; after Begin it also sends what is due.
  void Tick(uint64_t now_ns);
  void Begin(uint64_t now_ns) { began_ns_ = now_ns; }

  // The store may have compacted up to here.
  int64_t revision() const { return compacted_revision_; }
  uint64_t compactions() const { return steps_ / 2; }
  // The planned time of the next step; UINT64_MAX if there is none.
  uint64_t OldestOpenTime() const;

 private:
  void NoteRevision();
  void Compact();
  absl::Status FinishStep();

  const uint64_t step_ns_;
  const uint64_t end_ns_;
  Connection connection_;
  uint64_t began_ns_ = UINT64_MAX;
  uint64_t steps_ = 0;  // finished; Txn and Compact by turns
  bool under_way_ = false;
  int64_t noted_revision_ = 0;
  int64_t compacted_revision_ = 0;
};

}  // namespace etcdd::bench::kubernetes
