#pragma once

// Keys and their revisions must fit in memory, unlike values, and so must leases.
// This says in time when they will not: first in the log, then new ones are refused, and
// at last the member raises the NOSPACE alarm, which keeps other members from writing what this one
// cannot hold.
//
// Any client may grant leases, and no quota limits them. So they are refused first, and keys then
// still have some memory. Users, roles and tokens take from the pool, not from the share of keys.
// They cause refusals only when they fill the pool together with keys and leases.
//
// A lease that expires deletes all its keys at once, and that cannot be refused. So the memory for
// deleting the largest lease counts as taken. One is enough: deletions are applied in turn.
//
// Decided where requests are proposed, never where they are applied: there all members must do the
// same.
//
// Confined to the loop.

#include <cstdint>
#include <string>
#include <string_view>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "mvcc/index/index_load.h"
#include "mvcc/store/store.h"
#include "server/lease/lessor.h"
#include "server/member/admission/write_costs.h"
#include "server/os/memory/memory_budget.h"

namespace etcdserverpb {
class TxnRequest;
}

namespace etcdd::server {

// OK unless a start would need more memory for keys than the process may have in all: then it is
// better told than killed.
absl::Status CheckIndexFits(const mvcc::IndexSize& index, const MemoryBudget& budget);
// The same for the end of the largest lease, beside all keys and leases.
absl::Status CheckLeaseEndFits(const mvcc::StoreStats& stats, const lease::Lessor& lessor,
                               const MemoryBudget& budget);

class IndexGuard {
 public:
  enum class State {
    kRoom,
    kFilling,         // worth a line in the log
    kRefusingLeases,  // new leases are refused here
    kRefusing,        // ... and new keys
    kFull,            // all members are to refuse puts
  };

  // `budget` outlives it, and may change.
  explicit IndexGuard(const MemoryBudget* budget) : budget_(*budget) {}

  struct Others {
    uint64_t watches = 0;     // for the log
    uint64_t open_bytes = 0;  // likewise
    // Unaccounted memory, if it leaves no room for new keys. It raises no alarm: it may soon pass.
    uint64_t unaccounted_bytes = 0;
    uint64_t auth_bytes = 0;  // users, roles and tokens
  };
  // What there is now. Logs what has changed.
  void Update(const mvcc::StoreStats& stats, const lease::Lessor& lessor, const Others& others);

  // Counts the `bytes` that CheckPut or CheckTxn has returned from the proposal on, until Settle
  // finds that the proposal waits no longer.
  void Expect(uint64_t proposal, uint64_t bytes) { newer_ = {proposal, newer_.bytes + bytes}; }
  void Settle(absl::FunctionRef<bool(uint64_t proposal)> waits);

  State state() const { return state_; }
  uint64_t bytes() const { return bytes_; }
  // What fills the memory, with figures, and how to free it.
  std::string Describe() const;

  // OK unless there is no room for another lease. The error has no figures, because any client may
  // ask for a lease.
  absl::Status CheckLease() const;
  // OK unless there is no room for another user, role, or grant to one of them.
  absl::Status CheckAuthRecord() const;
  // Fails if the put would make a key, or attach one to `lease`, and there is no room for that.
  // Otherwise returns the bytes to Expect.
  absl::StatusOr<uint64_t> CheckPut(std::string_view key, int64_t lease,
                                    const mvcc::Store& store) const;
  // The same for all puts of a Txn, whichever branch it will take.
  absl::StatusOr<uint64_t> CheckTxn(const etcdserverpb::TxnRequest& txn,
                                    const mvcc::Store& store) const;

  // Refuses a deletion that would take more than `bytes_free`: its keys are history until a
  // compaction, and all go in one batch.
  static absl::Status CheckDeletion(const Deletion& deletion, uint64_t bytes_free);

 private:
  // Proposals up to `last`, and what they add.
  struct Expected {
    uint64_t last = 0;
    uint64_t bytes = 0;
  };

  // A start is refused only if the end of a lease cannot fit. This tells that it may not.
  void WarnOfLeaseEnd() const;
  uint64_t expected_bytes() const { return older_.bytes + newer_.bytes; }
  bool HasRoom(uint64_t attached) const;
  bool MayFollowDeletion(uint64_t bytes, const mvcc::Store& store) const;
  absl::Status NoRoom(uint64_t attached) const;
  State StateAt(uint64_t bytes) const;
  // By how much users, roles and tokens overfill the pool, beside `bytes` of keys and leases.
  uint64_t BytesAbovePool(uint64_t bytes) const;
  // Names the largest part and its remedy, without figures.
  const char* Advice() const;

  const MemoryBudget& budget_;
  uint64_t bytes_max_ = budget_.index_bytes_max;  // as of the last Update
  State state_ = State::kRoom;
  uint64_t bytes_ = 0;
  uint64_t lease_bytes_ = 0;   // the part of bytes_ that is not the index
  uint64_t exempt_bytes_ = 0;  // the part of lease_bytes_ that does not count against new keys
  uint64_t keys_ = 0;
  uint64_t leases_ = 0;
  Others others_;
  Deletion largest_lease_;
  Expected older_;
  Expected newer_;
};

}  // namespace etcdd::server
