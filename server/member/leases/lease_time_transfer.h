#pragma once

// Carries the remaining times of leases from one leader to the next (LEASE-016), beside the log.
//
// A new leader begins with full TTLs, which is always safe. The one before it sends what each lease
// had left when it stepped down, and the new one shortens its times to that. It does so only
//   - if its term is the very next one: no other leader has renewed anything in between;
//   - for leases that it has not renewed itself, and whose id has not been granted anew;
//   - counting from the arrival, which is later than the last renewal of the old leader.
// So a page may be lost, late or doubled. etcd and older releases refuse the pages and send none.
//
// A page that arrives after this member's term has ended is passed on to the next leader.
//
// Confined to the loop.

#include <cstdint>
#include <deque>
#include <memory>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "server/base/lifetime.h"
#include "server/member/lease_exchange.h"
#include "server/member/leases/lease_parts.h"

namespace etcdd::server {

inline constexpr int kLeasePagesInFlightMax = 4;
// After so many pages without an answer the rest is given up.
inline constexpr int kLeasePagesLostMax = 8;

class LeaseTimeTransfer {
 public:
  // Both outlive this.
  LeaseTimeTransfer(const LeaseParts& parts, const LeaseOptions& options)
      : parts_(parts), options_(options) {}

  // This member leads. What it has not sent of an earlier term is given up.
  void BeginTerm(uint64_t term);
  // It has stepped down, and its leases had these times left.
  void EndTerm(const std::vector<lease::TimeLeft>& times);
  // The leader of raft's present term; 0: none is known.
  void OnLeader(uint64_t leader);
  void Stop() { GiveUp(); }

  // Whether the page is from the term before the last one that this member has led.
  bool Wants(const LeaseTimes& page) const;
  // Ignores a page that it does not want.
  void Take(LeaseTimes page);

  // `done` once nothing is left to send, after an election timeout at the latest.
  void WhenSent(absl::AnyInvocable<void()> done);

 private:
  void SendPages();
  void OnAnswer(LeaseTimes page, const absl::StatusOr<PeerReply>& reply);
  void GiveUp();
  void TellWaiting();

  const LeaseParts& parts_;
  const LeaseOptions& options_;

  // Of the last term that this member has led.
  uint64_t term_ = 0;
  uint64_t successor_ = 0;  // 0: not known yet
  bool given_up_ = false;
  std::deque<LeaseTimes> unsent_;
  int in_flight_ = 0;
  int lost_ = 0;

  std::vector<absl::AnyInvocable<void()>> waiting_;
  base::TimerId wait_timer_ = 0;
  base::Lifetime lifetime_;
};

}  // namespace etcdd::server
