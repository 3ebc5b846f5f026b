#pragma once

// What Store, its transactions, Compaction and HashKv share. Internal to mvcc; the contract is in
// store.h.
//
// Three revisions: `visible` (what readers see) <= `latest` (after the last transaction of the open
// batch) <= `index_revision` (the running transaction's changes included). The index always holds
// the newest state; a reader looks at the newest revision of a key that is not above the one it is
// pinned to. Between a change and FinishBatch two small tables make that cheap: the records that
// were superseded in this batch, and what the batch did to the number of live keys.
// While writes are held, a third table has the records that the backend lacks.

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <deque>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/container/flat_hash_map.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/synchronization/mutex.h"
#include "absl/types/span.h"
#include "mvcc/backend/view.h"
#include "mvcc/event.h"
#include "mvcc/index/index_journal.h"
#include "mvcc/index/inventory.h"
#include "mvcc/index/tree_index.h"
#include "mvcc/lease_attacher.h"
#include "mvcc/revision.h"
#include "mvcc/store/deferred_delete.h"
#include "mvcc/store/hash_kv.h"
#include "mvcc/store/page_counts.h"
#include "mvcc/store/store.h"
#include "mvcc/store/visible_backend.h"
#include "server/base/bytes.h"

namespace etcdd::mvcc {

inline constexpr std::string_view kScheduledCompactKey = "scheduledCompactRev";
inline constexpr std::string_view kFinishedCompactKey = "finishedCompactRev";
inline constexpr size_t kCompactionHashesMax = 10;

// The exclusive lock is held for at most this many deletions at a time.
inline constexpr size_t kDeletesPerLock = 64;

// A change of one key as the index saw it.
struct IndexChange {
  KeyRevision revision;
  base::Bytes record;     // the new one; of a deletion: key and mod revision
  bool had_pair = false;  // there was a live pair before
  KeyRevision old_revision;
  base::Bytes old_record;  // of the live pair before; a stub when !old_resident
  bool old_resident = false;
  base::Bytes swept_record;  // of a put: the pair that it has deleted ahead of a sweep
};

// A compaction that was accepted and whose removal is not finished.
struct PendingCompaction {
  int64_t revision = -1;
  int64_t previous_revision = -1;
  bool keep_hash = false;
};

// Large values leave memory first. Each frees much, for about the same cost of a later read.
inline bool IsLarge(std::string_view record) {
  constexpr size_t kLargeBytes = 4 << 10;
  return record.size() > kLargeBytes && SplitValue(record).value_bytes >= kLargeBytes;
}

// The heap that the records of live keys take, of those whose values are in memory.
struct ResidentBytes {
  uint64_t all = 0;
  uint64_t large = 0;

  void Add(std::string_view record) {
    all += HeapBytes(record.size());
    if (IsLarge(record)) large += HeapBytes(record.size());
  }
  void Remove(std::string_view record) {
    all -= HeapBytes(record.size());
    if (IsLarge(record)) large -= HeapBytes(record.size());
  }
};

// A stored pair in the form record.h promises; DataLoss when it is not the pair of that revision.
absl::StatusOr<base::Bytes> NormalRecord(std::string_view stored, Revision revision);

// What a backend holds, read and indexed, before it becomes a store's content.
class StoreContent {
 public:
  // On any thread. Keeps up to `resident_bytes_max` of values, if it has to read them.
  static absl::StatusOr<std::unique_ptr<StoreContent>> Read(std::shared_ptr<Backend> backend,
                                                            uint64_t full_scan_bytes_max,
                                                            uint64_t resident_bytes_max,
                                                            uint64_t room_bytes = UINT64_MAX);

  std::shared_ptr<VisibleBackend> backend;
  std::unique_ptr<TreeIndex> index;
  int64_t revision = 1;  // KV-001
  int64_t finished_compact = -1;
  int64_t scheduled_compact = -1;
  ResidentBytes resident;
  uint64_t evicted = 0;
  uint64_t stub_bytes = 0;
  std::vector<KeyRevision> orphans;
  Inventory inventory;
  std::vector<std::pair<int64_t, base::Bytes>> leased;  // lease id, record of a live key
  IndexedState indexed;

 private:
  absl::Status ReadIndex(const View& view);
  absl::Status ReadKeyBucket(const View& view, uint64_t resident_bytes_max, uint64_t room_bytes);
};

class StoreState {
 public:
  // Of no use before Load.
  StoreState(LeaseAttacher* leases, const StoreOptions& options)
      : options_(options), leases_(leases), resident_bytes_max_(options.resident_bytes_max) {}

