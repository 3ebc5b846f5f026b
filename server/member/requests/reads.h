#pragma once

// Ranges, read-only Txns and long replies of changes, answered from this member's store.
//
// A short read of values in memory runs on the strand. Long reads go to threads. Short reads that
// need the disk go to other threads, so that a get never waits behind a list of all keys.
//
// A get from memory is always answered. Every other read keeps within what ReadAdmission allows.
// The length of a reply is known only when it has been read. So a read that outgrows its permit is
// dropped, and waits again for a larger one.
//
// Permissions are not checked here: server/rpc judges the caller when the reply leaves.
//
// Confined to the loop.

#include <atomic>
#include <cstdint>
#include <memory>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "mvcc/store/read_budget.h"
#include "mvcc/store/store.h"
#include "server/apply/wire.h"
#include "server/base/lifetime.h"
#include "server/member/admission/read_admission.h"
#include "server/member/etcd_server_options.h"
#include "server/member/linearizable_reader.h"
#include "server/member/member_core.h"

namespace etcdserverpb {
class TxnRequest;
}

namespace etcdd::server {

// A Txn that only reads. What it points to must stay valid until it is answered.
struct TxnToRead {
  const etcdserverpb::TxnRequest* request = nullptr;
  bool serializable = false;
  const std::atomic<bool>* cancelled = nullptr;  // true: its client has given up
  base::MemoryOwner* owner = nullptr;            // of the reply's memory
  uint64_t bytes_max = UINT64_MAX;               // a longer reply is refused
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
    ReadAdmission* admission = nullptr;
    const MemberCore* member = nullptr;
    const uint64_t* applied_term = nullptr;
  };
  Reads(const Parts& parts, const apply::Identity& identity) : parts_(parts), identity_(identity) {}

  // As in TxnToRead.
  struct Client {
    const std::atomic<bool>* cancelled = nullptr;
    base::MemoryOwner* owner = nullptr;
    uint64_t bytes_max = UINT64_MAX;
  };

  // Views must stay valid until `done` runs.
  void Range(const apply::RangeView& range, Done done);
  void ReadOnlyTxn(const TxnToRead& txn, Done done);

  // One page of `options`, which ends by page_bytes, or sooner where memory is short. Does not wait
  // for consensus. `done` runs at once when all values are in memory and admission has room. What
  // `options` and `client` point to must stay valid until then. `bytes_expected`: as the page
  // before suggests, or 0.
  using PageDone =
      absl::AnyInvocable<void(absl::StatusOr<mvcc::RangeResult> result, base::Reply kvs)>;
  void ReadPage(mvcc::RangeOptions options, Client client, uint64_t bytes_expected, PageDone done);

  // One attempt at a read. It may run on any thread, and again after an error.
  using Attempt = absl::AnyInvocable<absl::StatusOr<base::Reply>(mvcc::ReadBudget* budget)>;
  // Has a reader make the reply of a change that is applied already. `client` must stay valid
  // until `done` runs. ResourceExhausted: no permit is large enough.
  void ReadLateReply(Attempt attempt, Client client, Done done);

  // A longer reply is refused.
  uint64_t reply_bytes_max() const { return parts_.admission->reply_bytes_max(); }

 private:
  // How a read begins.
  struct Plan {
    base::Executor* readers = nullptr;  // if it takes long
    bool is_long = false;               // the loop does not try it
    uint64_t bytes_on_loop = 0;
    Client client;
    ReadAdmission::Length length = ReadAdmission::Length::kGuessed;  // of its first permit
  };
  // A read that the loop has not answered.
  struct Job {
    absl::AnyInvocable<absl::StatusOr<base::Reply>(mvcc::ReadBudget*, uint64_t raft_term)> read;
    base::Executor* readers = nullptr;
    const std::atomic<bool>* cancelled = nullptr;
    Done done;
    std::shared_ptr<base::MemoryOwner> owner;
    uint64_t bytes_max = UINT64_MAX;
  };

  void DoRange(const apply::RangeView& range, Done done);
  void DoReadOnlyTxn(const TxnToRead& txn, Done done);
  // Attempts, on any thread.
  absl::StatusOr<base::Reply> ReadRange(const mvcc::RangeOptions& options, mvcc::ReadBudget* budget,
                                        uint64_t raft_term) const;
  absl::StatusOr<base::Reply> ReadTxn(const etcdserverpb::TxnRequest& request,
                                      mvcc::ReadBudget* budget, uint64_t raft_term) const;

  // Tries `read` on the loop. If it lacks something there, it becomes a job; `first_pass()` tells
  // the bytes to ask for, unless the attempt has shown them.
  template <typename Read, typename FirstPass>
  void Run(const Plan& plan, const Read& read, const FirstPass& first_pass, Done done);
  // The steps of a job: it waits for a permit, a reader makes an attempt, and it may wait again.
  void Await(Job job, uint64_t bytes, ReadAdmission::Length length);
  void PostToReader(Job job, ReadAdmission::Permit permit);
  // For a reply that is too long beside what others hold open. True if a longer one fits now.
  bool MakeRoom(const base::MemoryOwner* owner, const mvcc::ReadBudget& outgrown);
  void AwaitMore(Job job, const mvcc::ReadBudget& outgrown);
  mvcc::ReadBudget::Limits LimitsOf(uint64_t bytes, const std::atomic<bool>* cancelled) const;
  template <typename Request>
  uint64_t GuessBytes(const Request& request) const;
  void SpendStrandTime(int64_t nanoseconds);
  // From any thread.
  void LogSlowRange(const mvcc::RangeOptions& range, absl::Duration took) const;

  const Parts parts_;
  const apply::Identity identity_;
  // Nanoseconds that reads may still run on the strand before they yield to other requests.
  int64_t strand_time_left_ = mvcc::ReadBudget::kTurnNanoseconds;
  bool refill_posted_ = false;
  base::Lifetime lifetime_;
};

}  // namespace etcdd::server
