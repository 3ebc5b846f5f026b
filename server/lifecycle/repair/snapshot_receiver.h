#pragma once

// Takes one image of another member's state, and nothing else that members say to each other: what
// a member listens with while its own state is damaged.
//
// Confined to the loop; pieces are written on the strand that may block.

#include <atomic>
#include <cstdint>
#include <memory>
#include <optional>

#include "raft/types.h"
#include "server/consensus/transport.h"
#include "snap/db_file.h"

namespace etcdd::repair {

class SnapshotReceiver final : public consensus::TransportEvents {
 public:
  // `images`, where it is written, outlives this object. States before `index_min` are refused.
  SnapshotReceiver(snap::DbFiles* images, uint64_t index_min)
      : images_(images), index_min_(index_min) {}

  // Set once an image is complete and durable: what it is the state of.
  const std::optional<raft::Snapshot>& received() const { return received_; }
  // Grows while an image arrives.
  uint64_t bytes() const { return *bytes_; }
  // Another member said that this one was removed from the cluster.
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
  snap::DbFiles* const images_;
  const uint64_t index_min_;
  std::optional<raft::Snapshot> received_;
  bool removed_ = false;
  const std::shared_ptr<std::atomic<uint64_t>> bytes_ = std::make_shared<std::atomic<uint64_t>>(0);
};

}  // namespace etcdd::repair