  // Newest state of the key: exclusive lock inside.
  IndexChange ApplyPut(std::string_view key, std::string_view value, int64_t lease, Revision rev);
  // Makes room for so many more deletions in the open batch, if they are most of it.
  void ExpectDeletes(uint64_t count) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  // Deletes the key, if it is alive: then it appends to `changes`.
  void ApplyDelete(std::string_view key, Revision rev, std::vector<IndexChange>* changes)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  // The same with the keys from `*next` on and below `end` (empty: no end), a bounded number of
  // them, each with the next sub revision. True: there may be more, from `*next` on.
  bool ApplyDeletes(std::string* next, std::string_view end, Revision first,
                    std::vector<IndexChange>* changes) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);

  // --- Sweeps (store_sweep.cc) ---
  bool holds_writes() const { return held_above_.load(std::memory_order_relaxed) != INT64_MAX; }
  // The newest revision that is visible and in the backend.
  int64_t StoredRevision() const ABSL_SHARED_LOCKS_REQUIRED(mu_) {
    return std::min(visible_, held_above_.load(std::memory_order_relaxed));
  }
  // The sweep that covers the key; null if none does.
  DeferredDelete* DeferredDeleteOf(const KeySlot& slot) const ABSL_SHARED_LOCKS_REQUIRED(mu_);
  // Whether a sweep has still to pass a part of the span.
  bool IsSwept(const KeySpan& span) const ABSL_SHARED_LOCKS_REQUIRED(mu_);
  // These three tell the newest state.
  bool IsAlive(const KeySlot& slot) const ABSL_SHARED_LOCKS_REQUIRED(mu_) {
    return !slot.dead() && (deferred_deletes_.empty() || DeferredDeleteOf(slot) == nullptr);
  }
  uint64_t LiveKeys() const ABSL_SHARED_LOCKS_REQUIRED(mu_);
  Usage UsageOf(const KeySpan& span) const ABSL_SHARED_LOCKS_REQUIRED(mu_);
  // The deletion takes effect, with the sub revisions from `first` on.
  void BeginSweep(std::unique_ptr<DeferredDelete> deferred, Revision first);
  // Appends the pairs that it deletes to `deleted`.
  void SweepSlice(DeferredDelete* deferred, size_t keys_max, std::vector<base::Bytes>* deleted)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  // Takes a deleted pair off its lease. Without the lock.
  void Detach(const base::Bytes& record) const;

  // Takes records just read from the backend back into memory, if nobody holds the lock.
  void TryAdmit(const std::vector<std::pair<Revision, base::Bytes>>& records);
  // Takes those of them that are current and not resident; `touch`: as if they were read just now.
  void AdmitLocked(absl::Span<const std::pair<Revision, base::Bytes>> records, bool touch)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  // Drops values until the limit is met, passing no more than `keys_max` keys. True: more is to be
  // dropped, and can be.
  bool Evict(uint64_t keys_max);

  // Replaces everything by `content`, which takes over what was there.
  void Load(StoreContent* content);

  void CheckInvariants() const;

  // Fixed after construction.
  const StoreOptions options_;
  LeaseAttacher* const leases_;

  mutable absl::Mutex mu_;
  std::shared_ptr<VisibleBackend> backend_ ABSL_GUARDED_BY(mu_);
  std::unique_ptr<TreeIndex> index_ ABSL_GUARDED_BY(mu_) = std::make_unique<TreeIndex>();
  int64_t visible_ ABSL_GUARDED_BY(mu_) = 1;
  int64_t visible_compact_ ABSL_GUARDED_BY(mu_) = -1;
  uint64_t visible_keys_ ABSL_GUARDED_BY(mu_) = 0;  // live at `visible_`
  int64_t index_revision_ ABSL_GUARDED_BY(mu_) = 1;
  // Records replaced or deleted in the open batch, whole, by the revision that did it: ascending.
  std::vector<std::pair<Revision, base::Bytes>> superseded_ ABSL_GUARDED_BY(mu_);
  // Record (for its key) and +1 or -1 per key that came to life or died in the open batch. A sweep
  // has one entry for all its keys.
  std::vector<std::pair<base::Bytes, int64_t>> live_changes_ ABSL_GUARDED_BY(mu_);
  // Oldest first. The rest of one overlaps that of another only if both go by name.
  std::vector<std::unique_ptr<DeferredDelete>> deferred_deletes_ ABSL_GUARDED_BY(mu_);
  // All that was put since HoldWrites, by its own revision: ascending.
  std::deque<std::pair<Revision, base::Bytes>> unwritten_ ABSL_GUARDED_BY(mu_);
  ResidentBytes resident_ ABSL_GUARDED_BY(mu_);
  uint64_t evicted_ ABSL_GUARDED_BY(mu_) = 0;  // live keys that are not resident
  // Heap that all records would take without their values: with the tree, what has to fit.
  uint64_t stub_bytes_ ABSL_GUARDED_BY(mu_) = 0;
  std::string clock_hand_ ABSL_GUARDED_BY(mu_);       // next key the eviction looks at
  uint64_t passed_in_vain_ ABSL_GUARDED_BY(mu_) = 0;  // keys since a value was dropped
  PendingCompaction pending_compaction_ ABSL_GUARDED_BY(mu_);
  // Records the backend holds and the index does not know, to go with the next compaction.
  std::vector<KeyRevision> orphans_ ABSL_GUARDED_BY(mu_);
  // What compactions removed that were given up before their end.
  Inventory removed_early_ ABSL_GUARDED_BY(mu_);
  std::deque<HashKvResult> compaction_hashes_ ABSL_GUARDED_BY(mu_);
  // Of the last compaction, until it is asked for or the next one begins.
  std::shared_ptr<const DeferredHash> deferred_hash_ ABSL_GUARDED_BY(mu_);
  int64_t finished_compact_ ABSL_GUARDED_BY(mu_) = -1;
  // The highest revision up to which a compaction may have removed something.
  int64_t begun_compact_ ABSL_GUARDED_BY(mu_) = -1;
  // The highest revision up to which a compaction has pruned the whole index.
  int64_t pruned_compact_ ABSL_GUARDED_BY(mu_) = -1;
  // Without knows_sizes_, the index may lack the sizes of values between these two.
  Revision measured_below_ ABSL_GUARDED_BY(mu_);
  int64_t loaded_revision_ ABSL_GUARDED_BY(mu_) = 1;
  std::multiset<int64_t> held_ ABSL_GUARDED_BY(mu_);    // HistoryHold
  uint64_t loads_ ABSL_GUARDED_BY(mu_) = 0;             // how often the content was replaced
  bool index_is_written_ ABSL_GUARDED_BY(mu_) = false;  // an IndexWriter is alive

