#pragma once

// Sends others the state of this member as an image: to those that lag behind the log, and to those
// whose storage is damaged (BOOT-052, BOOT-053).
//
// Confined to the loop.

#include <cstdint>
#include <functional>
#include <memory>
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

// After an image has reached a member, the entries behind it are kept until it has them, or has
// been out of reach for so long.
inline constexpr absl::Duration kEntriesHeldAfterSnapshot = absl::Seconds(30);
inline constexpr absl::Duration kHeldEntriesCheckInterval = absl::Seconds(1);
// Images on their way to other members at one time.
inline constexpr size_t kSnapshotsInFlightMax = 16;

class SnapshotProvider {
 public:
  // Borrowed, outliving this.
  struct Parts {
    base::Strand* strand = nullptr;
    const base::Clock* clock = nullptr;
    const membership::Cluster* cluster = nullptr;
    consensus::LogRetention* raft = nullptr;
    // The member's present state; an error while there is none to send.
    std::function<absl::StatusOr<SnapshotPoint>()> state;
  };
  // `catch_up_entries`: how many a member may lack and still get them from the log.
  SnapshotProvider(Parts parts, uint64_t catch_up_entries, Timeouts timeouts = {})
      : parts_(std::move(parts)), catch_up_entries_(catch_up_entries), timeouts_(timeouts) {}

  // Before the first image; both outlive this. `peers` null: the others are members of etcdd.
  void SetNetwork(consensus::Transport* transport, PeerClient* peers) {
    transport_ = transport;
    peers_ = peers;
  }
  void Stop() { stopped_ = true; }

  // Raft wants `message.to` to have a snapshot, and hears what became of it.
  void Send(raft::Message message);
  // What another member asks for whose storage is damaged. An error when there is nothing to give
  // now: the state contains less than the entries up to `index_min`, or `as_leader` and this member
  // does not lead.
  absl::Status SendTo(uint64_t id, uint64_t index_min, bool as_leader);
  // The transport is done with an image.
  void OnSent(raft::NodeId id, bool ok);

 private:
  void Refuse(raft::NodeId to);
  // `message` gets `state` as its snapshot.
  absl::Status SendState(const SnapshotPoint& state, raft::Message message,
                         uint64_t hold_entries_from, ImageForm form);
  // Checks now and then whether the member that got an image still needs the entries behind it.
  void HoldEntriesFor(raft::NodeId id, absl::Duration until);
  bool NeedsHeldEntries(raft::NodeId id) const;
  void ReleaseEntries(raft::NodeId id);

  const Parts parts_;
  const uint64_t catch_up_entries_;
  const Timeouts timeouts_;
  consensus::Transport* transport_ = nullptr;
  PeerClient* peers_ = nullptr;
  // The receiver of each image that is on its way, or has entries held behind it.
  std::multiset<raft::NodeId> in_flight_;
  bool stopped_ = false;
  base::Lifetime lifetime_;
};

}  // namespace etcdd::server
