#pragma once

// Passes the events of the transport, of raft and of the apply loop to the components that must
// hear of them.
//
// Confined to the loop.

#include <functional>
#include <memory>
#include <string_view>
#include <utility>

#include "server/images/snapshot_installer.h"
#include "server/images/snapshot_provider.h"
#include "server/member/leases/leases.h"
#include "server/member/proposals.h"

namespace etcdd::server {

class MemberEvents final : public consensus::TransportEvents,
                           public consensus::Application,
                           public ApplyLoop::Host {
 public:
  MemberEvents(LocalMember* member, Components* own, std::function<void()> stop_as_removed)
      : member_(*member), own_(*own), stop_as_removed_(std::move(stop_as_removed)) {}

  // These run at the start, and again after a commit or a snapshot from the leader.
  SnapshotPoint PresentState() const;
  void WithholdOldLog();
  void MakeCompactionRunner();

 private:
  // consensus::TransportEvents
  void OnMessage(raft::Message message) override;
  SnapshotInstaller::Sink OnImage(const raft::Message& message) override {
    return own_.installer->Receive(message);
  }
  void OnUnreachable(raft::NodeId id) override;
  void OnGone(raft::NodeId id) override;
  void OnSnapshotSent(raft::NodeId id, bool ok) override { own_.images->OnSent(id, ok); }
  void OnRemovedByOthers() override;
  bool IsRemoved(raft::NodeId id) const override { return member_.cluster().IsRemoved(id); }

  // consensus::Application
  size_t Apply(absl::Span<const raft::Entry> entries) override {
    return own_.apply->Apply(entries);
  }
  void SendSnapshot(raft::Message message) override { own_.images->Send(std::move(message)); }
  void InstallSnapshot(std::shared_ptr<const raft::Snapshot> snapshot,
                       absl::AnyInvocable<void()> done) override;
  bool IsAwaited(uint64_t id) const override { return own_.proposals->waiter().Contains(id); }
  bool IsWanted(uint64_t id) const override { return own_.proposals->waiter().IsWanted(id); }
  bool MarkSent(uint64_t id) override { return own_.proposals->MarkSent(id); }
  void OnLost(uint64_t id, consensus::ProposalQueue::Loss loss) override {
    own_.proposals->OnLost(id, loss);
  }
  void OnAppended(uint64_t index, std::string_view data) override {
    own_.leases->OnAppended(index, data);
  }
  void OnRemovalProposed() override {
    own_.leadership->HandOver([] {});
  }
  void OnReadStates(absl::Span<const raft::ReadState> states) override;
  void OnSoftState(const raft::SoftState& state) override;
  void OnFatal(const absl::Status& status) override;

  // ApplyLoop::Host
  uint64_t RoomForResults() const override;
  bool AwaitsCompaction() const override;
  void OnCommitted(ApplyLoop::Effects& effects, absl::Duration now) override;
  void OnSwitched() override;
  void OnSelfRemoved() override;
  void Fail(const absl::Status& status) override { member_.Fail(status); }

  void StepSnapshot(raft::Message message);

  LocalMember& member_;
  Components& own_;
  const std::function<void()> stop_as_removed_;
  base::Lifetime lifetime_;
};

}  // namespace etcdd::server
