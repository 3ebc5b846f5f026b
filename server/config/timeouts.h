#pragma once

// How long a member waits for the others. The election timeout is all that the operator says about
// the distance between members and the speed of their disks, so every such wait grows with it. Each
// is long enough for round trips of a fifth of the election timeout.
//
// A value.

#include <algorithm>

#include "absl/time/time.h"

namespace etcdd::server {

struct Timeouts {
  absl::Duration election = absl::Seconds(1);

  // For a request that needs consensus, with an election in between (SRV-020).
  absl::Duration Request() const { return absl::Seconds(5) + 2 * election; }
  // For this member to apply what another one has applied already.
  absl::Duration CatchUp() const { return std::max(absl::Seconds(1), election); }
  // Until a ReadIndex is sent again. A follower's takes two round trips.
  absl::Duration ReadRetry() const { return std::max(absl::Milliseconds(500), election / 2); }

  // For a new connection: the name, TCP and TLS.
  absl::Duration Dial() const { return std::max(absl::Seconds(5), absl::Seconds(4) + election); }
  // Without a byte on a connection that should bring some.
  absl::Duration Silence() const { return std::max(absl::Seconds(5), election / 2); }
  // For a question that another member answers at once, on a new connection.
  absl::Duration Question() const { return std::max(absl::Seconds(2), 2 * election); }
  // The same at a start, which goes on without the answer. A member that is cut off delays the
  // start by this time.
  absl::Duration QuestionAtStart() const { return std::max(absl::Seconds(1), election); }
  // The timeout of a peer request that the other member needs `requests` requests to answer.
  absl::Duration QuestionWithRequests(int requests) const {
    return std::max(requests * absl::Seconds(10), Question() + requests * Request());
  }
};

}  // namespace etcdd::server