  PageCounts page_counts_;

  // Copies of the visible revisions for readers without the lock.
  std::atomic<int64_t> visible_copy_{1};
  std::atomic<int64_t> visible_compact_copy_{-1};

  std::atomic<bool> knows_sizes_{true};  // changes under mu_
  // The backend may lack later revisions; INT64_MAX unless writes are held. Changes under mu_.
  std::atomic<int64_t> held_above_{INT64_MAX};
  std::atomic<bool> reads_ended_{false};
  std::atomic<uint64_t> resident_bytes_max_;

  // Confined to the loop.
  EventObserver* observer_ = nullptr;
  Store::ReplacedListener on_replaced_;  // may be null
  Store::SweptListener on_swept_;        // may be null
  size_t sweeps_begun_ = 0;              // since HoldWrites
  std::vector<Tombstones> swept_;        // of finished sweeps, oldest first
  Batch* batch_ = nullptr;
  bool make_events_ = false;    // in the open batch
  bool writes_hidden_ = false;  // of the open batch, by backend_
  bool txn_open_ = false;
  // For the events of the open transaction, by the sub revision of a creation: the earlier change
  // of its key whose event has the pair from before the transaction.
  absl::flat_hash_map<int64_t, int64_t> deleted_before_;
  int64_t latest_ = 1;
  int64_t latest_compact_ = -1;
  PendingCompaction accepted_;  // in the open batch; revision -1: none
  std::vector<RevisionEvents> queued_events_;
  // Emptied tables of the batch before, whose memory the next one uses.
  decltype(superseded_) spare_superseded_;
  decltype(live_changes_) spare_live_changes_;
  std::string revision_key_;  // scratch
  IndexJournal journal_;
  // Of the key bucket, as if the compaction under way had not begun, and the last one taken off.
  Inventory inventory_;
  int64_t inventory_compact_ = -1;

  // Scans leave an eighth to what clients ask for by key, and so evict nothing.
  bool HasRoom() const ABSL_SHARED_LOCKS_REQUIRED(mu_) {
    return resident_.all < resident_bytes_max_ - resident_bytes_max_ / 8;
  }

 private:
  void DeleteAt(TreeIndex::Path* path, Revision rev, std::vector<IndexChange>* changes)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  // Gives a live key its tombstone; returns the record that it had.
  base::Bytes Bury(TreeIndex::Path* path, Revision rev) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  // Books a change that was made while writes are held.
  void NoteHeld(const IndexChange& change) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  void SweepKey(DeferredDelete* deferred, TreeIndex::Path* path, std::vector<base::Bytes>* deleted)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  // Passes some of `*keys_left` keys; what it frees is to be released after the lock.
  void EvictSlice(uint64_t* keys_left, std::vector<base::Bytes>* freed)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  // Two rounds without success: the first one takes the marks of use away.
  bool CanEvict() const ABSL_SHARED_LOCKS_REQUIRED(mu_) {
    return resident_.all > resident_bytes_max_ && passed_in_vain_ <= 2 * index_->size();
  }
};

}  // namespace etcdd::mvcc
