#pragma once

// EtcdServer: the facade over one member. It makes, starts and stops the parts of the member,
// and proposes entries. ApplyLoop applies them; each kind of request has a class of its own.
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

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "mvcc/backend/backend.h"
#include "mvcc/store/store.h"
#include "mvcc/watch/backend_history.h"
#include "mvcc/watch/watch_hub.h"
#include "server/apply/alarm_store.h"
#include "server/apply/applier.h"
#include "server/apply/quota.h"
#include "server/apply/wire.h"
#include "server/auth/auth_info.h"
#include "server/auth/auth_store.h"
#include "server/base/lifetime.h"
#include "server/base/strand.h"
#include "server/consensus/raft_loop.h"
#include "server/consensus/transport.h"
#include "server/images/snapshot_installer.h"
#include "server/images/snapshot_policy.h"
#include "server/images/snapshot_provider.h"
#include "server/lease/lessor.h"
#include "server/member/admission/index_guard.h"
#include "server/member/admission/read_admission.h"
#include "server/member/cluster/leadership.h"
#include "server/member/cluster/members.h"
#include "server/member/cluster/versions.h"
#include "server/member/etcd_server_limits.h"
#include "server/member/etcd_server_options.h"
#include "server/member/leases/leases.h"
#include "server/member/linearizable_reader.h"
#include "server/member/member_core.h"
#include "server/member/member_status.h"
#include "server/member/network.h"
#include "server/member/request_id.h"
#include "server/member/request_waiter.h"
#include "server/member/requests/maintenance.h"
#include "server/member/requests/reads.h"
#include "server/member/requests/users.h"
#include "server/member/requests/writes.h"
#include "server/member/state/apply_loop.h"
#include "server/member/state/replicated_state.h"
#include "server/member/status/disk_watch.h"
#include "server/membership/cluster.h"
#include "server/membership/peer_client.h"
#include "server/metrics/server_metrics.h"
#include "server/start/bootstrap.h"
#include "server/upkeep/compaction_runner.h"

