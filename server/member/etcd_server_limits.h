#pragma once

// Bounds and times of EtcdServer that are not options.

#include <cstdint>

#include "absl/time/time.h"

namespace etcdd::server {

// A proposal is refused with `too many requests` while more committed entries than this wait for
// apply (SRV-022). The number of this member's waiting requests is added to the limit.
inline constexpr uint64_t kUnappliedEntriesMax = 5000;
// A proposal is refused while waiting ones hold this many shares; a share is `requests_bytes_max`.
// Clients are throttled at one share already (net/input_throttle.h).
inline constexpr uint64_t kWaitingProposalShares = 2;
// A request up to this size may use one more share, so that large ones cannot lock it out.
inline constexpr size_t kSmallProposalBytesMax = 1024;
// The index is measured anew when batches have written this part of what it may take.
inline constexpr uint64_t kIndexPartUnseenMax = 256;
// How often timeouts of waiting requests are looked at.
inline constexpr absl::Duration kHousekeepingInterval = absl::Milliseconds(100);
// A member that has applied its own removal stops after this time, in which its answer still
// leaves (CLUS-030).
inline constexpr absl::Duration kRemovalGrace = absl::Seconds(1);

}  // namespace etcdd::server
