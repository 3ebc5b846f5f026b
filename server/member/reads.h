#pragma once

// Ranges and read-only Txns, answered from this member's store.
//
// A short read of values in memory runs on the strand. Long reads go to threads. Short reads that
// need the disk go to other threads, so that a get never waits behind a list of all keys.
//
// Confined to the server strand.

#include <atomic>
#include <cstdint>
#include <memory>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "mvcc/memory_reads.h"
#include "mvcc/store.h"
#include "server/apply/wire.h"
#include "server/auth/auth_store.h"
#include "server/lease/lessor.h"
#include "server/member/etcd_server_options.h"
#include "server/member/linearizable_reader.h"
#include "server/member/member_core.h"
#include "server/member/read_gate.h"

namespace etcdserverpb {
class TxnRequest;
}

namespace etcdd::server {

// A Txn that only reads. What it points to must stay valid until it is answered.
struct TxnToRead {
  const etcdserverpb::TxnRequest* request = nullptr;
  bool serializable = false;
  const std::atomic<bool>* cancelled = nullptr;  // true: its client has given up
};

class Reads {
 public:
  // Borrowed, outliving this.
  struct Parts {
    const EtcdServerParts* process = nullptr;  // its threads and clock
    const EtcdServerOptions* options = nullptr;
    ServerMetrics* metrics = nullptr;
    const mvcc::Store* store = nullptr;
    auth::AuthStore* auth = nullptr;
    const lease::Lessor* lessor = nullptr;
    LinearizableReader* linearizable = nullptr;
    ReadGate* gate = nullptr;
    const MemberCore* member = nullptr;
    const uint64_t* applied_term = nullptr;
  };
  Reads(const Parts& parts, const apply::Identity& identity) : parts_(parts), identity_(identity) {}
  ~Reads() { *alive_ = false; }

  // Views must stay valid until `done` runs. While authentication is on, kNobody is refused.
  void Range(const apply::RangeView& range, Done done, const auth::AuthInfo& who = auth::kNobody);
  void ReadOnlyTxn(const TxnToRead& txn, Done done, const auth::AuthInfo& who = auth::kNobody);

  // Neither waits for consensus nor checks permissions. `done` runs at once when all values are in
  // memory. What `options` points to must stay valid until then.
  using StoreRangeDone =
      absl::AnyInvocable<void(absl::StatusOr<mvcc::RangeResult> result, base::Reply kvs)>;
  void ReadStore(const mvcc::RangeOptions& options, StoreRangeDone done);

  // For a write that also reads: OK if its reply is expected to fit in memory.
  absl::Status CheckReplyOf(const apply::RangeView& range) const;
  absl::Status CheckReplyOf(const etcdserverpb::TxnRequest& request) const;

 private:
  // The steps of a range: permission, the gate, the choice of a thread, the read itself.
  void RangeAs(const auth::AuthInfo& who, const apply::RangeView& range, Done done);
  void DoRange(const apply::RangeView& range, Done done);
  void AnswerRange(const apply::RangeView& range, Done done);
  void PostRange(base::Executor* reader, const apply::RangeView& range, Done done);
  absl::StatusOr<base::Reply> ReadRange(const apply::RangeView& range, uint64_t raft_term) const;
  // The same steps of a Txn.
  void ReadOnlyTxnAs(const auth::AuthInfo& who, const TxnToRead& txn, Done done);
  void DoReadOnlyTxn(const TxnToRead& txn, Done done);
  void AnswerReadOnlyTxn(const TxnToRead& txn, Done done);
  absl::StatusOr<base::Reply> RunReadOnlyTxn(const TxnToRead& wanted, uint64_t raft_term) const;

  // Runs `read` on the strand and returns null. If it needs the disk or too much time, its result
  // is void, and the returned threads must run it again.
  template <typename Read>
  base::Executor* TryOnStrand(base::Executor* long_reader, const Read& read);
  void SpendStrandTime(int64_t nanoseconds);
  Done UnlessAuthChanges(Done done) const;
  absl::Status CheckReply(uint64_t bytes_expected) const;
  // From any thread.
  void LogSlowRange(const apply::RangeView& range, absl::Duration took) const;

  const Parts parts_;
  const apply::Identity identity_;
  // Reads may take so much more of the strand's time before other requests get a turn.
  int64_t strand_time_left_ = mvcc::MemoryReads::kNanosecondsMax;
  bool refill_posted_ = false;
  std::shared_ptr<bool> alive_ = std::make_shared<bool>(true);
};

}  // namespace etcdd::server
