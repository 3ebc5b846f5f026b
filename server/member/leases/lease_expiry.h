#pragma once

// Proposes the revocation of leases whose time is over, and checkpoints, for one term of a leader
// (LEASE-014). Each revocation is an entry of its own, as every release applies it.
//
// A window limits what is proposed and not applied yet. So leases end as fast as the cluster
// applies entries, and another write waits behind one window at most.
//
// A leader that has been replaced may propose without harm. If its entry commits at all, it comes
// before the first entry of the next leader, who renews nothing until it has applied that.
//
// An entry names only the lease's id. So none is proposed while the entries before it may give that
// id to a new lease, and no other proposal overtakes it (Proposer::kLeaderOnly).
//
// Confined to the loop.

#include <cstdint>
#include <vector>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "server/base/lifetime.h"
#include "server/member/leases/lease_backlog.h"
#include "server/member/leases/lease_parts.h"

namespace etcdd::server {

// The window, in revocations. It stays well below kUnappliedEntriesMax, where writes are refused.
inline constexpr uint64_t kRevocationsInFlightMax = 1024;
// Deleting this many keys takes about as long as a revocation, and counts as one in the window.
inline constexpr uint64_t kKeysPerRevocation = 4;
// So many are proposed before other requests have a turn.
inline constexpr uint64_t kRevocationsPerTurnMax = 256;
// Nothing is revoked for so long after a revocation has failed.
inline constexpr absl::Duration kRevocationPause = absl::Milliseconds(500);

class LeaseExpiry {
 public:
  // Both outlive this.
  LeaseExpiry(const LeaseParts& parts, LeaseBacklog* backlog) : parts_(parts), backlog_(backlog) {}

  // Called every kLeaseTickInterval.
  void OnTick();
  // Looks for expired leases in a later turn.
  void RevokeSoon();

 private:
  void RevokeExpired();
  void Revoke(int64_t id);
  void OnRevoked(int64_t id, const absl::Status& status);
  void ResumeAfterPause();
  void ProposeCheckpoints();

  const LeaseParts& parts_;
  LeaseBacklog* const backlog_;

  std::vector<int64_t> deferred_;  // until the next tick
  uint64_t in_flight_ = 0;         // of the window
  std::vector<int64_t> failed_;    // not empty: it pauses
  bool scheduled_ = false;
  base::Lifetime lifetime_;
};

}  // namespace etcdd::server
