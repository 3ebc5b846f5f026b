#pragma once

// EtcdServer builds the components of one member (components.h) in etcd_server.cc. In
// etcd_server_run.cc it starts and stops them, and passes events between them. Only code that wires
// them to services, HTTP endpoints or the process includes this header; others use local_member.h.
//
//   auto server = EtcdServer::Create(parts, options, std::move(bootstrapped));   // blocks: restore
//   (*server)->SetNetwork(transport, peer_client);              // a member of a cluster
//   (*server)->Start([] { ...this member is part of a working quorum: serve clients... });
//   (*server)->writes().Put(put, body, [](absl::Status status, base::Reply reply) { ... });
//   (*server)->Stop(status);   // answers all waiting requests with `server stopped`
//
// Requests arrive as serialized messages that passed rpc/validation; replies are serialized too.
// Bytes given to a method must stay valid until it returns, except where said otherwise.
//
// Confined to the loop (construction and destruction: while no strand runs). It links
// neither a network library nor RocksDB, so the simulator runs this very code.

#include <memory>
#include <string_view>
#include <vector>

#include "server/base/lifetime.h"
#include "server/member/local_member.h"
#include "server/start/bootstrap.h"

namespace etcdd::server {

struct ServingFacts;

class EtcdServer final : public LocalMember,
                         private consensus::TransportEvents,
                         private consensus::Application,
                         private ApplyLoop::Host {
 public:
  using Parts = EtcdServerParts;

  static absl::StatusOr<std::unique_ptr<EtcdServer>> Create(Parts parts, EtcdServerOptions options,
                                                            Bootstrapped bootstrapped);

  // The way to other members. Before Start; both outlive the server.
  void SetNetwork(consensus::Transport* transport, PeerClient* peers);
  // `on_ready` runs once this member's attributes are committed (SRV-001).
  void Start(absl::AnyInvocable<void()> on_ready);
  // Answers all waiting requests with `status` and stops. Idempotent. Strands given in Parts are to
  // be joined before the server is destroyed.
  void Stop(const absl::Status& status);
  void Fail(const absl::Status& status) override;

  // Aborts when a part of the member contradicts itself. Between two tasks of the strand, also
  // after Stop. It walks all keys and leases: after every event only while those are few.
  void CheckInvariants() const;

  consensus::TransportEvents& events() { return *this; }
  Reads& reads() const { return *own_.reads; }
  ReadAdmission& read_admission() const { return *own_.read_admission; }
  Writes& writes() const { return *own_.writes; }
  mvcc::WatchHub& watch_hub() const { return *own_.watch_hub; }
  Maintenance& maintenance() const { return *own_.maintenance; }
  Defragmenter& defragmenter() const { return *own_.defragmenter; }
  KeyUsage& key_usage() const { return *own_.key_usage; }
  QuotaChanges& quota_changes() const { return *own_.quota_changes; }
  Leases& leases() const { return *own_.leases; }
  Users& users() const { return *own_.users; }
  Members& members() const { return *own_.members; }
  LeaderPriority& leader_priority() const { return *own_.leader_priority; }
  Versions& versions() const { return *own_.versions; }
  Overview& overview() const { return *own_.overview; }
  SnapshotProvider& images() const { return *own_.images; }

 private:
  EtcdServer(Parts parts, EtcdServerOptions options);

  absl::Status Restore(Bootstrapped bootstrapped);
  absl::Status MakeRaft(Bootstrapped bootstrapped);
  void MakeWatchHub();
  void MakeClusterParts();
  void MakeApplyLoop(uint64_t index, uint64_t log_term);
  void MakeRequestPath();
  void MakePolicies(uint64_t snapshot_index);
  void MakeDiskGuard();
  void MakeCompactionRunner();
  void MakeProposalPath();
  // Gauges are read on the strand, for each request of /metrics.
  void AddGauges();
  void FastForwardElection();
  ServingFacts GatherServingFacts() const;
  bool CanLead() const;
  std::vector<uint64_t> UncountedLearners() const;
  void BecomeReady();
  void Housekeeping(absl::Duration last_due);
  void StopAsRemoved();
  // All of Stop but raft.
  void EndService(const absl::Status& status);
  SnapshotPoint PresentState() const;
  void WithholdOldLog();
  void Step(raft::Message message);
  void StepSnapshot(raft::Message message);

  // consensus::TransportEvents
  void OnMessage(raft::Message message) override;
  SnapshotInstaller::Sink OnImage(const raft::Message& message) override;
  void OnUnreachable(raft::NodeId id) override;
  void OnGone(raft::NodeId id) override;
  void OnSnapshotSent(raft::NodeId id, bool ok) override;
  void OnRemovedByOthers() override;
  bool IsRemoved(raft::NodeId id) const override { return cluster().IsRemoved(id); }

  // consensus::Application
  size_t Apply(absl::Span<const raft::Entry> entries) override;
  void SendSnapshot(raft::Message message) override;
  void InstallSnapshot(std::shared_ptr<const raft::Snapshot> snapshot,
                       absl::AnyInvocable<void()> done) override;
  bool IsAwaited(uint64_t id) const override;
  bool IsWanted(uint64_t id) const override;
  bool MarkSent(uint64_t id) override;
  void OnLost(uint64_t id, consensus::ProposalQueue::Loss loss) override;
  void OnAppended(uint64_t index, std::string_view data) override;
  void OnRemovalProposed() override;
  void OnReadStates(absl::Span<const raft::ReadState> states) override;
  void OnSoftState(const raft::SoftState& state) override;
  void OnFatal(const absl::Status& status) override;

  // ApplyLoop::Host
  uint64_t RoomForResults() const override;
  bool AwaitsCompaction() const override;
  void OnCommitted(ApplyLoop::Effects& effects, absl::Duration now) override;
  void OnSwitched() override;
  void OnSelfRemoved() override;

  Parts& parts_ = own_.host;
  const EtcdServerOptions& options_ = own_.options;
  base::TimerId housekeeping_timer_ = 0;
  base::Lifetime lifetime_;
};

}  // namespace etcdd::server