namespace etcdd::server {

class BootstrapAgreement;
class Defragmenter;
class KeyUsage;
class NoSpaceAlarm;
class Overview;
class QuotaChanges;
class Top;

class EtcdServer final : public MemberCore,
                         private consensus::Application,
                         private ApplyLoop::Host,
                         public consensus::TransportEvents {
 public:
  using Parts = EtcdServerParts;

  static absl::StatusOr<std::unique_ptr<EtcdServer>> Create(Parts parts, EtcdServerOptions options,
                                                            Bootstrapped bootstrapped);
  ~EtcdServer() override;

  // The way to other members. Before Start; both outlive the server.
  void SetNetwork(consensus::Transport* transport, PeerClient* peers);
  // `on_ready` runs once this member's attributes are committed (SRV-001).
  void Start(absl::AnyInvocable<void()> on_ready);
  // Answers all waiting requests with `status` and stops. Idempotent. Strands given in Parts are to
  // be joined before the server is destroyed.
  void Stop(const absl::Status& status);

  // --- Requests ---

  Reads& reads() const { return *reads_; }
  ReadAdmission& read_admission() const { return *read_admission_; }
  Writes& writes() const { return *writes_; }
  Maintenance& maintenance() const { return *maintenance_; }
  Defragmenter& defragmenter() const { return *defragmenter_; }
  KeyUsage& key_usage() const { return *key_usage_; }
  QuotaChanges& quota_changes() const { return *quota_changes_; }
  Leases& leases() const { return *leases_; }
  Users& users() const { return *users_; }
  Members& members() const { return *members_; }
  Leadership& leadership() const { return *leadership_; }
  Versions& versions() const { return *versions_; }
  Overview& overview() const { return *overview_; }
  Top& top() const { return *top_; }
  SnapshotProvider& images() const { return *images_; }
  auth::AuthStore& auth() const { return state_->auth(); }
  ApplyLoop& apply_loop() const { return *apply_; }
  // The client has given up: its write is answered with Canceled, and not made if it still waits
  // for a leader (SRV-023). Later it may happen all the same.
  void Withdraw(ProposalId id);
  // The same, but the write is answered as usual: it is only not sent to another leader.
  void DoNotRepeat(ProposalId id) { waiter_.MarkUnwanted(id); }
  // OK once a read of local state is linearizable.
  void LinearizableRead(LinearizableReader::Ready ready) override {
    reader_->Read(std::move(ready));
  }
  // OK unless there is no memory for another watch, whose key and range end are so long.
  absl::Status CheckRoomForWatch(size_t key_bytes = 0) const;
  // `tell` runs after each change of users, roles or permissions; ApplyLoop says when exactly.
  void OnAuthChanged(std::function<void()> tell) { apply_->OnAuthChanged(std::move(tell)); }

  // This member's storage cannot be relied on: it ends its service, gives the leadership away if it
  // has it, and stops (Parts::on_fatal).
  void OnDamage(const absl::Status& status) { Fail(status); }

  // OK once everything up to `index` is applied; kTimeout when that takes longer than a second.
  void WhenApplied(uint64_t index, LinearizableReader::Ready done);

  // --- Facts ---

  MemberStatus Status() const;
  raft::NodeStatus RaftStatus() const { return raft_->Status(); }
  // Appends a reply's header field with the newest visible revision.
  void AppendHeader(std::string* out) const override {
    AppendHeader(state_->store().revision(), out);
  }
  void AppendHeader(int64_t revision, std::string* out) const {
    apply::AppendHeader(identity_, revision, applied_term(), out);
  }
  const apply::Identity& identity() const { return identity_; }
  const RequestIdGenerator& request_ids() const { return request_ids_; }
  uint64_t applied_term() const { return apply_->term(); }
  uint64_t applied_index() const { return apply_->index(); }
  bool has_leader() const override { return leader() != raft::kNoNode; }
  // It has one, or will have one in a moment: an election has begun while it had one.
  bool expects_leader() const { return leadership_->ExpectsLeader(); }
  bool is_leader() const override { return raft_->node().state() == raft::StateType::kLeader; }
  const DiskWatch& disk() const { return *disk_; }
  const lease::Lessor& lessor() const { return state_->lessor(); }
  const membership::Cluster& cluster() const { return state_->cluster(); }
  const apply::AlarmStore& alarms() const { return state_->alarms(); }
  const apply::PrefixQuotas& prefix_quotas() const { return state_->prefix_quotas(); }
  mvcc::Store& store() const { return state_->store(); }
  mvcc::WatchHub& watch_hub() { return *watch_hub_; }
  const EtcdServerOptions& options() const { return options_; }
  // Who holds how much memory, and may hold.
  struct MemoryPart {
    std::string_view name;
    uint64_t bytes = 0;
    uint64_t bytes_max = 0;  // UINT64_MAX: no bound
  };
  std::vector<MemoryPart> MemoryParts() const;
  // What parts of the server keep to from now on, in place of EtcdServerOptions::memory. Values are
  // the store's own matter (memory_governor.h).
  void SetMemory(const MemoryBudget& memory);
  const MemoryBudget& memory() const { return memory_; }
  // What leases and watches take, or keep free. Values must give way to it. From any thread.
  uint64_t bytes_beside_index() const { return bytes_beside_index_; }
  base::ClientMemory* client_memory() const { return parts_.clients; }
  ServerMetrics& metrics() const { return *metrics_; }
  bool ready() const { return on_ready_ == nullptr; }  // after Start
  bool stopped() const override { return stopped_; }
  const base::Clock& clock() const { return *parts_.clock; }
  base::Strand& strand() const { return *parts_.strand; }
  bool is_learner() const { return raft_->node().IsLearner(); }
  uint64_t leader() const { return leadership_->leader(); }

  // Aborts when a part of the member contradicts itself. Between two tasks of the strand, also
  // after Stop. It walks all keys and leases: after every event only while those are few.
  void CheckInvariants() const;

  // --- consensus::TransportEvents ---
  void OnMessage(raft::Message message) override;
  SnapshotInstaller::Sink OnImage(const raft::Message& message) override {
    return installer_->Receive(message);
  }
  void OnUnreachable(raft::NodeId id) override;
  void OnGone(raft::NodeId id) override;
  void OnSnapshotSent(raft::NodeId id, bool ok) override { images_->OnSent(id, ok); }
  void OnRemovedByOthers() override;
  bool IsRemoved(raft::NodeId id) const override { return cluster().IsRemoved(id); }

 private:
  EtcdServer(Parts parts, EtcdServerOptions options);

  // --- Start and stop ---

  absl::Status Restore(Bootstrapped bootstrapped);
  absl::Status MakeRaft(Bootstrapped bootstrapped);
  void MakeWatchHub();
  void MakeApplyLoop(uint64_t index, uint64_t log_term);
  void MakeRequestPath();
  void MakePolicies(uint64_t snapshot_index);
  void MakeCompactionRunner();
  void FastForwardElection();
  void BecomeReady();
  void Housekeeping();
  void MeasureIndex();
  void WatchIndex();
  uint64_t WatchBytes() const;
  uint64_t RoomForResults() const override;
  void OnSelfRemoved() override;
  void StopAsRemoved();
  // This member cannot go on.
  void Fail(const absl::Status& status) override;
  // All of Stop but raft.
  void EndService(const absl::Status& status);

  // Gauges are read on the strand, for each request of /metrics.
  void AddGauges();
  void AddMemoryGauges();

  // --- What is committed ---

  // consensus::Application
  size_t Apply(absl::Span<const raft::Entry> entries) override { return apply_->Apply(entries); }
  void SendSnapshot(raft::Message message) override { images_->Send(std::move(message)); }
  void InstallSnapshot(std::shared_ptr<const raft::Snapshot> snapshot,
                       absl::AnyInvocable<void()> done) override;
  bool IsAwaited(uint64_t proposal_id) const override { return waiter_.Contains(proposal_id); }
  bool IsWanted(uint64_t proposal_id) const override { return waiter_.IsWanted(proposal_id); }
  void OnLost(uint64_t proposal_id, consensus::ProposalQueue::Loss loss) override;
  void OnAppended(uint64_t index, std::string_view data) override {
    leases_->OnAppended(index, data);
  }
  void OnRemovalProposed() override {
    leadership_->HandOver([] {});
  }
  void OnReadStates(absl::Span<const raft::ReadState> states) override;
  void OnSoftState(const raft::SoftState& state) override;
  void OnFatal(const absl::Status& status) override;

  // ApplyLoop::Host
  void OnCommitted(ApplyLoop::Effects& effects, absl::Duration now) override;
  void OnSwitched() override;

  void FinishRequest(uint64_t id, apply::ApplyResult result, absl::Duration now);
  void ReadLateReply(ProposalId id, Reads::Attempt attempt, Done done);
  SnapshotPoint PresentState() const;
  void WithholdOldLog();

  // --- Proposals, and the rest of MemberCore ---

  ProposalId Propose(apply::RequestKind kind, std::string_view body, Done done,
                     Proposer proposer = Proposer::kAnyone,
                     const auth::AuthInfo& who = auth::kNobody) override;
  ProposalId ProposeWithinQuota(apply::RequestKind kind, std::string_view body, int64_t cost,
                                Done done, const auth::AuthInfo& who = auth::kNobody) override;
  void ProposeMemberChange(raft::ConfChangeType type, uint64_t id, std::string context,
                           Done done) override;
  void TransferLeader(uint64_t target) override { raft_->TransferLeader(target); }
  void CatchUp(LinearizableReader::Ready ready) override {
    reader_->WhenApplied(raft_->node().committed(), request_timeout_, std::move(ready));
  }
  void AskLeader(PeerRequest request, PeerClient::Done done) override;
  uint64_t raft_term() const override { return raft_->node().term(); }
  bool is_only_voter() const override { return cluster().Voters().size() == 1; }
  double LogPartOf(uint64_t id) const override;
  // As NoSpaceAlarm::Raise, where no request's cost is known.
  void RaiseNoSpace(absl::AnyInvocable<void()> then);

  // --- What it is made of ---

  Parts parts_;  // fixed after construction, and without the backend
  const EtcdServerOptions options_;
  MemoryBudget memory_ = options_.memory;
  const absl::Duration request_timeout_ = options_.RequestTimeout();
  std::unique_ptr<base::Metrics> own_registry_;
  std::unique_ptr<ServerMetrics> own_metrics_;
  ServerMetrics* metrics_;
  base::ClientMemory own_clients_;

  apply::Identity identity_;
  std::unique_ptr<ReplicatedState> state_;
  std::unique_ptr<mvcc::BackendHistory> history_;
  std::unique_ptr<mvcc::WatchHub> watch_hub_;
  Network network_;
  std::vector<membership::Member> remotes_;  // known before the log names them
  std::unique_ptr<Users> users_;
  std::unique_ptr<Leases> leases_;
  std::unique_ptr<Members> members_;
  std::unique_ptr<Leadership> leadership_;
  std::unique_ptr<Versions> versions_;
  std::unique_ptr<BootstrapAgreement> bootstrap_;
  std::unique_ptr<SnapshotProvider> images_;
  std::unique_ptr<SnapshotInstaller> installer_;
  std::unique_ptr<apply::Quota> quota_;
  IndexGuard index_guard_{memory_.index_bytes_max};
  uint64_t bytes_unseen_by_guard_ = 0;  // of batches
  std::atomic<uint64_t> bytes_beside_index_ = 0;
  std::unique_ptr<raft::Logger> raft_log_;
  std::unique_ptr<consensus::RaftLoop> raft_;
  std::unique_ptr<ApplyLoop> apply_;
  std::unique_ptr<LinearizableReader> reader_;
  std::unique_ptr<ReadAdmission> read_admission_;
  std::unique_ptr<Reads> reads_;
  std::unique_ptr<Writes> writes_;
  std::unique_ptr<Maintenance> maintenance_;
  std::unique_ptr<KeyUsage> key_usage_;
  std::unique_ptr<QuotaChanges> quota_changes_;
  std::unique_ptr<SnapshotPolicy> snapshots_;
  std::unique_ptr<CompactionRunner> compactions_;
  std::unique_ptr<Defragmenter> defragmenter_;
  std::unique_ptr<NoSpaceAlarm> no_space_;
  std::unique_ptr<DiskWatch> disk_;
  std::unique_ptr<Top> top_;
  std::unique_ptr<Overview> overview_;

  RequestIdGenerator request_ids_;
  RequestWaiter waiter_;
  // Writes that are applied, while a reader makes their replies.
  struct LateReply {
    Done done;
    std::shared_ptr<std::atomic<bool>> cancelled;
  };
  absl::flat_hash_map<ProposalId, LateReply> late_replies_;
  ProposalId own_removal_ = 0;  // the last proposal to remove this member

  absl::AnyInvocable<void()> on_ready_;
  base::TimerId housekeeping_timer_ = 0;
  bool stopped_ = false;
  base::Lifetime lifetime_;
};

}  // namespace etcdd::server
