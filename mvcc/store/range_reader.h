#pragma once

// Reads of a range in slices: each slice holds the shared lock for a bounded number of keys and
// bytes, copies what is in memory, and fetches the rest from the backend after letting go, as many
// records together as fit into a few megabytes. Internal to mvcc.

#include <algorithm>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "mvcc/read_options.h"
#include "mvcc/store/history_hold.h"
#include "mvcc/store/read_budget.h"
#include "mvcc/store/store_state.h"
#include "server/base/bytes.h"
#include "server/base/reply.h"

namespace etcdd::mvcc {

// Where a read looks: after this change. Requires for kReadLatest: the loop.
inline constexpr Revision kReadVisible;  // pinned by the first slice
inline constexpr Revision kReadLatest = EndOf(std::numeric_limits<int64_t>::max());

// One live pair as of the revision read.
struct Pair {
  base::Bytes record;  // whole, a stub (then `stub`), or empty: only in the backend
  bool stub = false;
  bool read_now = false;  // from the backend, for this read
  Revision revision;
};

class RangeReader {
 public:
  // `state` and the views must outlive the reader, and so must `hold`, which may be null: nobody
  // keeps compactions away from what is read. `budget` null: the read may wait and take long.
  RangeReader(StoreState* state, std::string_view key, std::string_view range_end, Revision read_at,
              const HistoryHold* hold = nullptr, ReadBudget* budget = nullptr);

  // What a slice calls for each live pair, under the shared lock. False: stop before this pair.
  // `revision` counts only when the pair is not the key's current one.
  using Visit = absl::FunctionRef<bool(const KeySlot& slot, const KeyRevision& revision,
                                       bool current)>;
  // Walks on for one slice. Canceled after Store::EndReads, kCompacted when a compaction overtook,
  // kFutureRev when the revision is not there yet. The first call pins; `count` (if not null) then
  // gets the number of live keys, or -1 when that would take a walk.
  absl::Status NextSlice(Visit visit, int64_t* count = nullptr);

  // Valid after the first slice.
  bool done() const { return done_; }
  int64_t read_at() const { return read_at_.main; }
  int64_t visible() const { return visible_; }
  // Where the next slice begins: after a stop the pair that was refused.
  const std::string& next_key() const { return next_; }

  // So many keys of the range are alive from `key` on. A read that begins there need not count.
  void NoteCount(std::string_view key, int64_t count);

  // Inside `visit`: the pair's record, as far as memory has it. The slice ends when many are
  // missing.
  Pair MakePair(const KeySlot& slot, const KeyRevision& revision, bool current)
      ABSL_SHARED_LOCKS_REQUIRED(state_->mu_);
  // The record of a reader of one key; empty when it is absent. With `stubs_do` a stub is enough.
  absl::StatusOr<base::Bytes> ReadOne(bool stubs_do);
  // Between slices: reads what the first pairs lack: as many as take a few megabytes, or about
  // `bytes_wanted` if that is less. Returns how many are complete; at least one, if there is any.
  absl::StatusOr<size_t> CompleteFirst(absl::Span<Pair> pairs, bool stubs_do,
                                       uint64_t bytes_wanted = UINT64_MAX);

  // What is read from the backend stays in memory only if there is room: so much is read that it
  // says nothing about what will be asked for again.
  void KeepNothing() { keep_ = false; }

  // Books work against the time that the read has.
  void Spend(int64_t nanoseconds) {
    if (budget_ != nullptr) budget_->Spend(nanoseconds);
  }

 private:
  bool MayWait() const { return budget_ == nullptr || budget_->may_wait(); }
  absl::Status Pin() ABSL_SHARED_LOCKS_REQUIRED(state_->mu_);
  int64_t CountLocked() const ABSL_SHARED_LOCKS_REQUIRED(state_->mu_);
  // Whether it reads a whole revision that is visible, and so never changes.
  bool ReadsHistory() const { return read_at_ == EndOf(std::min(read_at_.main, visible_)); }
  PageCounts::Page PageAt(std::string_view key) const {
    return {.content = content_, .revision = read_at_.main, .key = key, .end = end_};
  }
  // Calls `visit` if the slot is alive at read_at_. False: it said stop.
  bool VisitSlot(const KeySlot& slot, Visit visit) const ABSL_SHARED_LOCKS_REQUIRED(state_->mu_);
  // What the backend says of a revision's record. kCompacted when it is gone because a compaction
  // overtook the read; DataLoss when it should be there.
  absl::StatusOr<base::Bytes> CheckStored(const absl::StatusOr<std::string_view>& stored,
                                          Revision revision) const;
  // False: they are much longer than those before them. Then nothing is kept of them, and fewer are
  // read together from now on.
  absl::StatusOr<bool> Fetch(std::vector<Pair*> missing, uint64_t bytes_wanted);
  // Takes what was read into memory, by the rule of KeepNothing.
  void Keep(absl::Span<const std::pair<Revision, base::Bytes>> records);

  StoreState* const state_;
  const HistoryHold* const hold_;
  ReadBudget* const budget_;
  const bool point_;
  const std::string_view key_;
  std::string_view end_;  // empty: to the end of all keys
  Revision read_at_;
  int64_t visible_ = 0;
  uint64_t content_ = 0;  // StoreState::loads_
  bool pinned_ = false;
  bool done_ = false;
  std::string next_;
  std::shared_ptr<Backend> backend_;
  size_t missing_ = 0;  // in this slice
  size_t missing_max_;
  size_t together_ = 1;               // records that the next Fetch may read
  size_t together_max_ = SIZE_MAX;    // in this slice
  uint64_t record_bytes_ = 1;         // on average, in the last Fetch
  bool keep_ = true;
  size_t kept_ = 0;    // records for which Keep was asked
  bool room_ = false;  // for more values in memory, when the last slice began
};

// Store::Range and ReadTxn::Range at a given place.
absl::StatusOr<RangeResult> ReadRange(StoreState* state, const RangeOptions& options,
                                      Revision read_at, const HistoryHold* hold, ReadBudget* budget,
                                      base::Reply* kvs);

}  // namespace etcdd::mvcc
