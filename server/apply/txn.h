#pragma once

// Carries out one Txn request on the path that txn_path.h has decided: verify it, execute it
// (KV-045..056).
// Nothing is changed unless all of the chosen path can be carried out, on every member alike.
//
// Confined to one thread per call: the loop for a write Txn, any for a read-only one.

#include <cstdint>
#include <list>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "mvcc/lease_attacher.h"
#include "mvcc/read_options.h"
#include "mvcc/store/read_budget.h"
#include "mvcc/store/store_txn.h"
#include "server/apply/txn_path.h"
#include "server/base/reply.h"

namespace etcdserverpb {
class RangeRequest;
class TxnRequest;
}  // namespace etcdserverpb

namespace etcdd::apply {

struct RangeView;

// The views point into the request.
RangeView ToRangeView(const etcdserverpb::RangeRequest& range);

// A RangeRequest as the store wants it. The views point into the request.
mvcc::RangeOptions ToRangeOptions(const RangeView& range);
mvcc::RangeOptions ToRangeOptions(const etcdserverpb::RangeRequest& range);

// Appends RangeResponse's fields after the header: kvs (already encoded), more, count.
void AppendRangeBody(base::Reply kvs, const mvcc::RangeResult& result, base::Reply* out);

// Pairs that a change answers with, and that were left for another thread.
struct LatePairs {
  mvcc::ReadTxn txn;  // of WriteTxn::ForLater: the state at their place in the change
  mvcc::RangeOptions options;
  std::string key;  // in place of the views in `options`
  std::string range_end;

  // On any thread, once the store's batch was finished. After an error `*response` is as it was.
  // kCompacted: the member has replaced its content by another member's, and the pairs cannot be
  // had any more.
  absl::Status AppendTo(mvcc::ReadBudget* budget, base::Reply* response) const;
};

// Reads the pairs that one change answers with, as far as the loop may.
class PairsOfChange {
 public:
  // Ranges of more than `keys_max` keys are left, and so is what is not in memory or does not fit
  // into a turn and into `bytes_max`, with the ranges before it. Without `keys_max` only what
  // cannot be read is left.
  explicit PairsOfChange(std::optional<int64_t> keys_max = std::nullopt,
                         uint64_t bytes_max = UINT64_MAX)
      : keys_max_(keys_max),
        budget_({.nanoseconds = mvcc::ReadBudget::kTurnNanoseconds, .bytes = bytes_max}) {}

  // Appends the fields of a RangeResponse after its header, or leaves them.
  std::optional<LatePairs> Read(const mvcc::RangeOptions& options, const mvcc::WriteTxn& txn,
                                base::Reply* response);
  // The same for prev_kv, before the change: each pair is `field` of the response.
  std::optional<LatePairs> ReadOld(std::string_view key, std::string_view range_end, uint32_t field,
                                   const mvcc::WriteTxn& txn, base::Reply* response) {
    return Read({.key = key, .range_end = range_end, .skip_count = true, .pair_field = field}, txn,
                response);
  }

 private:
  std::optional<int64_t> keys_max_;
  mvcc::ReadBudget budget_;
};

inline constexpr uint32_t kPutPrevKvField = 2;           // PutResponse.prev_kv
inline constexpr uint32_t kDeleteRangePrevKvsField = 3;  // DeleteRangeResponse.prev_kvs

// The work of the branches of `path` in changes of short keys, about: what the Txn itself has
// changed before is not looked at. If `ranges` is given, the ranges that it deletes are appended
// there instead of being counted.
int64_t KeysChanged(const etcdserverpb::TxnRequest& request, const TxnPath& path,
                    const mvcc::ReadTxn& txn, std::vector<mvcc::KeySpan>* ranges = nullptr);

// Operations a Txn carried out.
struct TxnCounts {
  uint64_t puts = 0;
  uint64_t put_bytes = 0;
  uint64_t deletes = 0;
  uint64_t ranges = 0;
};

// What the operations of a Txn answer. Movable; the request must outlive it.
class TxnAnswer {
 public:
  // What `pairs` leaves of a Txn that writes is for Complete.
  explicit TxnAnswer(const PairsOfChange& pairs = PairsOfChange()) : pairs_(pairs) {}

  bool complete() const { return late_.empty(); }
  // Reads the pairs that were left, as LatePairs::AppendTo. `budget` holds for all pairs of the
  // answer together. After an error nothing is kept of what was read, and it may be called again.
  absl::Status Complete(mvcc::ReadBudget* budget);
  // Appends TxnResponse's fields after the header (succeeded, responses). Requires: complete. Once.
  void AppendTo(base::Reply* body);

 private:
  friend class TxnExecutor;
  friend absl::Status RunTxn(const etcdserverpb::TxnRequest& request, mvcc::WriteTxn& txn,
                             TxnPath path, const mvcc::LeaseAttacher& leases, TxnAnswer* answer,
                             TxnCounts* counts, base::PausableWork* work);
  friend absl::Status RunReadOnlyTxn(const etcdserverpb::TxnRequest& request,
                                     const mvcc::ReadTxn& txn, base::Reply* body,
                                     TxnCounts* counts);
  struct Places {  // how far Append has come
    size_t branch = 0;
    size_t response = 0;
  };
  void Append(const etcdserverpb::TxnRequest& request, Places* next, base::Reply* body);

  const etcdserverpb::TxnRequest* request_ = nullptr;
  PairsOfChange pairs_;
  TxnPath path_;
  std::vector<base::Reply> responses_;  // of all but nested Txns, in the same order
  // With their places in responses_. A vector of these would hold two large copies as it grows.
  std::list<std::pair<size_t, LatePairs>> late_;
};

// Carries out the branches of `path`. `answer` may be null: nobody waits for it, and its ranges are
// not read. They change nothing, and what they are refused for is found out all the same, so that
// members agree. If it runs in `work`, it pauses that now and then.
// Requires: the request passed rpc/validation. On error nothing was changed.
// Errors: kLeaseNotFound, kKeyNotFound, kFutureRev, kCompacted; others come from the backend.
absl::Status RunTxn(const etcdserverpb::TxnRequest& request, mvcc::WriteTxn& txn, TxnPath path,
                    const mvcc::LeaseAttacher& leases, TxnAnswer* answer,
                    TxnCounts* counts = nullptr, base::PausableWork* work = nullptr);
// The same for a read-only Txn, whose answer is appended to `*body`, but for the header. kCompacted
// may also mean that a compaction overtook it; the budget of `txn` may end it, too.
absl::Status RunReadOnlyTxn(const etcdserverpb::TxnRequest& request, const mvcc::ReadTxn& txn,
                            base::Reply* body, TxnCounts* counts = nullptr);

}  // namespace etcdd::apply
