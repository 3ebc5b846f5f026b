#pragma once

// Receives one database snapshot from another member, and ignores all other raft messages. It
// handles the transport's events while this member's own data is corrupt.
//
// Confined to the loop. Chunks are written on the strand for blocking work.

#include <atomic>
#include <cstdint>
#include <memory>
#include <optional>
#include <utility>

#include "raft/types.h"
#include "server/consensus/transport.h"
#include "server/images/install_image.h"

namespace etcdd::repair {

class SnapshotReceiver final : public consensus::TransportEvents {
 public:
  // A snapshot with an index below `index_min` is rejected.
  SnapshotReceiver(server::InstallOptions options, uint64_t index_min)
      : options_(std::move(options)), index_min_(index_min) {}

  // The snapshot's metadata. Set once the snapshot is complete and durable.
  const std::optional<raft::Snapshot>& received() const { return received_; }
  // The bytes received so far.
  uint64_t bytes() const { return *bytes_; }
  // Whether another member has reported that this one was removed from the cluster.
  bool removed() const { return removed_; }

  void OnMessage(raft::Message message) override;
  absl::StatusOr<std::unique_ptr<consensus::ImageSink>> OnImage(
      const raft::Message& message) override;
  void OnUnreachable(raft::NodeId /*id*/) override {}
  void OnGone(raft::NodeId /*id*/) override {}
  void OnSnapshotSent(raft::NodeId /*id*/, bool /*ok*/) override {}
  void OnRemovedByOthers() override { removed_ = true; }
  bool IsRemoved(raft::NodeId /*id*/) const override { return false; }

 private:
  const server::InstallOptions options_;
  const uint64_t index_min_;
  std::optional<raft::Snapshot> received_;
  bool removed_ = false;
  const std::shared_ptr<std::atomic<uint64_t>> bytes_ = std::make_shared<std::atomic<uint64_t>>(0);
};

}  // namespace etcdd::repair
