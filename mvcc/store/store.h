#pragma once

// The multi-version store: every change of a key gets a revision, the newest state and its history
// down to the compact revision can be read.
//
// Writing is a cycle on the loop, one per batch of committed entries:
//
//   std::unique_ptr<Batch> batch = backend->NewBatch();
//   store.BeginBatch(batch.get());
//   { WriteTxn txn = store.NewWriteTxn(); txn.Put(...); txn.End(); }   // one per entry
//   store.ScheduleCompaction(rev);                                     // a Compact entry
//   ... the caller adds its own records (consistent index, leases) to the same batch ...
//   backend->Write(*batch);
//   store.FinishBatch();   // the new revisions become visible, the observer hears of them
//
// Transactions of a batch see each other at once. Readers see a revision only after FinishBatch, so
// nothing they may need is still on its way to the backend.
//
// A deletion of many keys takes effect at once, and is swept into the index later
// (deferred_delete.h). The backend must get its entry together with all its tombstones, so writes
// are held meanwhile:
//
//   store.HoldWrites();
//   ... cycles as above, all with one batch that is not written; transactions may begin sweeps ...
//   while (store.SweepStep()) ... more such cycles ...
//   store.TakeTombstones(batch.get())();   // the task, and the write, on any thread
//   backend->Write(*batch);
//   store.ReleaseWrites();                 // once all that was applied is written
//
// Threads: methods under "loop" are confined to it. Methods under "any thread" are
// thread-safe. They hold the store's lock for one bounded slice at a time and never during I/O:
// reads share it, compactions and eviction take it alone. The observer and the lease attacher are
// called on the loop with no lock held. Another thread may write a long batch (HideWrites).

#include <algorithm>
#include <cstdint>
#include <functional>
#include <memory>
#include <string_view>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "mvcc/backend/view.h"
#include "mvcc/event.h"
#include "mvcc/index/inventory.h"
#include "mvcc/lease_attacher.h"
#include "mvcc/read_options.h"
#include "mvcc/store/compaction.h"
#include "mvcc/store/hash_kv.h"
#include "mvcc/store/index_writer.h"
#include "mvcc/store/store_txn.h"
#include "mvcc/store/value_prefetch.h"
#include "mvcc/usage.h"
#include "server/base/bytes.h"
#include "server/base/reply.h"
#include "server/base/strand.h"

namespace etcdd::mvcc {

class StoreContent;
class TreeIndex;
class StoreState;  // index and what belongs to it; internal

struct StoreOptions {
  // Encoded bytes of current pairs kept in memory; above it the least used ones are dropped and
  // read from the backend when asked for. Keys and revisions always stay in memory.
  uint64_t resident_bytes_max = uint64_t{4} << 30;
  // A start of a backend up to this size reads all of it and has the values in memory at once.
  // Above it the index has records of its own (IndexWriter), and values come when asked for.
  uint64_t full_scan_bytes_max = 256 << 20;
  // They are written anew after so many changes, or after half as many as there are keys.
  uint64_t index_changes_max = 1'000'000;
  size_t index_record_bytes = 64 << 10;
  // A reader holds the lock for at most this many keys and about this many bytes at a time.
  uint32_t read_slice_keys_max = 1000;
  uint32_t read_slice_bytes_max = 512 * 1024;
  // One compaction step removes at most this many records (KV-072) and looks at no more than
  // `compaction_step_scan_max`. The index is pruned under locks of at most about
  // `compaction_step_keys_max` keys with history each.
  uint32_t compaction_step_revisions_max = 1000;
  uint32_t compaction_step_scan_max = 10000;
  uint32_t compaction_step_keys_max = 500;
  // A compaction that leaves more keys and values than this hashes only what it removes.
  uint64_t whole_hash_bytes_max = 16 << 20;
  uint64_t quota_bytes = UINT64_MAX;  // decides whether the stored index is worth its disk space
  // So many sweeps may begin while writes are held once. A step passes so many keys.
  uint32_t sweeps_max = 128;
  uint32_t sweep_step_keys_max = 512;
};

// Sizes for metrics; moments in time, not consistent with each other.
struct StoreStats {
  uint64_t keys = 0;            // live keys at the newest visible revision
  uint64_t index_keys = 0;      // with the dead ones that still have history
  uint64_t index_bytes = 0;     // tree and histories, without the records
  // What has to be in memory: that, and the records without their values. As allocated, and so is
  // the next one.
  uint64_t key_bytes = 0;
  uint64_t resident_bytes = 0;  // whole records in memory, their keys included
  uint64_t evicted_values = 0;  // current pairs whose value is only in the backend
  // The part of key_bytes that compactions can free: deleted keys and old revisions.
  uint64_t compactable_bytes = 0;
  // The part of that in keys that the newest revision has deleted.
  uint64_t last_deletion_bytes = 0;

