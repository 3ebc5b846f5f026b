#pragma once

// Carries out one Txn request on the path that txn_path.h has decided: verify it, execute it
// (KV-045..056).
// Nothing is changed unless all of the chosen path can be carried out, on every member alike.
//
// Confined to one thread per call: the loop for a write Txn, any for a read-only one.

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "mvcc/lease_attacher.h"
#include "mvcc/read_options.h"
#include "mvcc/store/memory_reads.h"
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

// What more than `keys_max` keys have to be looked at for, or a revision in the past, takes long in
// any case: whoever serves other requests as well leaves it to another thread at once. Of the rest
// MemoryReads tells. These cost O(log n) each.
bool IsLongRange(const RangeView& range, int64_t keys_max, const mvcc::ReadTxn& txn);
// Such a range, or compares that take long (txn_path.h).
bool HasLongPart(const etcdserverpb::TxnRequest& request, int64_t keys_max,
                 const mvcc::ReadTxn& txn);

// Live keys of a range (KV-012), in O(log n). nullopt: to count them takes long, since there are
// many and others are being deleted.
std::optional<int64_t> KeysIn(std::string_view key, std::string_view range_end,
                              const mvcc::ReadTxn& txn);

// The pairs that a change replaces or deletes, read after it from the state before it: some are
// only on disk, for which apply does not wait.
struct OldPairs {
  mvcc::ReadTxn before;  // of WriteTxn::ForLater
  std::string key;
  std::string range_end;

  // Appends each as `field` of the response. On any thread, once the store's batch was finished.
  // Errors: TxnAnswer::Complete.
  absl::Status AppendTo(uint32_t field, const mvcc::ReadLimits& limits,
                        base::Reply* response) const;
};
// For prev_kv of a put or of a deletion. nullopt when it costs nothing to take them at once: they
// are few, in memory, and no longer than `bytes_max`.
std::optional<OldPairs> OldPairsForLater(std::string_view key, std::string_view range_end,
                                         int64_t keys_max, uint64_t bytes_max,
                                         const mvcc::WriteTxn& txn);

inline constexpr uint32_t kPutPrevKvField = 2;           // PutResponse.prev_kv
inline constexpr uint32_t kDeleteRangePrevKvsField = 3;  // DeleteRangeResponse.prev_kvs

// The work of the branches of `path` in changes of short keys, about: what the Txn itself has
// changed before is not looked at.
int64_t KeysChanged(const etcdserverpb::TxnRequest& request, const TxnPath& path,
                    const mvcc::ReadTxn& txn);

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
  // Ranges of more keys than this are left for Complete, if the Txn writes, and so is what is not
  // in memory or makes the answer longer than `bytes_max`. Without `keys_max` nothing is left.
  explicit TxnAnswer(std::optional<int64_t> keys_max = std::nullopt,
                     uint64_t bytes_max = UINT64_MAX)
      : keys_max_(keys_max), bytes_at_once_left_(bytes_max) {}

  bool complete() const { return later_.empty() && later_prev_.empty(); }
  // Reads the pairs that were left, each in the state it had at its place in the Txn. On any
  // thread, once the store's batch was finished. kCompacted: the member has replaced its content by
  // another member's, and the answer cannot be had any more. Canceled, ResourceExhausted: a limit
  // ended it; `limits` holds for all pairs of the answer together. After an error nothing is kept
  // of what was read, and it may be called again.
  absl::Status Complete(const mvcc::ReadLimits& limits);
  // Appends TxnResponse's fields after the header (succeeded, responses). Requires: complete. Once.
  void AppendTo(base::Reply* body);

 private:
  friend class TxnExecutor;
  friend absl::Status RunTxn(const etcdserverpb::TxnRequest& request, mvcc::WriteTxn& txn,
                             TxnPath path, const mvcc::LeaseAttacher& leases, TxnAnswer* answer,
                             TxnCounts* counts);
  friend absl::Status RunReadOnlyTxn(const etcdserverpb::TxnRequest& request,
                                     const mvcc::ReadTxn& txn, const mvcc::ReadLimits& limits,
                                     base::Reply* body, TxnCounts* counts);
  struct Later {
    size_t place;  // in responses_
    const etcdserverpb::RangeRequest* range;
    mvcc::ReadTxn txn;
  };
  struct LaterPrev {
    size_t place;
    uint32_t field;
    OldPairs pairs;
  };
  struct Places {  // how far Append has come
    size_t branch = 0;
    size_t response = 0;
  };
  void Append(const etcdserverpb::TxnRequest& request, Places* next, base::Reply* body);

  const etcdserverpb::TxnRequest* request_ = nullptr;
  // What is left of them for the next range, and what a range has taken.
  mvcc::ReadLimits Left() const;
  void Took(const base::Reply& response) { bytes_ += response.size(); }

  mvcc::ReadLimits limits_;
  uint64_t bytes_ = 0;  // of responses_
  std::optional<int64_t> keys_max_;
  uint64_t bytes_at_once_left_;
  int64_t nanoseconds_left_ = mvcc::MemoryReads::kNanosecondsMax;  // for ranges that are not left
  TxnPath path_;
  std::vector<base::Reply> responses_;  // of all but nested Txns, in the same order
  std::vector<Later> later_;
  std::vector<LaterPrev> later_prev_;
};

// Carries out the branches of `path`. `answer` may be null: nobody waits for it, and its ranges are
// not read. They change nothing, and what they are refused for is found out all the same, so that
// members agree.
// Requires: the request passed rpc/validation. On error nothing was changed.
// Errors: kLeaseNotFound, kKeyNotFound, kFutureRev, kCompacted; others come from the backend.
absl::Status RunTxn(const etcdserverpb::TxnRequest& request, mvcc::WriteTxn& txn, TxnPath path,
                    const mvcc::LeaseAttacher& leases, TxnAnswer* answer,
                    TxnCounts* counts = nullptr);
// The same for a read-only Txn, whose answer is appended to `*body`, but for the header. kCompacted
// may also mean that a compaction overtook it; Canceled and ResourceExhausted as Complete.
absl::Status RunReadOnlyTxn(const etcdserverpb::TxnRequest& request, const mvcc::ReadTxn& txn,
                            const mvcc::ReadLimits& limits, base::Reply* body,
                            TxnCounts* counts = nullptr);

}  // namespace etcdd::apply
