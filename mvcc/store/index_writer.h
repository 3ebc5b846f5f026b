#pragma once

// Writes the index's base anew (index_records.h), in small steps beside the store's work, so that
// the next start has less to go through. Used as Compaction is:
//
//   std::unique_ptr<IndexWriter> writer = store->NewIndexWriter();   // loop
//   while (writer->Step(batch.get())) { ... write the batch ... }    // Step on a worker
//   writer->Finish(batch.get());                                     // loop; write it
//
// Changes made meanwhile are in the journal, whether or not a step has seen them. A writer that is
// let go of earlier leaves the former records in use.

#include <cstdint>
#include <string>

#include "mvcc/backend/view.h"

namespace etcdd::mvcc {

class StoreState;

class IndexWriter {
 public:
  ~IndexWriter();
  IndexWriter(const IndexWriter&) = delete;
  IndexWriter& operator=(const IndexWriter&) = delete;

  // Puts the next keys into `batch`. True: call again.
  bool Step(Batch* batch);
  // Requires: Step said false, and all batches were written.
  void Finish(Batch* batch);

  uint64_t keys() const { return keys_; }

 private:
  friend class Store;
  IndexWriter(StoreState* state, int64_t revision);

  // Appends keys under one lock. False: there are no more, or none while the store sweeps.
  bool AppendSlice(std::string* record);

  StoreState* const state_;
  const int64_t revision_;
  std::string next_key_;
  uint64_t records_ = 0;
  uint64_t keys_ = 0;
  bool walked_ = false;
};

}  // namespace etcdd::mvcc
