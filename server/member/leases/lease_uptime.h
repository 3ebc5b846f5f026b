#pragma once

// Lets the leases' clock run while this leader could answer a renewal (LEASE-017): its loop turns,
// a majority answers its heartbeats, and it applies what is committed.
//
// Each sign of life lets the clock run a little further. Heartbeats leave without waiting for
// earlier ones, so their answers come as steadily over a slow network as over a fast one.
//
// Confined to the loop.

#include <cstdint>
#include <map>

#include "absl/time/time.h"
#include "server/member/leases/lease_parts.h"

namespace etcdd::server {

// A sign of life may be so late. This much of an outage counts, plus the interval of the signs.
inline constexpr absl::Duration kLeaseClockSlack = absl::Milliseconds(200);

class LeaseUptime {
 public:
  // Both outlive this.
  LeaseUptime(const LeaseParts& parts, const LeaseOptions& options)
      : parts_(parts), options_(options) {}

  // This member leads. The clock stands still until it has applied an entry of `term`.
  void BeginTerm(uint64_t term);
  // `member` has answered a heartbeat of this term.
  void OnHeard(uint64_t member);
  // A majority has confirmed the leadership just now.
  void OnConfirmed();
  // Called every kLeaseTickInterval.
  void Observe();

 private:
  absl::Duration MajorityHeardAt(absl::Duration now) const;

  const LeaseParts& parts_;
  const LeaseOptions& options_;

  uint64_t term_ = 0;
  std::map<uint64_t, absl::Duration> heard_at_;  // by member
  absl::Duration confirmed_at_;
  uint64_t applied_ = 0;       // at the last Observe
  absl::Duration applied_at_;  // when apply last moved on, or had nothing to do
};

}  // namespace etcdd::server
