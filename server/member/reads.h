#pragma once

// Ranges and read-only Txns, answered from this member's store.
//
// A short read of values in memory runs on the strand. Long reads go to threads. Short reads that
// need the disk go to other threads, so that a get never waits behind a list of all keys.
//
// A get from memory is always answered. Every other read keeps within what the gate allows.
//
// Permissions are not checked here: server/rpc judges the caller when the reply leaves.
//
// Confined to the loop.

#include <atomic>
#include <cstdint>
#include <memory>
#include <optional>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "mvcc/store/memory_reads.h"
#include "mvcc/store/store.h"
#include "server/apply/wire.h"
#include "server/base/lifetime.h"
#include "server/member/etcd_server_options.h"
#include "server/member/gated_read.h"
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
    LinearizableReader* linearizable = nullptr;
    ReadGate* gate = nullptr;
    const MemberCore* member = nullptr;
    const uint64_t* applied_term = nullptr;
  };
  Reads(const Parts& parts, const apply::Identity& identity) : parts_(parts), identity_(identity) {}

  // Views must stay valid until `done` runs.
  void Range(const apply::RangeView& range, Done done);
  void ReadOnlyTxn(const TxnToRead& txn, Done done);

  // One page of `options`, which ends by page_bytes, or sooner where memory is short. Does not wait
  // for consensus. `done` runs at once when all values are in memory and the gate has room. What
  // `options` points to must stay valid until then. `bytes_expected`: as the page before suggests,
  // or 0.
  using PageDone =
      absl::AnyInvocable<void(absl::StatusOr<mvcc::RangeResult> result, base::Reply kvs)>;
  void ReadPage(mvcc::RangeOptions options, uint64_t bytes_expected, PageDone done);

  // A longer reply is refused.
  uint64_t reply_bytes_max() const { return parts_.gate->limits().reply_bytes_max; }

 private:
  // What remains to do for a read that the strand has not answered.
  struct Elsewhere {
    base::Executor* readers = nullptr;  // null: there are no threads
    uint64_t bytes = 0;                 // to ask the gate for; 0: not known
  };

  // The steps of a range: the strand or the gate and a thread, the read itself.
  void DoRange(const apply::RangeView& range, Done done);
  void PostRange(const Elsewhere& where, const apply::RangeView& range, Done done);
  absl::StatusOr<base::Reply> ReadRange(const apply::RangeView& range,
                                        const ReadAttempt& attempt) const;
  // The same steps of a Txn.
  void DoReadOnlyTxn(const TxnToRead& txn, Done done);
  absl::StatusOr<base::Reply> RunReadOnlyTxn(const TxnToRead& wanted,
                                             const ReadAttempt& attempt) const;

  // Runs `read` on the strand, with at most `bytes_max`. nullopt: `*reply` is the answer. Else the
  // read needs the disk, more time or more memory, and must run again.
  template <typename Read>
  std::optional<Elsewhere> TryOnStrand(base::Executor* long_reader, uint64_t bytes_max,
                                       const Read& read, absl::StatusOr<base::Reply>* reply);
  // `guess` gives the bytes if `where` does not.
  template <typename Guess>
  void Post(const Elsewhere& where, const Guess& guess, GatedRead read);
  void SpendStrandTime(int64_t nanoseconds);
  // From any thread.
  void LogSlowRange(const apply::RangeView& range, absl::Duration took) const;

  const Parts parts_;
  const apply::Identity identity_;
  // Reads may take so much more of the strand's time before other requests get a turn.
  int64_t strand_time_left_ = mvcc::MemoryReads::kNanosecondsMax;
  bool refill_posted_ = false;
  base::Lifetime lifetime_;
};

}  // namespace etcdd::server
