#pragma once

// Transactions of the store: a read one is pinned to a revision, a write one holds the changes of
// one entry.
// Both answer compares and ranges the same way, so the code that runs a Txn request needs only a
// ReadTxn& for everything but puts and deletes.

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "absl/container/btree_set.h"
#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "mvcc/event.h"
#include "mvcc/read_options.h"
#include "mvcc/revision.h"
#include "mvcc/store/history_hold.h"
#include "server/base/bytes.h"
#include "server/base/reply.h"

namespace etcdd::base {
class PausableWork;
}

namespace etcdd::mvcc {

class ReadBudget;
class StoreState;
struct IndexChange;
struct DeferredDelete;

// A KeyState with the bytes it points into.
struct KeyLookup {
  KeyState state;
  base::Bytes record;
};

// One thread at a time may use it; cheap to make and to drop. Must not outlive the store. A copy
// reads the same revision.
class ReadTxn {
 public:
  // The store revision as this transaction's headers show it (KV-009): of a write transaction the
  // new revision from its first change on.
  int64_t revision() const { return revision_; }
  // The compact revision when the transaction began.
  int64_t compact_revision() const { return compact_revision_; }

  // A copy whose reads keep to `budget` (read_budget.h), which must outlive it. Null: to nothing.
  // That of a write transaction is valid until the next change.
  ReadTxn Within(ReadBudget* budget) const {
    ReadTxn copy(*this);
    copy.budget_ = budget;
    return copy;
  }

  // Checks the revision of a range operation of a Txn before anything is executed (KV-051..053):
  // kFutureRev, kCompacted.
  absl::Status CheckRangeRevision(int64_t rev) const;

  // As Store::Range. options.revision <= 0 reads this transaction's state with its own writes; an
  // explicit one reads that old state. result.revision is revision().
  absl::StatusOr<RangeResult> Range(const RangeOptions& options, base::Reply* kvs) const;

  // State of one key. With `want_value` false the value may be left empty, which saves reading a
  // record that is not in memory.
  absl::StatusOr<KeyLookup> Lookup(std::string_view key, bool want_value) const;

  // Calls `visit` for each live pair of the range (KV-012) in key order until it says false.
  // The state is valid during the call only. `visit` must not use the store.
  absl::Status ForEach(std::string_view key, std::string_view range_end, bool want_value,
                       absl::FunctionRef<bool(const KeyState&)> visit) const;

  // Live keys of the range (KV-012) in the newest state, visible or not, in O(log n). Of more
  // than one key it also counts those that a sweep has still to pass.
  uint64_t CountNewest(std::string_view key, std::string_view range_end) const;

 protected:
  friend class Store;
  friend class WriteTxn;  // makes one of another state
  ReadTxn(StoreState* state, int64_t revision, int64_t compact_revision, Revision read_at)
      : state_(state), base_revision_(revision), revision_(revision),
        compact_revision_(compact_revision), read_at_(read_at) {}

  StoreState* state_;
  int64_t base_revision_;  // before the transaction
  int64_t revision_;
  int64_t compact_revision_;
  Revision read_at_;  // where reads without a revision of their own look
  std::shared_ptr<const HistoryHold> hold_;  // may be null
  ReadBudget* budget_ = nullptr;
};

struct PutOptions {
  int64_t lease = 0;
  bool ignore_value = false;
  bool ignore_lease = false;
};

// Changes with one revision. Confined to the loop. End must be called, also when nothing
// was changed; a failed Put changes nothing, the transaction may go on.
class WriteTxn : public ReadTxn {
 public:
  WriteTxn(WriteTxn&& other) noexcept;
  WriteTxn(const WriteTxn&) = delete;
  WriteTxn& operator=(const WriteTxn&) = delete;
  ~WriteTxn();

  // kLeaseNotFound, then kKeyNotFound of an ignore flag (KV-031, KV-032). Other errors come from
  // the backend and mean the member must stop.
  absl::Status Put(std::string_view key, std::string_view value, const PutOptions& options = {});

  // Deletes the range (KV-012). Returns how many keys it had (KV-035).
  int64_t DeleteRange(std::string_view key, std::string_view range_end);

  // So many deletions are to come: makes room for them at once.
  void Expect(uint64_t deletions);
  // Deletes those of the keys that are alive, in this order. Returns how many.
  int64_t DeleteKeys(absl::Span<const std::string> keys);

  // From here on DeleteRange leaves the work to a sweep, unless another one has still to pass the
  // range. Requires: the store holds its writes.
  void SweepRanges() { sweeps_ranges_ = true; }
  // Deletes the keys of a lease by a sweep, and does not detach them. Requires: the store holds its
  // writes and CanSweepKeys, and the keys are alive, at least one.
  void SweepKeys(absl::btree_set<std::string> keys);

  // The state as it is between two changes, to be read after this batch was finished: on any
  // thread, whatever has changed by then. Compactions wait until all copies are gone. Reads fail
  // with kCompacted only when the store's content was replaced meanwhile (Store::Restore).
  // `oldest_revision`: the oldest one that ranges will ask for by number; 0: none.
  ReadTxn ForLater(int64_t oldest_revision) const;

  // Closes the transaction: with changes it takes the revision and queues the events for the
  // observer. Returns the store's revision.
  int64_t End();

 private:
  friend class Store;
  WriteTxn(StoreState* state, int64_t revision, int64_t compact_revision, base::PausableWork* work);

  // Each takes about half a millisecond.
  static constexpr int64_t kChangesPerTurn = 256;
  static constexpr size_t kPutBytesPerTurn = 512 << 10;

  Revision NextRevision() const { return {base_revision_ + 1, changes_}; }
  // Books a change that is in the index already: lease, batch, event.
  void Record(const IndexChange& change, int64_t lease, int64_t old_lease);
  void AddEvent(const IndexChange& change);
  void RecordDeletions(std::vector<IndexChange>* changes);
  void MaybePause();
  // False: nothing was done, since the range is empty or another sweep is there.
  bool SweepRange(const KeySpan& span);
  void BeginSweep(std::unique_ptr<DeferredDelete> deferred);

  base::PausableWork* work_;  // null: no pauses
  int64_t changes_ = 0;  // also the next sub revision
  int64_t pause_at_ = kChangesPerTurn;  // changes
  size_t put_bytes_ = 0;                // since the last pause
  std::vector<Event> events_;
  std::vector<KeySpan> unlisted_;  // RevisionEvents
  bool sweeps_ranges_ = false;
  bool ended_ = false;
};

}  // namespace etcdd::mvcc
