#pragma once

// Transfers the remaining TTLs of leases from one leader to the next (LEASE-016). They travel in
// pages over the peer protocol, not in the raft log.
//
// A new leader starts with full TTLs, which is always safe. The previous leader sends the time that
// each lease had left when it stepped down, and the new leader shortens its TTLs to match. It does
// so only
//   - if its term is the very next one, so that no other leader has renewed a lease in between;
//   - for leases that it has not renewed itself, and whose id has not been granted again;
//   - counting from the page's arrival, which is later than the old leader's last keepalive.
// So a lost, late or duplicated page is harmless. etcd and older releases reject pages and send
// none.
//
// A page that arrives after this member's term has ended is forwarded to the next leader.
//
// Confined to the loop.

#include <cstdint>
#include <deque>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "server/base/lifetime.h"
#include "server/member/lease_exchange.h"
#include "server/member/leases/lease_parts.h"

namespace etcdd::server {

inline constexpr int kLeasePagesInFlightMax = 4;
// The transfer is abandoned after this many unanswered pages.
inline constexpr int kLeasePagesLostMax = 8;

class LeaseTimeTransfer {
 public:
  // Both must outlive this object.
  LeaseTimeTransfer(const LeaseParts& parts, const LeaseOptions& options)
      : parts_(parts), options_(options) {}

  // Call when this member becomes leader. Drops the unsent pages of an earlier term.
  void BeginTerm(uint64_t term);
  // Call when it steps down. `times` are the remaining TTLs of its leases.
  void EndTerm(const std::vector<lease::TimeLeft>& times);
  // Reports the leader of raft's current term; 0 if none is known.
  void OnLeader(uint64_t leader);
  void Stop() { GiveUp(); }

  // Whether the page is from the term just before the last one that this member has led, and that
  // term's transfer has not been abandoned.
  bool Wants(const LeaseTimes& page) const;
  // Applies or forwards the page. Ignores it unless Wants(page).
  void Take(LeaseTimes page);

  // Calls `done` once nothing is left to send, or after an election timeout at the latest.
  void WhenSent(absl::AnyInvocable<void()> done);

 private:
  void SendPages();
  void OnAnswer(LeaseTimes page, const absl::StatusOr<PeerReply>& reply);
  void GiveUp();
  void TellWaiting();

  const LeaseParts& parts_;
  const LeaseOptions& options_;

  // The state of the last term that this member has led.
  uint64_t term_ = 0;
  uint64_t successor_ = 0;  // the next leader; 0: not known yet
  bool given_up_ = false;
  std::deque<LeaseTimes> unsent_;
  int in_flight_ = 0;
  int lost_ = 0;

  std::vector<absl::AnyInvocable<void()>> waiting_;
  base::TimerId wait_timer_ = 0;
  base::Lifetime lifetime_;
};

}  // namespace etcdd::server
