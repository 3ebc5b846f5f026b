#pragma once

// Provides a snapshot of this member's database to members that need entries which the log no
// longer has, and to members whose database is corrupt (BOOT-052, BOOT-053).
//
// Confined to the loop.

#include <cstdint>
#include <functional>
#include <map>
#include <set>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "raft/types.h"
#include "server/base/clock.h"
#include "server/base/lifetime.h"
#include "server/base/strand.h"
#include "server/config/timeouts.h"
#include "server/consensus/log_retention.h"
#include "server/consensus/transport.h"
#include "server/images/image_transfer.h"
#include "server/images/snapshot_policy.h"
#include "server/membership/cluster.h"
#include "server/membership/peer_client.h"

namespace etcdd::server {

// After a member has received a snapshot, the later entries are retained until it has caught up, or
// has been unreachable for this long.
inline constexpr absl::Duration kEntriesHeldAfterSnapshot = absl::Seconds(30);
inline constexpr absl::Duration kHeldEntriesCheckInterval = absl::Seconds(1);
// The limit of concurrent snapshot transfers, including those whose entries are still retained.
inline constexpr size_t kSnapshotsInFlightMax = 16;
// The longest pause after failed transfers. The quorum may need a voter, so it waits less.
inline constexpr absl::Duration kVoterSnapshotPauseMax = absl::Seconds(30);
inline constexpr absl::Duration kLearnerSnapshotPauseMax = absl::Minutes(5);

class SnapshotProvider {
 public:
  // The pointers are borrowed and must outlive this object.
  struct Parts {
    base::Strand* strand = nullptr;
    const base::Clock* clock = nullptr;
    const membership::Cluster* cluster = nullptr;
    consensus::LogRetention* raft = nullptr;
    // Returns the member's current state, or an error while it has none to send.
    std::function<absl::StatusOr<SnapshotPoint>()> state;
  };
  // `catch_up_entries` is how many entries a member may lag and still get them from the log.
  SnapshotProvider(Parts parts, uint64_t catch_up_entries, Timeouts timeouts = {})
      : parts_(std::move(parts)), catch_up_entries_(catch_up_entries), timeouts_(timeouts) {}

  // Call before the first snapshot. Both must outlive this object. If `peers` is null, all other
  // members are assumed to run etcdd.
  void SetNetwork(consensus::Transport* transport, PeerClient* peers) {
    transport_ = transport;
    peers_ = peers;
  }
  void Stop() { stopped_ = true; }

  // Sends the snapshot that raft requests for `message.to`, and reports the result to raft. After
  // a failed transfer, it sends that member none for a pause that grows with each failure.
  void Send(raft::Message message);
  // Sends a snapshot to a member that repairs its database. Fails if none can be sent now: for
  // example, the applied index is below `index_min`, or `as_leader` is set and this member is not
  // the leader.
  absl::Status SendTo(uint64_t id, uint64_t index_min, bool as_leader);
  // Call when the transport has finished or failed a transfer.
  void OnSent(raft::NodeId id, bool ok);

 private:
  struct Backoff {
    uint64_t snapshot_bytes = 0;  // of the last attempt
    absl::Duration pause;         // after the last failure; zero if none has failed
    absl::Duration retry_at = -absl::InfiniteDuration();
  };

  void BackOff(raft::NodeId id);
  void Refuse(raft::NodeId to);
  // Sends `message` with `state` as its snapshot.
  absl::Status SendState(const SnapshotPoint& state, raft::Message message,
                         uint64_t hold_entries_from, ImageForm form);
  // Checks periodically whether the receiver of a snapshot still needs the entries after it.
  void HoldEntriesFor(raft::NodeId id, absl::Duration until);
  bool NeedsHeldEntries(raft::NodeId id) const;
  void ReleaseEntries(raft::NodeId id);

  const Parts parts_;
  const uint64_t catch_up_entries_;
  const Timeouts timeouts_;
  consensus::Transport* transport_ = nullptr;
  PeerClient* peers_ = nullptr;
  // The receiver of each snapshot that is being sent or whose later entries are retained.
  std::multiset<raft::NodeId> in_flight_;
  std::map<raft::NodeId, Backoff> backoffs_;  // by receiver, until a transfer succeeds
  bool stopped_ = false;
  base::Lifetime lifetime_;
};

}  // namespace etcdd::server
