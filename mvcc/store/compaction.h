#pragma once

// The removal of superseded revisions after ScheduleCompaction, in small steps (KV-071..075).
//
//   while (true) {                                    // worker
//     std::unique_ptr<Batch> batch = backend->NewBatch();
//     absl::StatusOr<bool> more = compaction->Step(batch.get());
//     post to the loop: backend->Write(*batch);   // one thread at a time calls Write
//     if (!*more) break;
//     pause
//   }
//   compaction->Finish();
//
// Step never writes: the caller writes the batch where all other batches are written, before the
// next Step, and skips it when batch->count() is 0. Crash-safe at any point: only records go which
// no read at or above the compact revision can see; finishedCompactRev is in the last batch, and
// Open resumes when it is missing.
//
// Confined to one thread at a time (a worker); the store's own methods may run meanwhile.

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "mvcc/backend/view.h"
#include "mvcc/index/inventory.h"
#include "mvcc/index/key_slot.h"
#include "mvcc/store/hash_kv.h"

namespace etcdd::mvcc {

class StoreState;

class Compaction {
 public:
  ~Compaction();
  Compaction(const Compaction&) = delete;
  Compaction& operator=(const Compaction&) = delete;

  // Everything not needed at or above this revision goes.
  int64_t revision() const { return revision_; }

  // Does one bounded piece of work and puts its deletions into `batch`. True: call again.
  // An error comes from the backend.
  absl::StatusOr<bool> Step(Batch* batch);

  // Whether the next Step removes records. Those before it only read.
  bool removes_next() const { return phase_ == Phase::kRemove; }

  // Requires: Step said false and its batch was written. Publishes finished_compact_revision and
  // the hash (MAINT-029), and tells the backend about the garbage.
  void Finish();

  uint64_t removed() const { return garbage_next_; }

 private:
  friend class Store;
  Compaction(StoreState* state, int64_t revision, int64_t previous_revision, bool keep_hash);

  // Prunes the index a little way on; true: there is more.
  bool PruneSlice(std::vector<KeyRevision>* found);
  absl::StatusOr<bool> HashStep();
  bool RemoveStep(Batch* batch);

  StoreState* const state_;
  const int64_t revision_;
  const int64_t previous_revision_;  // compact revision before this one
  const bool keep_hash_;

  // The deletions come together, behind the hash. Spread over its time they would be in many of the
  // backend's files, each of which then overlaps all others and has them written anew.
  enum class Phase : uint8_t { kPrune, kHash, kRemove, kWritten, kFinished };
  Phase phase_ = Phase::kPrune;
  std::string prune_from_;            // next key to prune
  std::vector<KeyRevision> garbage_;  // what pruning found; sorted when it is done
  size_t garbage_seen_ = 0;           // before it: passed by the hash
  size_t garbage_next_ = 0;           // before it: already in a batch
  uint64_t removed_bytes_ = 0;        // of the records in garbage_, about
  bool keep_any_ = false;             // some key has a revision that stays
  std::string hash_from_;             // next record to look at
  RevisionHasher hasher_;
  std::shared_ptr<DeferredHash> deferred_;  // instead of hasher_, unless null
  Inventory not_taken_off_;  // the removed records that the store's inventory still has
};

}  // namespace etcdd::mvcc