  // resident_bytes without the keys, which key_bytes counts too.
  uint64_t value_bytes() const {
    const uint64_t resident = keys - std::min(keys, evicted_values);
    const uint64_t of_key = index_keys == 0 ? 0 : (key_bytes - index_bytes) / index_keys;
    return resident_bytes - std::min(resident_bytes, of_key * resident);
  }
};

class Store {
 public:
  // Reads the key bucket and the compact revisions and re-attaches leases (backend-schema.md
  // section 2). An interrupted compaction is pending afterwards (NewCompaction gives it). `leases`
  // may be null; it must outlive the store. DataLoss when a record cannot be read.
  //
  // The backend is shared because reads in flight may still use the old one after Restore.
  static absl::StatusOr<std::unique_ptr<Store>> Open(std::shared_ptr<Backend> backend,
                                                     LeaseAttacher* leases,
                                                     const StoreOptions& options = {});
  ~Store();

  // ---- Loop ----

  // Hears of all later transactions; null = nobody. Must outlive the store or be replaced.
  void SetObserver(EventObserver* observer);

  // Hears of each live pair that a transaction replaces or deletes, at once: its key, the bytes of
  // key and value, and the transaction's revision. It must not use the store.
  using ReplacedListener = std::function<void(std::string_view key, uint64_t bytes, int64_t rev)>;
  void OnReplaced(ReplacedListener listener);
  // Hears instead of a range that is swept, just before the deletion. It may call UsageOf. Neither
  // listener hears of WriteTxn::SweepKeys.
  using SweptListener = std::function<void(const KeySpan& span, int64_t rev)>;
  void OnSwept(SweptListener listener);

  // Puts other content in place of this one's (a snapshot from the leader was installed). Requires:
  // settled, and no Compaction object is alive. Reads in flight go on at their revision, or
  // end with the compacted error. Afterwards `content` holds what was there, for whoever wants to
  // spend the time to destroy it.
  void Restore(const std::shared_ptr<StoreContent>& content);

  // `batch` is borrowed until FinishBatch.
  void BeginBatch(Batch* batch);
  // Before another thread writes the batch: until FinishBatch, new views of backend() lack it.
  void HideWrites();
  // Requires: the batch was written to the backend. `disposer`, if given, frees what the batch has
  // replaced or deleted, which takes long when that is much.
  void FinishBatch(base::Executor* disposer = nullptr);
  bool batch_open() const;

  // Until ReleaseWrites, FinishBatch does not need its batch written: the store keeps what readers
  // may need. Views of backend() and hashes show the state of this moment, and no compaction may be
  // scheduled. Requires: settled.
  void HoldWrites();
  // Requires: all batches and all tombstones are written. `disposer` as for FinishBatch.
  void ReleaseWrites(base::Executor* disposer = nullptr);
  bool holds_writes() const;
  // The index, the backend and readers all have the same state.
  bool settled() const { return !batch_open() && !holds_writes(); }
  // Whether WriteTxn can sweep all these ranges, or keys of a lease that lie within `bounds`.
  bool CanSweepRanges(absl::Span<const KeySpan> spans) const;
  bool CanSweepKeys(const KeySpan& bounds) const;
  size_t sweeps_begun() const;  // since HoldWrites
  bool is_sweeping() const;
  // Takes a fraction of a millisecond. True: call again. Requires: no batch is open.
  bool SweepStep();
  // The task adds the tombstones of the finished sweeps to `batch`, on any thread; null if there
  // are none. Requires: not sweeping, no batch is open, and `batch` holds all that is not written.
  base::Task TakeTombstones(Batch* batch);

  // These keys, at most kForeseenKeysMax, are read or changed next: what the store holds of them is
  // fetched into the processor's cache together. Without effect otherwise.
  enum class Access { kRead, kChange };
  static constexpr size_t kForeseenKeysMax = 32;
  void Foresee(absl::Span<const std::string_view> keys, Access access) const;

  // A transaction on the newest state. One at a time. Requires: a batch is open.
  // If it runs in `work`, it pauses that after each half a millisecond of changes.
  WriteTxn NewWriteTxn(base::PausableWork* work = nullptr);

  // Revision after the last transaction, visible or not, and the compact revision likewise.
  int64_t latest_revision() const;
  int64_t latest_compact_revision() const;

  // Accepts a compaction (KV-070): kCompacted when rev <= the compact revision, kFutureRev when
  // rev > the latest revision. Puts scheduledCompactRev into the batch; readers notice at
  // FinishBatch. Records are removed by NewCompaction. Requires: a batch is open.
  absl::Status ScheduleCompaction(int64_t rev);

  // What the batch has to say of the progress when it ends at `index` of the log: the caller puts
  // it under kProgressKey.
  Progress ProgressAt(uint64_t index) const;
  // The batch that ends a compaction is about to be written, with the progress of after this call.
  void TakeOffRemoved(Compaction* compaction);

  // What writes the index for the next start, if that is due, else null. Null as well while a
  // compaction has begun: ask again when it is finished. Requires: settled.
  std::unique_ptr<IndexWriter> NewIndexWriter();
  // Deletes the stored index's records that have no use. Call it before NewIndexWriter, and write
  // the batch at once. Requires: settled, and no IndexWriter exists.
  // Unless `may_rewrite`, an index that is mostly outdated goes as a whole.
  void TrimIndex(Batch* batch, bool may_rewrite = true);
  // Of the key bucket. Those that a compaction removes count until it is finished.
  uint64_t records() const;

