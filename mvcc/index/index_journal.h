#pragma once

// Keeps the index's records (index_records.h) up with the store: every change of a key is gathered
// for the journal, and a later batch takes what has gathered. Until then a start reads those
// changes from the key bucket, so little may gather, in changes and in bytes of values.
//
// A store that is small, or was not written with such records, has none until IndexWriter has
// written its first base; nothing is gathered before.
//
// Confined to the loop.

#include <cstddef>
#include <cstdint>
#include <deque>
#include <string>
#include <string_view>
#include <vector>

#include "mvcc/backend/view.h"
#include "mvcc/index/index_records.h"

namespace etcdd::mvcc {

// The index's records as a start found them.
struct IndexedState {
  bool complete = false;  // the index was made from them; else they are all stale
  IndexHead head;
  std::deque<int64_t> journal;     // revisions of the journal's records behind the base
  std::string gathered;            // changes behind those, as AppendChange writes them
  uint64_t changes = 0;            // behind the base
  uint64_t journal_bytes = 0;      // of the records in `journal`
  std::vector<std::string> stale;  // names of records without use
};

class IndexJournal {
 public:
  void Reset(IndexedState state);

  // A change that the open batch makes; `record` is the new one, or key and revision of a deletion.
  void Add(std::string_view record, const KeyRevision& revision) {
    if (gathers_) Append(record, revision);
  }

  // Puts what has gathered into the batch, if it has `record_bytes`, or values behind it that a
  // start would have to read. `last` is the newest revision; all of its changes were added.
  void CutIfDue(size_t record_bytes, int64_t last, Batch* batch) {
    if (postponed_) return;
    if (gathered_.size() >= record_bytes || unread_bytes_ >= kUnreadBytesMax || !stale_.empty()) {
      Cut(last, batch);
    }
  }
  // Reserves a place for `changes` changes that are not known yet. Returns its offset in the result
  // of TakeRecord. No journal record may be cut until TakeRecord is called.
  size_t Postpone(uint64_t changes);
  // The record for `last`, without the postponed changes and not sealed: the caller completes it
  // and puts it into `batch`. Empty: no journal is kept.
  std::string TakeRecord(int64_t last, Batch* batch);

  // A compaction was accepted. It will remove deletions from the key bucket, and keys would come
  // back to life at the next start if the journal did not have these by then.
  void OnCompaction(int64_t last, int64_t compact_revision, Batch* batch);

  // The base is written anew, from the present index on.
  void BeginBase(int64_t last);
  // It has all its records: `batch` makes it the one that counts.
  void EndBase(int64_t last, uint64_t records, uint64_t keys, int64_t compact_revision,
               std::vector<KeyRevision> orphans, Batch* batch);

  // Gives up all records: they become stale, and a start reads the key bucket.
  void Drop();
  void DeleteStale(size_t count_max, Batch* batch);

  // Whether a start can use the records, and how many changes it would go through beside the base.
  bool complete() const { return complete_; }
  uint64_t changes() const { return changes_; }
  uint64_t base_keys() const { return head_.base_keys; }
  bool HasBaseAt(int64_t revision) const { return complete_ && head_.base_revision == revision; }
  // Of base and journal, about.
  uint64_t StoredBytes(uint64_t record_bytes) const {
    return head_.base_records * record_bytes + journal_bytes_;
  }
  // Whether the base lacks sizes, and one that begins at `last` would have other names.
  bool MayAddSizes(int64_t last) const { return !head_.has_sizes && last > head_.base_revision; }

 private:
  static constexpr uint64_t kUnreadBytesMax = 16 << 20;
  // Stale records leave in small numbers, so that no batch takes long for them.
  static constexpr size_t kStalePerBatch = 64;

  void Append(std::string_view record, const KeyRevision& revision);
  void RetireRecords(int64_t journal_end);
  void Cut(int64_t last, Batch* batch);
  void EndRecord(int64_t last, Batch* batch);

  bool gathers_ = false;
  bool complete_ = false;
  bool postponed_ = false;
  IndexHead head_;  // the stored one, when complete_
  int64_t base_begin_ = 0;
  uint64_t base_begin_changes_ = 0;  // changes_ at that time

  std::deque<int64_t> journal_;
  int64_t journal_end_ = 0;    // behind it the next record begins
  std::string gathered_;       // that record, but for its last part
  uint64_t unread_bytes_ = 0;  // a start would read from the key bucket for it
  uint64_t changes_ = 0;
  uint64_t journal_bytes_ = 0;  // since the newest base began
  std::vector<std::string> stale_;
};

}  // namespace etcdd::mvcc