  // Keeps the history from `rev` on. Requires: no Compaction beyond `rev` has been made.
  std::shared_ptr<const HistoryHold> HoldHistory(int64_t rev) const;

  // ---- Any thread ----

  // Reads what `backend` holds, for Restore. Takes about a second per million keys. DataLoss when a
  // record cannot be read; ResourceExhausted when reading all records would take over `room_bytes`.
  absl::StatusOr<std::shared_ptr<StoreContent>> ReadContent(std::shared_ptr<Backend> backend,
                                                            uint64_t room_bytes = UINT64_MAX) const;

  // Newest visible revision; 1 for a fresh store.
  int64_t revision() const;
  // -1 when never compacted. Reads at this revision work, below they fail.
  int64_t compact_revision() const;
  // Highest compaction whose records are gone from the backend; -1 when none (KV-073).
  int64_t finished_compact_revision() const;

  // Appends each pair to `kvs` as the field RangeResponse.kvs (tag 2, length, KeyValue) and says
  // the rest in the result (KV-011..029). kFutureRev, kCompacted. A long range is read in slices;
  // when a compaction overtakes one that was pinned to a revision, it fails with kCompacted (and
  // `kvs` holds a part of the answer); one at the newest revision starts again, held.
  // It keeps to `budget` (read_budget.h), if there is one.
  absl::StatusOr<RangeResult> Range(const RangeOptions& options, base::Reply* kvs,
                                    ReadBudget* budget = nullptr) const;

  // The server stops: reads under way end with Canceled after their slice, later ones at once.
  void EndReads();

  // A series of reads pinned to the newest visible revision, for a read-only transaction. Any of
  // them may fail with kCompacted when a compaction overtakes it: then begin again.
  ReadTxn NewReadTxn() const;
  // The same, but compactions remove nothing that it can read until all copies are gone. For the
  // second attempt: a long read would never end under frequent compactions.
  ReadTxn NewHeldReadTxn() const;

  // The encoded KeyValue of `key` as of `rev` (<= 0: the newest one); empty when the key did not
  // exist then. kCompacted, kFutureRev as Range.
  absl::StatusOr<base::Bytes> GetAt(std::string_view key, int64_t rev,
                                    const HistoryHold* hold = nullptr) const;

  // False once Restore has replaced the history that is held.
  bool Keeps(const HistoryHold& hold) const;

  // HashKV of MAINT-026..030; rev 0 = the store's revision. Scans the key bucket: call it on a
  // worker. kCompacted, kFutureRev. While writes are held it knows no later revision.
  absl::StatusOr<HashKvResult> HashKv(int64_t rev) const;
  // Hashes made by compactions, oldest first, at most 10 (MAINT-029). No deferred one.
  std::vector<HashKvResult> compaction_hashes() const;

  // The pending removal, if records wait for it (also after a restart in the middle of one), else
  // null. What a HistoryHold needs is left out: ask again when it is gone. One at a time; the
  // object must not outlive the store. Null while an IndexWriter is alive, too.
  std::unique_ptr<Compaction> NewCompaction();

  // Null when all values are in memory.
  std::unique_ptr<ValuePrefetch> NewValuePrefetch();

  // Replaces StoreOptions::resident_bytes_max. What is above it goes with the next batches, or by
  // GiveBack, which passes at most `keys_max` keys, in slices; true: there is more to give back.
  void SetResidentBytesMax(uint64_t bytes);
  bool GiveBack(uint64_t keys_max);

  // These three show the newest state, visible or not. Bytes are too few unless knows_sizes.
  // UsageOf counts keys that a sweep by name has still to pass; ReadIndex those of any sweep.
  Usage UsageOf(const KeySpan& span) const;
  Usage UsageOfKey(std::string_view key) const;
  // `read` runs under the store's lock, so it must be short (mvcc/index/key_levels.h).
  void ReadIndex(absl::FunctionRef<void(const TreeIndex&)> read) const;
  // Whether Usage::history_bytes still counts pairs that a compaction is about to remove.
  bool has_compacted_history() const;
  // False after a start from an index without sizes, until MeasureStep has said false.
  bool knows_sizes() const;
  // Reads a few megabytes of the backend. True: call again. Canceled after EndReads.
  absl::StatusOr<bool> MeasureStep();
  // The backend in use now. Its views hold no batch that readers cannot see yet, and no held one.
  std::shared_ptr<Backend> backend() const;
  StoreStats stats() const;

  // Aborts when the index contradicts itself. Walks everything.
  void CheckInvariants() const;

 private:
  friend class ReadTxn;
  friend class WriteTxn;
  friend class Compaction;

  explicit Store(std::unique_ptr<StoreState> state);

  const std::unique_ptr<StoreState> state_;
};

// The index of records that no store is open on. It reads them all, and keeps no value.
absl::StatusOr<std::unique_ptr<TreeIndex>> IndexOf(const View& view);

}  // namespace etcdd::mvcc
